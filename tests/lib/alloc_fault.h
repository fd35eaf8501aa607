/* Allocations that fail on request, in all threads of a program that is linked with --wrap for the
 * functions of alloc_fault.c.  Shared libraries are not affected. */
#ifndef TESTS_ALLOC_FAULT_H
#define TESTS_ALLOC_FAULT_H

#include <stdbool.h>

/* Let `count` allocations in a row fail, beginning with the `first` from now (1: the next one). */
void alloc_fault_begin(unsigned first, unsigned count);
/* Stop.  Has an allocation failed? */
bool alloc_fault_end(void);

#endif /* TESTS_ALLOC_FAULT_H */
