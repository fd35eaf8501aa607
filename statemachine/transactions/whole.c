/* The call of a transaction as a whole: the query of a message or a delegation, the callback of a workflow.  It
 * is made while the transaction is undecided, one at a time, under the branch name SM_WHOLE.  The
 * row TXN_ROW_CALLBACK says whom it goes to, the head when it is due. */
#include <stdlib.h>

#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

void txn_callback_put(struct store_txn *store, struct assent_bytes xid, const struct txn_callback *callback)
{
    const struct assent_bytes parts[] = {
        callback->url,           callback->name,         callback->payload,     callback->parent,
        callback->parent_branch, callback->row_resource, callback->signing_key, callback->row_id};
    const bool of_outbox =
        callback->parent.size + callback->parent_branch.size + callback->row_resource.size > 0;
    const size_t n = callback->row_id.size > 0 ? 8 : callback->signing_key.size > 0 ? 7 : of_outbox ? 6 : 3;
    size_t room = 0;
    for (size_t i = 0; i < n; i++)
        room += row_bytes_size(parts[i]);
    struct row_writer w = {malloc(room), 0, room};
    assert(w.base != NULL);
    for (size_t i = 0; i < n; i++)
        row_put_bytes(&w, parts[i]);
    txn_row_put(store, xid, TXN_ROW_CALLBACK, row_written(&w));
    free(w.base);
}

struct txn_callback txn_callback_load(struct store_txn *store, struct assent_bytes xid)
{
    struct assent_bytes row = txn_row_get(store, xid, TXN_ROW_CALLBACK), parts[8] = {{NULL, 0}};
    for (size_t i = 0; i < 8 && row.size > 0; i++)
        parts[i] = row_take_bytes(&row);
    return (struct txn_callback){parts[0], parts[1], parts[2], parts[3],
                                 parts[4], parts[5], parts[6], parts[7]};
}

struct assent_bytes txn_callback_load_url(struct store_txn *store, struct assent_bytes xid)
{
    struct store_key k = {.size = 0};
    struct assent_bytes prefix;
    size_t size;
    key_text(&k, xid);
    key_u8(&k, TXN_ROW_CALLBACK);
    if (!store_get_prefix(store, STORE_TXNS, key_bytes(&k), &prefix, &size))
        return (struct assent_bytes){NULL, 0};
    const uint32_t url_size = row_take_u32(&prefix);
    return url_size <= prefix.size ? row_take(&prefix, url_size) : txn_callback_load(store, xid).url;
}

enum sm_op txn_get_whole_op(const struct txn *t)
{
    return txn_get_kind(t)->own_call->find_op(t);
}

bool txn_is_whole_op(const struct txn *t, enum sm_op op)
{
    return op == SM_OP_QUERY || op == SM_OP_CALLBACK || txn_get_traits(t)->has_calls;
}

struct assent_bytes txn_name_whole_call(const struct txn *t, struct store_key *k)
{
    return txn_get_kind(t)->own_call->name(t, k);
}

bool txn_load_whole_call(const struct work_load *load, struct sm_work *out)
{
    out->timeout_ms = load->head->call_timeout_ms;
    if (load->bytes_max == 0) {
        out->url = txn_callback_load_url(load->store, out->xid);
        return false;
    }
    const struct txn_callback callback = txn_callback_load(load->store, out->xid);
    out->url = callback.url;
    out->callback_name = callback.name;
    out->payload = callback.payload;
    out->signing_key = callback.signing_key;
    out->headers = out->statements = out->prepared_id = (struct assent_bytes){NULL, 0};
    out->forgotten_us = 0;
    out->protocol = load->head->protocol;
    out->urgent = true;
    return true;
}

void txn_whole_due(struct apply *a, struct assent_bytes xid, struct txn *t, enum sm_op op, int64_t due_us)
{
    struct store_key k;
    const struct assent_bytes name = txn_name_whole_call(t, &k);
    if (t->whole_due_us != 0)
        work_clear(a->txn, t->whole_due_us, xid, name);
    t->whole_due_us = due_us;
    if (due_us != 0)
        work_put(a, due_us, xid, name, op, t->whole_attempts, a->token, 0);
}

void txn_whole_again(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r,
                     int64_t least_us)
{
    t->whole_attempts++;
    if (r->outcome == SM_OUTCOME_ONGOING)
        t->failures = 0; /* somebody is there: the next wait is the first again */
    bool progress = r->outcome == SM_OUTCOME_ONGOING && a->level >= 2 && t->style != SM_STYLE_DTM;
    uint32_t n = progress ? t->whole_attempts : t->failures;
    if (n > 0 && t->style != SM_STYLE_DTM) /* DTM doubles before the first wait */
        n--;
    int64_t wait_us = branch_back_off_us(t, NULL, 0, n);
    if (least_us < r->asked_for_us)
        least_us = r->asked_for_us;
    txn_whole_due(a, xid, t, r->op, a->now_us + (wait_us > least_us ? wait_us : least_us));
}
