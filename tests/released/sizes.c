/* Sizes that programs out there were compiled with, on 64-bit machines.  A struct that no longer
 * fits here breaks them: CONTRIBUTING.md, "A new option or field of the C library". */
#include "assent/client.h"
#include "assent/guard.h"

#define KEEPS(type, bytes)                                                                                   \
    static_assert(sizeof(void *) != 8 || sizeof(type) == (bytes), #type " has another size")

KEEPS(struct assent_bytes, 16);
KEEPS(struct assent_reply, 64);
KEEPS(struct assent_stamp, 32);
KEEPS(struct assent_event, 56);
KEEPS(struct assent_txn_options, 56);
KEEPS(struct assent_txn_branch, 40);
KEEPS(struct assent_step, 48);
KEEPS(struct assent_saga_options, 24);
KEEPS(struct assent_message_options, 24);
KEEPS(struct assent_workflow, 24);
KEEPS(struct assent_stats, 96);
KEEPS(struct assent_counter, 24);
KEEPS(struct assent_vector, 16);
KEEPS(struct assent_guard_call, 408);
KEEPS(struct assent_guard_result, 276);
KEEPS(struct assent_guard_barrier, 56);
KEEPS(struct assent_guard_row, 24);
KEEPS(struct assent_guard_store, 72);

int main(void)
{
    return 0;
}
