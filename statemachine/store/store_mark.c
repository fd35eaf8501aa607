/* The mark of a clean stop: a file beside the state that says what data.mdb held when it was
 * closed.
 *
 * LMDB 0.9 has no checksums of its own, so a bit that the disk changed would be served as
 * what the cluster agreed.  The state is a cache of snapshot and log: whatever does not
 * match its mark is built anew. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/planted.h"
#include "statemachine/store/store_private.h"

#define READ_BYTES (1024u * 1024)
#define MARK_BYTES 96

/* Size and digest of a whole file, read from the beginning to the end. */
static bool measure(const char *path, uint64_t *size, uint64_t *digest)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    uint8_t *buffer = malloc(READ_BYTES);
    XXH3_state_t *hash = XXH3_createState();
    ssize_t n = -1;
    *size = 0;
    if (fd >= 0 && buffer != NULL && hash != NULL) {
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
        XXH3_64bits_reset(hash);
        while ((n = read(fd, buffer, READ_BYTES)) > 0 || (n < 0 && errno == EINTR)) {
            if (n < 0)
                continue;
            XXH3_64bits_update(hash, buffer, (size_t)n);
            *size += (uint64_t)n;
        }
        *digest = XXH3_64bits_digest(hash);
    }
    XXH3_freeState(hash);
    free(buffer);
    if (fd >= 0)
        close(fd);
    return n == 0;
}

/* The text of the mark.  False: data.mdb cannot be read. */
static bool describe(const char *dir, char text[MARK_BYTES])
{
    char path[4096];
    uint64_t size, digest;
    if (!store_in_dir(path, sizeof path, dir, "data.mdb") || !measure(path, &size, &digest))
        return false;
    snprintf(text, MARK_BYTES, "assent state 1\nsize %" PRIu64 "\nxxh3 %016" PRIx64 "\n", size, digest);
    return true;
}

bool store_mark_write(const char *dir)
{
    char path[4096], text[MARK_BYTES];
    if (!store_in_dir(path, sizeof path, dir, STORE_MARK) || !describe(dir, text))
        return false;
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    size_t size = strlen(text);
    bool written = write(fd, text, size) == (ssize_t)size && fsync(fd) == 0;
    close(fd);
    if (!written || store_sync_dir(dir) != 0) {
        unlink(path);
        return false;
    }
    return true;
}

enum store_found store_mark_check(const char *dir)
{
    char path[4096], text[MARK_BYTES], kept[MARK_BYTES] = "";
    struct stat info;
    if (!store_in_dir(path, sizeof path, dir, STORE_MARK))
        return STORE_FOUND_UNCLOSED;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        bool there = store_in_dir(path, sizeof path, dir, "data.mdb") && stat(path, &info) == 0;
        return there ? STORE_FOUND_UNCLOSED : STORE_FOUND_NOTHING;
    }
    ssize_t n = read(fd, kept, sizeof kept - 1);
    close(fd);
    if (n == 0)
        return STORE_FOUND_OLDER; /* assent before checksums left an empty mark */
    if (PLANTED(MARK_BEFORE_SYNC))
        return STORE_FOUND_WHOLE;
    return describe(dir, text) && strcmp(text, kept) == 0 ? STORE_FOUND_WHOLE : STORE_FOUND_DAMAGED;
}
