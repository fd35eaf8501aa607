/* Holds the refusal of a branch until a read has confirmed the state that it came from. */
#include "node/leader/checks/lock_check.h"

#include <stdlib.h>
#include <string.h>

#include "node/leader/reads/read_gate.h"
#include "node/replica/context.h"

struct lock_check {
    struct read_wait read;
    struct proposal *proposal;
    size_t size;
    uint8_t refusal[];
};

static void on_confirmed(struct read_wait *read, int status)
{
    struct lock_check *check = read->data;
    struct proposal *p = check->proposal;
    if (status == ASSENT_OK && read->local) {
        p->index = read->index;
        p->term = read->term;
        proposal_respond(p, (struct assent_bytes){check->refusal, check->size});
    } else { /* nothing was done, so the present leader is asked */
        proposal_resume(p, status == ASSENT_SHUTDOWN ? status : ASSENT_NOT_LEADER, NULL);
    }
    free(check);
}

int lock_check_run(struct proposal *p)
{
    const struct assent_bytes refusal = sm_refusal(p->node->sm, proposal_decode(p));
    if (refusal.size == 0)
        return ASSENT_OK;
    struct lock_check *check = malloc(sizeof *check + refusal.size);
    if (check == NULL)
        return ASSENT_NOMEM;
    *check = (struct lock_check){.read.data = check, .proposal = p, .size = refusal.size};
    memcpy(check->refusal, refusal.base, refusal.size);
    read_gate_wait(p->node->reads, &check->read, on_confirmed);
    return PROPOSAL_WAITS;
}
