/* Reference-counted byte strings; see values.h. */
#include "statemachine/store/values.h"

#include <assert.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "statemachine/store/failure.h"

/* One command may read thousands of values of a MiB each.  Beyond this many held bytes, large values go to
 * temporary files, which the kernel can evict. */
#define HEAP_BYTES_MAX   (UINT64_C(64) << 20)
#define MAPPED_BYTES_MIN 16384
/* Each file takes one of the process's 65,530 mappings. */
#define MAPPINGS_MAX 30000

/* NULL: there is no space for it. */
static void *map_temporary_file(const char *dir, size_t size)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/value-XXXXXX", dir);
    const int fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0)
        return NULL;
    (void)unlink(path);
    void *base = posix_fallocate(fd, 0, (off_t)size) == 0
                     ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
                     : MAP_FAILED;
    (void)close(fd);
    return base != MAP_FAILED ? base : NULL;
}

struct value *value_create(const struct values *values, size_t size)
{
    const bool spills =
        size >= MAPPED_BYTES_MIN && values->held_bytes + size > HEAP_BYTES_MAX && values->n < MAPPINGS_MAX;
    struct value *mapped = spills ? map_temporary_file(values->dir, sizeof *mapped + size) : NULL;
    struct value *value = mapped != NULL ? mapped : store_require_memory(malloc(sizeof *value + size));
    assert(size <= UINT32_MAX);
    *value = (struct value){.references = 1, .size = (uint32_t)size, .mapped = mapped != NULL};
    return value;
}

struct value *value_copy(const struct values *values, struct assent_bytes bytes)
{
    struct value *value = value_create(values, bytes.size);
    if (bytes.size > 0)
        memcpy(value->bytes, bytes.base, bytes.size);
    return value;
}

void value_drop(struct value *value)
{
    if (value == NULL || --value->references > 0)
        return;
    if (value->mapped)
        (void)munmap(value, sizeof *value + value->size);
    else
        free(value);
}

/* Takes a reference. */
static struct assent_bytes push_value(struct values *values, struct value *value)
{
    if (values->n == values->capacity) {
        values->capacity = 2 * values->capacity + 64;
        values->held = store_require_memory(reallocarray(values->held, values->capacity, sizeof(void *)));
    }
    value->held = true;
    values->held[values->n++] = value;
    values->held_bytes += value->size;
    return value_bytes(value);
}

struct assent_bytes values_hold(struct values *values, struct value *value)
{
    if (value->held)
        return value_bytes(value);
    value->references++;
    return push_value(values, value);
}

struct assent_bytes values_hold_copy(struct values *values, struct assent_bytes bytes)
{
    return push_value(values, value_copy(values, bytes));
}

void values_release(struct values *values, uint32_t mark)
{
    while (values->n > mark) {
        struct value *value = values->held[--values->n];
        value->held = false;
        values->held_bytes -= value->size;
        value_drop(value);
    }
}

void values_close(struct values *values)
{
    values_release(values, 0);
    free(values->held);
}
