/* Lets the decoders of stored rows judge a row that this cluster has not written. */
#include "statemachine/store/row.h"

#include <setjmp.h>

static _Thread_local jmp_buf *trap;

bool row_try(void (*read)(const void *data), const void *data)
{
    jmp_buf here;
    assert(trap == NULL);
    if (setjmp(here) != 0) {
        trap = NULL;
        return false;
    }
    trap = &here;
    read(data);
    trap = NULL;
    return true;
}

void row_escape(void)
{
    if (trap != NULL)
        longjmp(*trap, 1);
}
