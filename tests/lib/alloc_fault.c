/* Allocations that fail; see alloc_fault.h. */
#include "alloc_fault.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>

static atomic_uint made, first_failure, failures;

void alloc_fault_begin(unsigned first, unsigned count)
{
    made = 0;
    first_failure = first;
    failures = count;
}

bool alloc_fault_end(void)
{
    failures = 0;
    return made >= first_failure;
}

static bool fails(void)
{
    const unsigned count = failures;
    if (count == 0)
        return false;
    const unsigned number = ++made;
    if (number < first_failure || number >= first_failure + count)
        return false;
    errno = ENOMEM;
    return true;
}

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define WRAP(type, name, parameters, arguments)                                                              \
    type __real_##name parameters;                                                                           \
    type __wrap_##name parameters;                                                                           \
    type __wrap_##name parameters                                                                            \
    {                                                                                                        \
        return fails() ? (type)0 : __real_##name arguments;                                                  \
    }

WRAP(void *, malloc, (size_t size), (size))
WRAP(void *, calloc, (size_t n, size_t size), (n, size))
WRAP(void *, realloc, (void *old, size_t size), (old, size))
WRAP(char *, strdup, (const char *text), (text))
WRAP(FILE *, open_memstream, (char **text, size_t *size), (text, size))
WRAP(bool, msgpack_zone_init, (void *zone, size_t size), (zone, size))
WRAP(void *, msgpack_zone_malloc_expand, (void *zone, size_t size), (zone, size))
/* NOLINTEND(bugprone-macro-parentheses) */
