/* Images of the state machine.  Size and digest of the body are put right first, else nothing
 * would get past them: what remains is an image made by somebody who can compute a digest. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "sm_harness.h"
#include "statemachine/store/store.h"
#include "statemachine/summary.h"

#define HEADER_SIZE 64
#define FORMAT_BYTE 11
#define BODY_FIELDS 48 /* u64 size, u64 digest; if it is compressed, u64 plain size */

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static char dir[256], path[300];
static struct store *store;

static void leave(void)
{
    store_close(store, false);
    temp_dir_remove(dir);
}

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    char err[256];
    (void)argc, (void)argv;
    temp_dir_make(dir, sizeof dir);
    snprintf(path, sizeof path, "%s/state", dir);
    if (store_open(&store, &(struct store_config){path, UINT64_C(1) << 28, 0}, err, sizeof err) != ASSENT_OK)
        abort();
    snprintf(path, sizeof path, "%s/image", dir);
    atexit(leave);
    return 0;
}

static void put_be64(uint8_t *p, uint64_t v)
{
    for (int i = 0; i < 8; i++)
        p[i] = (uint8_t)(v >> (56 - 8 * i));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[256];
    uint8_t *own = malloc(size + 1);
    memcpy(own, data, size);
    if (size >= HEADER_SIZE + 8 && own[FORMAT_BYTE] == 3) {
        static uint8_t plain[1 << 20];
        const size_t stored = size - HEADER_SIZE - 8;
        const size_t plain_size = ZSTD_decompress(plain, sizeof plain, own + HEADER_SIZE + 8, stored);
        const bool valid = !ZSTD_isError(plain_size);
        put_be64(own + BODY_FIELDS, stored);
        put_be64(own + BODY_FIELDS + 8, valid ? XXH3_64bits(plain, plain_size) : 0);
        put_be64(own + BODY_FIELDS + 16, valid ? plain_size : sizeof plain);
    } else if (size >= HEADER_SIZE) {
        put_be64(own + BODY_FIELDS, size - HEADER_SIZE);
        put_be64(own + BODY_FIELDS + 8, XXH3_64bits(own + HEADER_SIZE, size - HEADER_SIZE));
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    if (fd < 0 || write(fd, own, size) != (ssize_t)size)
        abort();
    close(fd);
    free(own);
    struct sm_summary summary;
    (void)sm_summarize_image(path, 0, &summary, err, sizeof err);
    int code = store_restore(store, path, err, sizeof err);
    struct store_txn *read = store_begin_read(store);
    /* Refused after the checks: nothing of it is left. */
    for (int t = 0; code != ASSENT_OK && t < STORE_TABLE_NR; t++)
        if (store_count(read, (enum store_table)t) != 0)
            abort();
    store_end_read(read);
    if (code == ASSENT_OK)
        store_wipe(store);
    return 0;
}
