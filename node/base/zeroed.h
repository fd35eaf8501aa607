/* Large zeroed memory that takes no room until somebody writes there. */
#ifndef NODE_ZEROED_H
#define NODE_ZEROED_H

#include <stddef.h>

/* calloc() for allocators that write the zeros, as mimalloc does: malloc()'s block, whose pages the
 * system gives back empty.  LMDB reserves megabytes like this and mostly needs a few pages.  To be
 * freed; NULL: out of memory. */
void *zeroed(size_t size);

#endif /* NODE_ZEROED_H */
