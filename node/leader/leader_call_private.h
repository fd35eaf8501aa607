/* What the table in leader_call.c and the handlers of its calls share.
 *
 * A handler validates its arguments and starts the work.  If it returns ASSENT_OK, it later ends the call
 * exactly once, with call_finish(), call_fail() or call_end(); the call may be freed by then. */
#ifndef NODE_LEADER_CALL_PRIVATE_H
#define NODE_LEADER_CALL_PRIVATE_H

#include <stdlib.h>
#include <string.h>

#include "node/leader/leader_call.h"

#define NO_FIELD    UINT32_MAX
#define NO_RESOURCE "no such resource is registered: add it with assentctl resource add"

enum { FAULTS_NODE, FAULTS_RULES };

/* The position of an argument, or NO_FIELD. */
static inline uint32_t call_find_field(const struct leader_call_type *type, const char *name)
{
    for (uint32_t i = 0; type->fields != NULL && type->fields[i].name != NULL; i++)
        if (strcmp(type->fields[i].name, name) == 0)
            return i;
    return NO_FIELD;
}

static inline struct call_bytes call_copy_bytes(struct assent_bytes bytes)
{
    struct call_bytes copy = {malloc(bytes.size), bytes.size};
    if (copy.base == NULL)
        abort();
    memcpy(copy.base, bytes.base, bytes.size);
    return copy;
}

static inline void call_put_text(struct codec_writer *w, struct assent_bytes text)
{
    if (text.size > 0)
        codec_text(w, text);
    else
        codec_nil(w);
}

/* ---- call_response.c ---- */

/* Begin a successful result, whose map has so many pairs. */
void call_open_result(struct codec_writer *w, uint32_t pairs);
/* Set the call's index and term to the log's commit index and current term. */
void call_set_position(struct leader_call *call);
/* Propose the prepared audit record, if any, and respond with the result in `w`.  Closes `w`. */
void call_finish(struct leader_call *call, struct codec_writer *w);
void call_fail(struct leader_call *call, int status, const char *detail);
/* Respond without an audit record.  `result` may point into `call->answer`. */
void call_end(struct leader_call *call, int status, struct assent_bytes result, const char *detail);
/* The callback of a proposal whose result is the call's. */
void call_on_proposed(struct raftlog_propose *req, int status, struct assent_bytes result);

/* ---- call_audit.c ---- */

/* Build the record from the row's action, `call->member`, `call->address`, and the field `by` with the reason
 * that follows it.  INVALID: the record could not be applied. */
int call_prepare_audit(struct leader_call *call, const struct codec_node *args);
/* Propose the prepared record and free it.  Returns as raftlog_propose() does. */
int call_propose_audit(struct leader_call *call, raftlog_propose_cb cb);

/* ---- handlers: each returns as leader_call_start() does ---- */

/* database_call.c */
int call_start_at_change(struct leader_call *call, const struct codec_node *args);
int call_start_evidence(struct leader_call *call, const struct codec_node *args);
int call_start_outbox_table(struct leader_call *call, const struct codec_node *args);
int call_start_prepared(struct leader_call *call, const struct codec_node *args);
int call_start_prune(struct leader_call *call, const struct codec_node *args);
int call_start_tables(struct leader_call *call, const struct codec_node *args);
int call_start_test(struct leader_call *call, const struct codec_node *args);
int call_start_verify(struct leader_call *call, const struct codec_node *args);
/* local_call.c */
int call_list_faults(struct leader_call *call, const struct codec_node *args);
int call_replace_faults(struct leader_call *call, const struct codec_node *args);
int call_start_preflight(struct leader_call *call, const struct codec_node *args);
/* manager_call.c */
int call_start_manager(struct leader_call *call, const struct codec_node *args);
int call_take_manager_answer(struct leader_call *call, const struct codec_node *args);
/* member_call.c */
int call_start_member(struct leader_call *call, const struct codec_node *args);
/* service_call.c */
int call_start_probe(struct leader_call *call, const struct codec_node *args);
int call_start_prune_age(struct leader_call *call, const struct codec_node *args);
/* snapshot_call.c */
int call_start_backup_audit(struct leader_call *call, const struct codec_node *args);
int call_start_own_snapshot(struct leader_call *call, const struct codec_node *args);
int call_start_snapshot(struct leader_call *call, const struct codec_node *args);
/* status_call.c */
int call_start_own_participants(struct leader_call *call, const struct codec_node *args);
int call_start_status(struct leader_call *call, const struct codec_node *args);
/* tso_call.c */
int call_start_tso(struct leader_call *call, const struct codec_node *args);
/* wait_call.c */
int call_start_waits(struct leader_call *call, const struct codec_node *args);

#endif /* NODE_LEADER_CALL_PRIVATE_H */
