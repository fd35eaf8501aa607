/* A command on its way through a table of checks to the log.  node/leader/propose.c has the table.
 *
 *     start --> check --> check --> ... --> the log --> callback
 *                 |  \
 *                 |   '-- waits, then proposal_resume() or proposal_respond()
 *                 '-- refuses
 *
 * A check names no other check.  It runs only while this node leads and is ready, so it may read the state
 * without node_sm_enter(); after a wait it must verify that again.  A command that passes all checks at
 * once allocates nothing.  Loop thread only. */
#ifndef NODE_LEADER_CHECKS_PROPOSAL_H
#define NODE_LEADER_CHECKS_PROPOSAL_H

#include <sys/queue.h>

#include "common/codec/command.h"
#include "raftlog/raftlog.h"

struct node;
struct proposal;

/* With ASSENT_OK, `result` is encoded and borrowed until return, and `index` and `term` are set.  Otherwise
 * `why` may have a message, which is borrowed likewise. */
typedef void (*proposal_cb)(struct proposal *p, int status, struct assent_bytes result);

/* What a check returns in place of a status if it ends later. */
static constexpr int PROPOSAL_WAITS = -1;

/* One row of the table.  A row without `run` ends the table. */
struct proposal_check {
    /* ASSENT_OK passes the command on.  Any other status refuses it, and may set `why`. */
    int (*run)(struct proposal *p);
    uint8_t types[6]; /* of the commands that it checks; none: all */
    /* The node closes during the wait: free `state`.  NULL: the wait ends by itself then. */
    void (*cancel)(struct proposal *p);
    /* After proposal_watch_end(), the proposal ends with this.  True: it begins again at this row. */
    bool (*end)(struct proposal *p, int status, struct assent_bytes result);
};

/* Embed it; it must outlive the callback. */
struct proposal {
    void *data; /* the caller's */
    uint64_t index, term;
    const char *why; /* the message of a refusal, or NULL */
    /* for the checks */
    struct node *node;
    uint32_t type;
    uint32_t repetitions;      /* by `end` */
    struct assent_bytes bytes; /* the command; borrowed until the check returns, unless it is kept */
    void *state;               /* of the check that waits */
    struct {
        STAILQ_ENTRY(proposal) link;
        uint64_t arrived_ms, expansion_bytes;
    } ticket; /* of throttle.c, which holds it until the end */
    /* private */
    uint32_t row;
    uint32_t rows, watchers; /* one bit for each row that checks it, and for each that watches its end */
    proposal_cb cb;
    struct assent_bytes copy; /* of the caller's command, or empty */
    void *replacement;        /* the memory of `bytes` after proposal_replace() */
    LIST_ENTRY(proposal) link;
    struct raftlog_propose entry;
};

/* What the proposals of a node share.  All fields are private. */
struct proposal_registry {
    const struct proposal_check *checks;
    uint32_t rows[COMMAND_NR]; /* that check each type of command */
    LIST_HEAD(, proposal) waiting;
    struct codec_arena arena;
    struct command command;
    const struct proposal *decoded; /* whose command that is */
    bool is_closed;
};

/* `checks` is the table, and is static. */
void proposal_init_registry(struct proposal_registry *all, const struct proposal_check *checks);
/* After the log has closed, and before the databases do.  Those that wait end with SHUTDOWN. */
void proposal_close_registry(struct proposal_registry *all);

/* Pass a valid `command` (copied) through the checks, and propose it.  Every command of a client enters the
 * log here; the leader proposes its own ticks, reports and records directly.  `skipped` has the bit
 * `1 << row` of each check that does not apply.  Unless it returns ASSENT_OK, `cb` never fires, and `why` may
 * have a message that must be used at once. */
[[nodiscard]] int proposal_start(struct proposal *p, struct node *node, uint32_t skipped,
                                 struct assent_bytes command, proposal_cb cb);

/* ---- for the checks ---- */

/* The decoded command.  It is valid until the next call for another proposal, so a check asks again after a
 * wait.  Most commands pass without being decoded. */
const struct command *proposal_decode(struct proposal *p);
/* Make `bytes`, and the texts that are decoded from them, last until the end.  A wait does so too. */
void proposal_keep(struct proposal *p);
/* The later rows and the log get `command` (copied) instead. */
[[nodiscard]] int proposal_replace(struct proposal *p, struct assent_bytes command);
/* Have this row's `end` called, whichever way the proposal ends. */
void proposal_watch_end(struct proposal *p);

/* End a wait, with what `run` would have returned.  `why` is borrowed until return, and may be NULL. */
void proposal_resume(struct proposal *p, int status, const char *why);
/* End a wait with an encoded result in place of the log's, which has no position unless the check sets
 * one. */
void proposal_respond(struct proposal *p, struct assent_bytes result);

#endif /* NODE_LEADER_CHECKS_PROPOSAL_H */
