/* assentd's memory comes from mimalloc, which takes the place of malloc() in all libraries and needs less
 * processor time than glibc's.  This file is no part of builds with sanitizers, which have allocators of
 * their own. */
#include <errno.h>
#include <mimalloc.h>
#include <stdlib.h>

#include "node/base/zeroed.h"
#include "node/exhaustion.h"

#define LARGE_BYTES (32u * 1024)

static void note_error(int error, void *data)
{
    (void)data;
    if (error == ENOMEM)
        exhaustion_note_failed_allocation();
}

__attribute__((constructor)) static void watch_allocations(void)
{
    mi_register_error(note_error, NULL);
}

/* The program's calloc() goes before that of libraries. */
void *calloc(size_t n, size_t size)
{
    size_t bytes;
    if (__builtin_mul_overflow(n, size, &bytes)) {
        errno = ENOMEM;
        return NULL;
    }
    return bytes < LARGE_BYTES ? mi_calloc(n, size) : zeroed(bytes);
}
