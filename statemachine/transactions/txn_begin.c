/* Begin: what a command asks for, checked and written; the parts that every mode's first
 * command shares. */
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/values.h"
#include "common/planted.h"
#include "statemachine/shared/timer.h"
#include "statemachine/store/shortcuts.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/sender_key.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/txn_begin.h"
#include "statemachine/transactions/txn_incarnation.h"

/* The options of a begin, of whatever mode. */
static int options_parse(struct apply *a, struct txn *t, uint32_t at)
{
    const struct command *c = a->command;
    uint32_t order, protocol;
    if (!values_find_word(WORDS_CALL_ORDER, arg_bytes(c, at + OPTION_ORDER), &order))
        return refuse(a, ASSENT_INVALID, "order: parallel, forward or reverse");
    if (!values_find_word(WORDS_PROTOCOL, arg_bytes(c, at + OPTION_PROTOCOL), &protocol))
        return refuse(a, ASSENT_INVALID, "protocol: http or json-rpc");
    t->order = (enum txn_order)order;
    t->protocol = (enum sm_protocol)protocol;
    t->style = (enum sm_style)arg_uint(c, at + OPTION_STYLE, SM_STYLE_NATIVE);
    t->parent = arg_bytes(c, at + OPTION_PARENT);
    t->call_timeout_ms = (uint32_t)arg_uint(c, at + OPTION_CALL_TIMEOUT_MS, 0);
    t->headers = codec_size(codec_at(c->args, at + OPTION_HEADERS)) > 0;
    return branch_headers_check(a, codec_at(c->args, at + OPTION_HEADERS));
}

int branch_options_parse(struct apply *a, const struct codec_node *args, uint32_t at, struct branch_plan *p)
{
    uint32_t protocol;
    if (!values_find_word(WORDS_PROTOCOL, codec_as_bytes(codec_at(args, at + BRANCH_OPTION_PROTOCOL)),
                          &protocol))
        return refuse(a, ASSENT_INVALID, "protocol: http or json-rpc");
    p->protocol = (enum sm_protocol)protocol;
    p->protocol_given = codec_kind(codec_at(args, at + BRANCH_OPTION_PROTOCOL)) == CODEC_TEXT;
    struct retry_fields at_retry = RETRY_OF_BRANCH(at);
    const struct codec_node *limit = codec_at(args, at_retry.limit);
    p->retry_given = retry_given(args, at_retry);
    if (p->retry_given != 0)
        return retry_parse(a, args, at_retry, &retry_default, &p->retry);
    p->retry.limit = codec_kind(limit) == CODEC_UINT ? (uint32_t)codec_as_uint(limit) : 0;
    return ASSENT_OK;
}

int txn_parse(struct apply *a, struct txn *t, enum txn_mode absent, uint32_t options)
{
    const struct command *c = a->command;
    struct assent_bytes mode = arg_bytes(c, TXN_BEGIN_MODE);
    memset(t, 0, offsetof(struct txn, raw));
    t->status = TXN_ACTIVE;
    t->mode = absent;
    t->created_us = a->now_us;
    if (mode.size > 0)
        t->mode = txn_mode_by_name(mode);
    const bool has_two_phases = txn_get_mode_kind(absent)->traits->has_two_phases;
    if (t->mode != absent && !has_two_phases) /* those have checked their several modes */
        return refuse(a, ASSENT_INVALID, "mode: %s", txn_mode_name(absent));
    int rv = options_parse(a, t, options);
    if (rv != ASSENT_OK)
        return rv;
    if (t->parent.size > 0 && !txn_can_nest(t))
        return refuse(a, ASSENT_INVALID, "parent: a %s stands in no other transaction",
                      txn_mode_name(t->mode));
    t->timeout_ms = arg_uint(c, TXN_BEGIN_TIMEOUT_MS, has_two_phases ? TXN_TIMEOUT_MS_DEFAULT : 0);
    if (t->timeout_ms > TXN_TIMEOUT_MS_MAX)
        return refuse(a, ASSENT_INVALID, "timeoutMs: at most 30 days, or 0 for never");
    rv = retry_parse(a, c->args, RETRY_OF_TXN(options), &retry_default, &t->retry);
    if (rv != ASSENT_OK)
        return rv;
    t->deadline_us =
        t->timeout_ms > 0 ? a->now_us + (int64_t)t->timeout_ms * (PLANTED(DEADLINE_EARLY) ? 500 : 1000) : 0;
    t->business_type = arg_bytes(c, TXN_BEGIN_BUSINESS_TYPE);
    t->business_key = arg_bytes(c, TXN_BEGIN_BUSINESS_KEY);
    const uint32_t application = command_find_application(c->type);
    t->default_owner = application != 0 && arg_present(c, application) && !arg_present(c, TXN_BEGIN_OWNER);
    t->owner = arg_bytes(c, t->default_owner ? application : TXN_BEGIN_OWNER);
    t->traceparent = arg_bytes(c, TXN_BEGIN_TRACEPARENT);
    t->tracestate = arg_bytes(c, TRACESTATE_AT(options));
    if (t->business_type.size > ASSENT_NAME_BYTES_MAX || t->business_key.size > ASSENT_NAME_BYTES_MAX ||
        t->owner.size > ASSENT_NAME_BYTES_MAX || t->traceparent.size > TXN_TRACE_BYTES_MAX)
        return refuse(a, ASSENT_INVALID, "businessType, businessKey, owner or traceparent is too long");
    t->custom = arg_bytes(c, TXN_BEGIN_CUSTOM_DATA).size > 0;
    t->incarnation = txn_choose_incarnation(a, t->mode);
    return sender_key_parse(a, t);
}

static int name_order(const void *pa, const void *pb)
{
    const struct branch_plan *a = pa, *b = pb;
    size_t n = a->name.size < b->name.size ? a->name.size : b->name.size;
    int order = memcmp(a->name.base, b->name.base, n);
    if (order != 0)
        return order;
    return a->name.size < b->name.size ? -1 : a->name.size > b->name.size;
}

#define NAMES_FEW 8

/* Of a few it is seen at once, without sorting them. */
static bool names_differ(const struct branch_plan *plans, uint32_t n)
{
    if (n > NAMES_FEW)
        return false;
    for (uint32_t i = 1; i < n; i++)
        for (uint32_t k = 0; k < i; k++)
            if (bytes_equal(plans[i].name, plans[k].name))
                return false;
    return true;
}

int txn_names_check(struct apply *a, const struct branch_plan *plans, uint32_t n)
{
    if (names_differ(plans, n))
        return ASSENT_OK;
    struct branch_plan *sorted = calloc(n, sizeof(*sorted));
    int rv = ASSENT_OK;
    assert(sorted != NULL);
    memcpy(sorted, plans, n * sizeof(*sorted));
    qsort(sorted, n, sizeof(*sorted), name_order);
    for (uint32_t i = 1; i < n && rv == ASSENT_OK; i++)
        if (bytes_equal(sorted[i - 1].name, sorted[i].name))
            rv = refuse(a, ASSENT_INVALID, "branches: %.*s is there twice", (int)sorted[i].name.size,
                        (const char *)sorted[i].name.base);
    free(sorted);
    return rv;
}

/* Are calls made in the same way?  Before feature level 2 only the times of the retries were compared. */
static bool calls_same(struct apply *a, struct assent_bytes xid, const struct txn *there, const struct txn *t,
                       uint32_t options)
{
    if (a->level < 2)
        return there->retry.base_ms == t->retry.base_ms && there->retry.cap_ms == t->retry.cap_ms;
    return retry_same(&there->retry, &t->retry) && there->call_timeout_ms == t->call_timeout_ms &&
           there->protocol == t->protocol &&
           branch_headers_same(txn_row_get(a->txn, xid, TXN_ROW_HEADERS),
                               codec_at(a->command->args, options + OPTION_HEADERS));
}

bool txn_head_same(struct apply *a, struct assent_bytes xid, const struct txn *there, const struct txn *t,
                   uint32_t options)
{
    if (there->mode != t->mode || there->timeout_ms != t->timeout_ms ||
        !calls_same(a, xid, there, t, options) || there->custom != t->custom || there->order != t->order ||
        there->execute != t->execute || !bytes_equal(there->parent, t->parent) ||
        !bytes_equal(there->business_type, t->business_type) ||
        !bytes_equal(there->business_key, t->business_key) ||
        !bytes_equal(txn_get_given_owner(there), txn_get_given_owner(t)))
        return false;
    return !t->custom || bytes_equal(txn_custom(a->txn, xid), arg_bytes(a->command, TXN_BEGIN_CUSTOM_DATA));
}

/* A child can outlive its parent's retention, after which another transaction may take the parent's xid. */
static bool has_former_parent(struct apply *a, const struct txn *child)
{
    struct txn parent;
    return a->level >= LEVEL_REUSED_PARENTS && child->parent.size > 0 && txn_ended(child->status) &&
           txn_load(a->txn, child->parent, &parent) && parent.created_us > child->finished_us;
}

bool txn_same(struct apply *a, struct assent_bytes xid, const struct txn *there, const struct txn *t,
              const struct branch_plan *plans, uint32_t n, uint32_t options)
{
    if (has_former_parent(a, there))
        return false;
    bool same = !there->shrunk && there->begun == n && txn_head_same(a, xid, there, t, options);
    for (uint32_t i = 0; same && i < n; i++)
        same = branch_same(a, xid, there, i, &plans[i]);
    if (same || txn_is_original(a, there))
        return true;
    struct digest_maker digest = txn_start_digest(t, arg_bytes(a->command, TXN_BEGIN_CUSTOM_DATA));
    for (uint32_t i = 0; i < n; i++)
        txn_digest_branch(&digest, &plans[i]);
    return txn_match_digest(a->txn, xid, there, &digest, false);
}

void txn_write(struct apply *a, struct assent_bytes xid, struct txn *t, const struct branch_plan *plans,
               uint32_t n, uint32_t options)
{
    store_assume_absent(a->txn, STORE_BRANCHES, xid); /* a transaction's head is removed last */
    for (uint32_t i = 0; i < n; i++)
        branch_add(a, xid, t, &plans[i]);
    t->begun = n;
    if (t->custom)
        txn_row_put(a->txn, xid, TXN_ROW_CUSTOM, arg_bytes(a->command, TXN_BEGIN_CUSTOM_DATA));
    if (t->headers)
        branch_headers_put(a->txn, xid, codec_at(a->command->args, options + OPTION_HEADERS));
    if (t->has_sender_key)
        txn_row_put(a->txn, xid, TXN_ROW_SENDER_KEY, sender_key_get_argument(a));
    if (t->deadline_us != 0)
        timer_set(a->txn, t->deadline_us, TIMER_TXN, xid);
}

struct assent_bytes txn_xid(struct apply *a, char made[TXN_MADE_BYTES])
{
    struct assent_bytes xid = arg_bytes(a->command, TXN_BEGIN_XID), ns = a->command->session.ns;
    if (xid.size > 0)
        return xid;
    int size = snprintf(made, TXN_MADE_BYTES, "%.*s%s", (int)ns.size,
                        ns.size > 0 ? (const char *)ns.base : "", ns.size > 0 ? "\x1f" : "");
    if (a->names.draw != 0)
        snprintf(made + size, TXN_MADE_BYTES - (size_t)size, "%016llx%016llx",
                 (unsigned long long)a->names.draw, (unsigned long long)a->position);
    else
        snprintf(made + size, TXN_MADE_BYTES - (size_t)size, "%08x0000%020llx",
                 (unsigned)(a->cluster_tag & UINT32_MAX), (unsigned long long)a->position);
    return bytes_of(made);
}
