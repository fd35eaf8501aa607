/* A proposal that a check makes in place of its caller's, because it has work to do when the command ends. */
#ifndef NODE_LEADER_CHECKS_PROPOSAL_H
#define NODE_LEADER_CHECKS_PROPOSAL_H

#include "raftlog/raftlog.h"

struct wrapped_proposal {
    struct raftlog_propose inner;  /* the check proposes this one */
    struct raftlog_propose *outer; /* the caller's */
    raftlog_propose_cb cb;         /* the caller's */
};

/* `data` is that of `inner`. */
static inline struct wrapped_proposal proposal_wrap(struct raftlog_propose *outer, raftlog_propose_cb cb,
                                                    void *data)
{
    return (struct wrapped_proposal){.inner.data = data, .outer = outer, .cb = cb};
}

/* Call the caller back, with the command's position in the log if it has one. */
static inline void proposal_finish(const struct wrapped_proposal *p, int status, struct assent_bytes result)
{
    p->outer->index = p->inner.index;
    p->outer->term = p->inner.term;
    p->outer->slot = p->inner.slot;
    p->cb(p->outer, status, result);
}

#endif /* NODE_LEADER_CHECKS_PROPOSAL_H */
