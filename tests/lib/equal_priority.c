/* The product lowers the priority of threads that dump or verify the state.  Beside other tests they would
 * then starve, so test programs ignore the request. */
#include <sys/resource.h>

int setpriority(__priority_which_t which, id_t who, int prio)
{
    (void)which, (void)who, (void)prio;
    return 0;
}
