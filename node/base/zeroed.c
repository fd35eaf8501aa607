#include "node/base/zeroed.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

void *zeroed(size_t size)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *block = malloc(size);
    if (block == NULL)
        return NULL;
    const size_t before = (page - (uintptr_t)block % page) % page;
    const size_t pages = size > before ? (size - before) / page * page : 0;
    if (pages == 0 || madvise(block + before, pages, MADV_DONTNEED) != 0) {
        memset(block, 0, size);
        return block;
    }
    memset(block, 0, before);
    memset(block + before + pages, 0, size - before - pages);
    return block;
}
