/* A store in a temporary directory, and what its tests do with it. */
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "patience.h"
#include "sm_harness.h"
#include "store_case.h"

char dir[256], image[300], err[512];
struct store *store;
bool compressed;
uint64_t memory_bytes;

const char *in_dir(const char *name)
{
    static char path[400];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    return path;
}

struct store *open_at(const char *name, bool *clean)
{
    char path[300];
    struct store *s;
    snprintf(path, sizeof path, "%s/%s", dir, name);
    assert_int_equal(store_open(&s, &(struct store_config){path, MAP_BYTES, memory_bytes}, err, sizeof err),
                     ASSENT_OK);
    *clean = store_found(s) == STORE_FOUND_WHOLE;
    return s;
}

int store_case_open(void **state)
{
    (void)state;
    bool clean;
    compressed = false;
    memory_bytes = 0;
    temp_dir_make(dir, sizeof dir);
    snprintf(image, sizeof image, "%s/image", dir);
    store = open_at("a", &clean);
    return 0;
}

int store_case_close(void **state)
{
    (void)state;
    store_close(store, false);
    temp_dir_remove(dir);
    return 0;
}

void put(struct store_txn *txn, const char *key, const char *value)
{
    store_put(txn, STORE_LAMPORT, bytes_of(key), bytes_of(value));
}

uint64_t digest_now(struct store *s)
{
    struct store_txn *read = store_begin_read(s);
    uint64_t digest = store_digest(read);
    store_end_read(read);
    return digest;
}

const char *content(struct store *s, enum store_table table)
{
    static char out[4096];
    struct store_txn *read = store_begin_read(s);
    struct store_cursor c;
    struct assent_bytes key, value;
    size_t used = 0;
    out[0] = '\0';
    store_cursor_open(&c, read, table);
    bool more = store_cursor_seek(&c, bytes_of(""), &key, &value);
    for (; more; more = store_cursor_next(&c, &key, &value))
        used += (size_t)snprintf(out + used, sizeof out - used, "%.*s=%.*s ", (int)key.size, key.base,
                                 (int)value.size, value.base);
    store_cursor_close(&c);
    store_end_read(read);
    return out;
}

void fill(struct store *s, uint64_t index, int rows, size_t value_size)
{
    char name[32];
    uint8_t *value = malloc(value_size);
    memset(value, 'v', value_size);
    struct store_txn *txn = store_begin(s);
    struct store_place place = {.index = index, .time_us = 99, .extra = "extra"};
    for (int i = 0; i < rows; i++) {
        snprintf(name, sizeof name, "key %08d", i);
        value[0] = (uint8_t)i;
        store_put(txn, i % 2 ? STORE_EVENTS : STORE_LAMPORT, bytes_of(name),
                  (struct assent_bytes){value, value_size});
    }
    store_set_place(txn, &place);
    store_commit(txn);
    free(value);
}

void churn(struct store *s, uint64_t index, int rounds)
{
    static uint8_t value[20000];
    for (int r = 0; r < rounds; r++) {
        struct store_txn *txn = store_begin(s);
        struct store_place place = {.index = index + (uint64_t)r, .time_us = 99};
        for (int i = 0; i < 300; i++) {
            char name[32];
            uint32_t dice = (uint32_t)(r * 300 + i) * 2654435761u >> 8;
            enum store_table table = dice % 3 == 0 ? STORE_EVENTS : STORE_LAMPORT;
            snprintf(name, sizeof name, "key %u", dice % 700);
            value[0] = (uint8_t)r;
            if (dice % 5 == 0)
                store_del(txn, table, bytes_of(name));
            else
                store_put(txn, table, bytes_of(name),
                          (struct assent_bytes){value, dice % 97 == 0 ? 1 + dice % sizeof value : dice % 60});
        }
        store_set_place(txn, &place);
        store_commit(txn);
        if (r % 3 == 2)
            store_settle(s);
    }
}

int dump(struct store *s, const char *to, uint64_t *size, uint64_t *digest)
{
    struct store_txn *read = store_begin_read(s);
    int code = store_dump(read, to, compressed, size, digest, err, sizeof err);
    store_end_read(read);
    return code;
}

uint64_t image_of(struct store *s)
{
    uint64_t size, digest;
    assert_int_equal(dump(s, image, &size, &digest), ASSENT_OK);
    return digest;
}

void flip(const char *file, long at, int bit)
{
    FILE *f = fopen(file, "r+");
    assert_int_equal(fseek(f, at, SEEK_SET), 0);
    int byte = fgetc(f);
    assert_int_equal(fseek(f, at, SEEK_SET), 0);
    fputc(byte ^ 1 << bit, f);
    fclose(f);
}

#define BROKEN 7

static void on_broken(void *part, const char *sentence)
{
    if (strstr(sentence, part) == NULL)
        fprintf(stderr, "%s\n", sentence);
    _exit(strstr(sentence, part) != NULL ? BROKEN : 1);
}

/* The context switches of all other threads; 0: one of them is not asleep. */
static uint64_t count_idle_switches(void)
{
    glob_t threads;
    char line[256];
    uint64_t switches = 1, awake = 0;
    assert_int_equal(glob("/proc/self/task/*/status", 0, NULL, &threads), 0);
    for (size_t i = 0; i < threads.gl_pathc; i++) {
        FILE *status = fopen(threads.gl_pathv[i], "r");
        const bool own = strtol(threads.gl_pathv[i] + strlen("/proc/self/task/"), NULL, 10) == gettid();
        while (status != NULL && !own && fgets(line, sizeof line, status) != NULL) {
            const char *count = strstr(line, "ctxt_switches:");
            awake += strncmp(line, "State:", 6) == 0 && strstr(line, "sleeping") == NULL;
            switches += count != NULL ? strtoull(strchr(count, ':') + 1, NULL, 10) : 0;
        }
        if (status != NULL)
            fclose(status);
    }
    globfree(&threads);
    return awake == 0 ? switches : 0;
}

/* A child would wait for ever for a lock that one of RocksDB's threads held at the fork. */
static bool are_threads_idle(void)
{
    const uint64_t switches = count_idle_switches();
    return switches != 0 && switches == count_idle_switches();
}

void expect_broken(const char *part, void (*act)(const void *data), const void *data)
{
    int status = 0;
    wait_until(are_threads_idle());
    pid_t child = fork();
    if (child == 0) {
        setenv("CMOCKA_TEST_ABORT", "1", 1); /* else a failed assertion goes on with the next test */
        store_on_broken(on_broken, (void *)(uintptr_t)part);
        act(data);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), BROKEN);
}
