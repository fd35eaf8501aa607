/* The door for Seata's clients: what resource managers ask.
 *
 * A branch is one of ours whose confirm and cancel go to the resource manager (seata_url.h).  The rows it has
 * changed are frozen with its registration, or it is refused; the client tries again every 10 ms then. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/seata_url.h"
#include "common/codec/text.h"
#include "node/api/seata/seata_private.h"

#define RM_PATIENCE_MS 12000 /* clients wait 15 s */

/* {"autoCommit":false}: the client holds locks of its database while it asks, which a rollback may need. */
static bool holds_locks(struct assent_bytes data)
{
    static const char said[] = "\"autoCommit\":false";
    return data.size > 0 && memmem(data.base, data.size, said, sizeof said - 1) != NULL;
}

/* Text, as long as it is some: so people can read it. */
static void put_data(struct command_fields *f, uint32_t field, struct assent_bytes data)
{
    if (data.size == 0)
        return;
    command_field(f, field);
    if (text_is_utf8(data))
        codec_text(f->w, data);
    else
        codec_bin(f->w, data);
}

static bool refuse(struct seata_call *call, int64_t failure, const char *why)
{
    seata_call_fail(call, failure, bytes_of(why));
    return false;
}

static bool unknown_xid(struct seata_call *call)
{
    return refuse(call, SEATA_FAILURE_NO_TRANSACTION, "there is no such transaction");
}

/* Where a resource manager of this client is found. */
static size_t url_of(const struct seata_call *call, const struct seata_message *m, bool client,
                     char out[ASSENT_URL_BYTES_MAX])
{
    const struct seata_connection *c = call->exchange->connection;
    const struct seata_url url = {.type = (enum seata_url_type)m->branch_type,
                                  .application = bytes_of(c->application),
                                  .resource = m->resource,
                                  .client = bytes_of(client ? c->link.peer : "")};
    return seata_url_write(out, &url);
}

/* ---- register ---- */

static bool register_write(struct seata_call *call, const struct seata_message *m, struct codec_writer *w)
{
    char url[ASSENT_URL_BYTES_MAX], name[24];
    const size_t url_size = url_of(call, m, true, url);
    if (!seata_is_xid(m->xid))
        return unknown_xid(call);
    if (url_size == 0)
        return refuse(call, SEATA_FAILURE_BRANCH_REGISTER,
                      "its resource has no name, or one that is too long");
    const struct assent_bytes where = {(const uint8_t *)url, url_size};
    call->answer.branch_id = seata_new_id(call->seata);
    snprintf(name, sizeof name, "%lld", (long long)call->answer.branch_id);
    const bool locks = m->branch_type == SEATA_AT && m->lock_key.size > 0;
    struct command_fields f =
        seata_write(w, COMMAND_TXN_BRANCH, locks ? TXN_BRANCH_FAIL_FAST : TXN_BRANCH_PAYLOAD);
    command_field_text(&f, TXN_BRANCH_XID, m->xid);
    command_field_text(&f, TXN_BRANCH_BRANCH, bytes_of(name));
    command_field_text(&f, TXN_BRANCH_CONFIRM_URL, where);
    command_field_text(&f, TXN_BRANCH_CANCEL_URL, where);
    put_data(&f, TXN_BRANCH_PAYLOAD, m->application_data);
    if (locks) {
        command_field_text(&f, TXN_BRANCH_LOCKS, m->lock_key);
        command_field_bool(&f, TXN_BRANCH_FAIL_FAST, holds_locks(m->application_data));
    }
    command_fields_end(&f);
    return true;
}

static enum request_next register_ended(struct seata_call *call, const struct codec_node *data)
{
    (void)call; /* the branch has the id it was given */
    (void)data;
    return REQUEST_ANSWERED;
}

const struct seata_operation seata_branch_register = {.type = SEATA_BRANCH_REGISTER,
                                                      .kind = ROUTE_COMMAND,
                                                      .patience_ms = RM_PATIENCE_MS,
                                                      .may_fail = true,
                                                      .failure = SEATA_FAILURE_BRANCH_REGISTER,
                                                      .write = register_write,
                                                      .ended = register_ended};

/* ---- report ---- */

static bool report_write(struct seata_call *call, const struct seata_message *m, struct codec_writer *w)
{
    char name[24];
    const bool over = m->branch_status == SEATA_BRANCH_ONE_FAILED ||
                      m->branch_status == SEATA_BRANCH_ONE_READ_ONLY ||
                      m->branch_status == SEATA_BRANCH_ONE_PREPARE_FAILED;
    if (!seata_is_xid(m->xid))
        return unknown_xid(call);
    snprintf(name, sizeof name, "%lld", (long long)m->branch_id);
    struct command_fields f = seata_write(w, COMMAND_BRANCH_CHANGE, BRANCH_CHANGE_OVER);
    command_field_text(&f, BRANCH_CHANGE_XID, m->xid);
    command_field_text(&f, BRANCH_CHANGE_BRANCH, bytes_of(name));
    put_data(&f, BRANCH_CHANGE_PAYLOAD, m->application_data);
    command_field_bool(&f, BRANCH_CHANGE_OVER, over);
    return true;
}

const struct seata_operation seata_branch_report = {.type = SEATA_BRANCH_REPORT,
                                                    .kind = ROUTE_COMMAND,
                                                    .patience_ms = RM_PATIENCE_MS,
                                                    .may_fail = true,
                                                    .failure = SEATA_FAILURE_BRANCH_REPORT,
                                                    .late_is_done = true,
                                                    .write = report_write,
                                                    .ended = register_ended};

/* ---- are rows free? ---- */

static bool query_write(struct seata_call *call, const struct seata_message *m, struct codec_writer *w)
{
    char url[ASSENT_URL_BYTES_MAX];
    const size_t url_size = url_of(call, m, false, url);
    call->answer.lockable = 1;
    if (m->branch_type != SEATA_AT || m->lock_key.size == 0 || url_size == 0)
        return false;
    struct command_fields f = seata_write(w, QUERY_LOCKS, QUERY_LOCKS_LOCKS);
    if (seata_is_xid(m->xid)) /* else whoever holds them is another one */
        command_field_text(&f, QUERY_LOCKS_XID, m->xid);
    command_field_text(&f, QUERY_LOCKS_URL, (struct assent_bytes){(const uint8_t *)url, url_size});
    command_field_text(&f, QUERY_LOCKS_LOCKS, m->lock_key);
    return true;
}

static enum request_next query_ended(struct seata_call *call, const struct codec_node *data)
{
    call->answer.lockable = codec_as_bool(codec_get(data, "lockable"));
    return REQUEST_ANSWERED;
}

const struct seata_operation seata_lock_query = {.type = SEATA_LOCK_QUERY,
                                                 .kind = ROUTE_QUERY,
                                                 .patience_ms = RM_PATIENCE_MS,
                                                 .may_fail = true,
                                                 .failure = SEATA_FAILURE_LOCK_QUERY,
                                                 .write = query_write,
                                                 .ended = query_ended};
