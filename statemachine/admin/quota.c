/* Quotas of namespaces: setting, showing and enforcing them (statemachine/quota.h).
 *
 *   META "quota/" ns  -> struct quota; absent: the namespace has none */
#include "statemachine/quota.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/codec/commands/process.h"
#include "statemachine/admin/quota_check.h"
#include "statemachine/clocks/scope.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/session.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/fate.h"
#include "statemachine/transactions/on_demand.h"
#include "statemachine/transactions/resting.h"
#include "statemachine/transactions/txn_index.h"

#define QUOTA_PREFIX "quota/"
/* Started work may add at least this much beyond the quota of stored bytes. */
#define GRACE_BYTES_MIN    (UINT64_C(16) << 20)
#define LIST_LIMIT_DEFAULT 100u
/* Begins a cursor, which would otherwise be empty after the default namespace. */
#define CURSOR_MARK '@'

static_assert(QUOTA_PUT_OPEN_TRANSACTIONS == (int)QUOTA_OPEN_TRANSACTIONS &&
                  QUOTA_PUT_STORED_BYTES == (int)QUOTA_STORED_BYTES &&
                  QUOTA_PUT_REQUESTS_PER_SECOND == (int)QUOTA_REQUESTS_PER_SECOND,
              "a kind is the position of its field");

struct quota {
    uint64_t limit[QUOTA_KIND_NR]; /* 0: none */
    uint64_t bytes_when_set;       /* so that lowering the quota does not stop started work */
};

static const struct assent_bytes default_namespace = {NULL, 0};

const char *quota_kind_name(enum quota_kind kind)
{
    return command_schema(COMMAND_QUOTA_PUT)->fields[kind].name;
}

static struct assent_bytes make_key(struct store_key *k, const char *prefix, struct assent_bytes ns)
{
    key_init(k);
    key_tail(k, bytes_of(prefix));
    key_tail(k, ns);
    return key_bytes(k);
}

static bool load_quota(struct store_txn *store, struct assent_bytes ns, struct quota *q)
{
    struct store_key k;
    struct assent_bytes row;
    *q = (struct quota){0};
    if (!store_get(store, STORE_META, make_key(&k, QUOTA_PREFIX, ns), &row))
        return false;
    for (int i = 0; i < QUOTA_KIND_NR; i++)
        q->limit[i] = row_take_u64(&row);
    q->bytes_when_set = row_take_u64(&row);
    return true;
}

bool quota_has_any(struct store_txn *store)
{
    struct store_cursor cursor;
    struct assent_bytes key;
    store_cursor_open_prefix(&cursor, store, STORE_META, bytes_of(QUOTA_PREFIX));
    const bool found = store_cursor_seek(&cursor, bytes_of(QUOTA_PREFIX), &key, NULL);
    store_cursor_close(&cursor);
    return found;
}

static uint64_t count_open_of_mode(struct store_txn *store, struct assent_bytes ns, enum txn_mode mode)
{
    uint64_t n = 0;
    for (enum txn_status status = 1; status < TXN_STATUS_NR; status++)
        n += txn_ended(status) ? 0 : txn_count(store, ns, mode, status);
    return n;
}

/* A process counts once, however many of its calls have voted. */
static uint64_t count_open_transactions(struct store_txn *store, struct assent_bytes ns)
{
    uint64_t n = 0;
    for (enum txn_mode mode = 1; mode < TXN_MODE_NR; mode++)
        n += count_open_of_mode(store, ns, mode);
    return n - txn_count_resting(store, ns, TXN_MODE_TCC);
}

/* An open saga may wait for the message of an outbox row, so only other messages can keep that out. */
static uint64_t count_competitors(const struct apply *a, struct assent_bytes ns)
{
    const bool is_row = a->command->type == COMMAND_MESSAGE_SUBMIT && arg_present(a->command, MESSAGE_OF_ROW);
    return is_row && a->level >= LEVEL_ROW_QUOTA ? count_open_of_mode(a->txn, ns, TXN_MODE_MESSAGE)
                                                 : count_open_transactions(a->txn, ns);
}

/* ---- what a command adds ---- */

enum demand {
    DEMAND_NONE,       /* decisions, reports, recovery, repetitions, administration */
    DEMAND_GROWTH,     /* more data for a transaction that has begun */
    DEMAND_DATA,       /* new data outside transactions */
    DEMAND_TRANSACTION /* a new transaction */
};

/* The most that a command of this type can demand. */
static enum demand classify_type(uint32_t type)
{
    const struct schema *schema = command_schema(type);
    switch (type) {
    case COMMAND_TXN_BEGIN:
    case COMMAND_SAGA_SUBMIT:
    case COMMAND_MESSAGE_PREPARE:
    case COMMAND_MESSAGE_SUBMIT:
    case COMMAND_WORKFLOW_PREPARE:
    case COMMAND_PROCESS_START:
    case COMMAND_BUSINESS_EXECUTE:
        return DEMAND_TRANSACTION;
    case COMMAND_TXN_BRANCH:
    case COMMAND_TXN_STEP:
    case COMMAND_WORKFLOW_STEP:
    case COMMAND_PROCESS_SIGNAL:
    case COMMAND_FREEZE:
        return DEMAND_GROWTH;
    default:
        return schema != NULL && !schema->internal && schema->effect == EFFECT_BEGINS &&
                       (schema->needs.reach == REACH_NAMESPACE || schema->needs.role == ROLE_CLIENT)
                   ? DEMAND_DATA
                   : DEMAND_NONE;
    }
}

/* The transaction whose steps a start takes over stays open until then, like a parent. */
static bool has_parent(const struct command *c)
{
    if (c->type == COMMAND_PROCESS_START)
        return arg_present(c, PROCESS_START_TAKES);
    const uint32_t field = c->type == COMMAND_TXN_BEGIN     ? TXN_BEGIN_OPTIONS + OPTION_PARENT
                           : c->type == COMMAND_SAGA_SUBMIT ? SAGA_SUBMIT_OPTIONS + OPTION_PARENT
                                                            : BUSINESS_EXECUTE_PARENT;
    return (c->type == COMMAND_TXN_BEGIN || c->type == COMMAND_SAGA_SUBMIT ||
            c->type == COMMAND_BUSINESS_EXECUTE) &&
           arg_bytes(c, field).size > 0;
}

static enum demand classify_command(const struct apply *a)
{
    const struct command *c = a->command;
    const enum demand demand = classify_type(c->type);
    /* Clients open sessions to finish their work, but each key stays for a day.  Seata's logins have no
     * namespace, and need theirs. */
    if (c->type == COMMAND_SESSION_OPEN && c->session.kind == SESSION_KEY && c->session.ns.size > 0)
        return DEMAND_GROWTH;
    if (on_demand_find_xid(a).size > 0)
        return DEMAND_TRANSACTION;
    if (demand != DEMAND_TRANSACTION)
        return demand;
    const struct assent_bytes xid =
        arg_bytes(c, c->type == COMMAND_BUSINESS_EXECUTE ? BUSINESS_EXECUTE_XID : TXN_BEGIN_XID);
    if ((xid.size > 0 && txn_row_get(a->txn, xid, TXN_ROW_HEAD).size > 0) ||
        (c->type == COMMAND_MESSAGE_SUBMIT && !arg_present(c, MESSAGE_STEPS)))
        return DEMAND_NONE;
    /* libassent-tx records the decision on its prepared branches as a workflow. */
    return has_parent(c) || (c->type == COMMAND_WORKFLOW_PREPARE && fate_is_tx_decision(a))
               ? DEMAND_GROWTH
               : DEMAND_TRANSACTION;
}

bool quota_begins_transaction(const struct apply *a)
{
    return classify_command(a) == DEMAND_TRANSACTION;
}

static bool repeats_branch(const struct apply *a)
{
    uint32_t ordinal;
    return a->command->type == COMMAND_TXN_BRANCH &&
           branch_find(a->txn, arg_bytes(a->command, TXN_BRANCH_XID),
                       arg_bytes(a->command, TXN_BRANCH_BRANCH), &ordinal);
}

/* The namespace that is charged for what the command creates. */
static struct assent_bytes find_owner(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    if (ns.size == 0 || command_schema(a->command->type)->needs.reach == REACH_CLUSTER ||
        scope_uses_shared(a))
        return default_namespace;
    return ns;
}

/* ---- enforcing ---- */

static int refuse_for_quota(struct apply *a, struct assent_bytes ns, enum quota_kind kind, uint64_t used,
                            uint64_t limit)
{
    static const char *const advice[QUOTA_KIND_NR] = {"retry when some have ended",
                                                      "data expires with its retention", "retry in a second"};
    a->sm->quota_refusals[kind]++;
    return refuse(a, ASSENT_QUOTA_EXCEEDED,
                  "%s%.*s has reached its quota %s (%" PRIu64 " of %" PRIu64 "): %s",
                  ns.size > 0 ? "namespace " : "the default namespace", (int)ns.size,
                  ns.size > 0 ? (const char *)ns.base : "", quota_kind_name(kind), used, limit, advice[kind]);
}

static int check_namespace(struct apply *a, struct assent_bytes ns, enum demand demand)
{
    struct quota q;
    if (demand == DEMAND_NONE || !load_quota(a->txn, ns, &q))
        return ASSENT_OK;
    const struct usage u = usage_get(a->txn, ns, a->now_us);
    uint64_t used[QUOTA_KIND_NR] = {[QUOTA_STORED_BYTES] = u.held[USAGE_BYTES]};
    if (demand == DEMAND_GROWTH) {
        const uint64_t limit = q.limit[QUOTA_STORED_BYTES];
        const uint64_t ceiling = MAX(limit, q.bytes_when_set) + MAX(limit, GRACE_BYTES_MIN);
        /* A quota that was set while old rows were being counted has no reliable starting point. */
        if (q.bytes_when_set == INT64_MAX || used[QUOTA_STORED_BYTES] < ceiling || repeats_branch(a))
            return ASSENT_OK;
    } else {
        used[QUOTA_REQUESTS_PER_SECOND] = u.requests;
    }
    if (demand == DEMAND_TRANSACTION && q.limit[QUOTA_OPEN_TRANSACTIONS] > 0)
        used[QUOTA_OPEN_TRANSACTIONS] = count_competitors(a, ns);
    for (enum quota_kind kind = 0; kind < QUOTA_KIND_NR; kind++)
        if (q.limit[kind] > 0 && used[kind] >= q.limit[kind])
            return refuse_for_quota(a, ns, kind, used[kind], q.limit[kind]);
    return ASSENT_OK;
}

/* A shared clock is charged to the default namespace, and the stored response to that of the request. */
static int check_command(struct apply *a, enum demand demand)
{
    const struct assent_bytes ns = a->command->session.ns, owner = find_owner(a);
    const int rv = check_namespace(a, ns, demand);
    return rv == ASSENT_OK && owner.size != ns.size ? check_namespace(a, owner, demand) : rv;
}

int quota_run_command(struct apply *a, apply_fn function)
{
    const struct assent_bytes ns = a->command->session.ns, owner = find_owner(a);
    const enum demand demand = a->level >= LEVEL_USAGE ? classify_command(a) : DEMAND_NONE;
    int rv = a->sm->has_quotas ? check_command(a, demand) : ASSENT_OK;
    if (rv == ASSENT_OK)
        rv = function(a);
    if (rv != ASSENT_OK || demand < DEMAND_DATA)
        return rv;
    usage_count_request(ns);
    if (owner.size != ns.size)
        usage_count_request(owner);
    return rv;
}

bool quota_is_storage_full(const struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct quota q;
    return load_quota(a->txn, ns, &q) && q.limit[QUOTA_STORED_BYTES] > 0 &&
           usage_get(a->txn, ns, a->now_us).held[USAGE_BYTES] >= q.limit[QUOTA_STORED_BYTES];
}

/* ---- before a command is proposed ---- */

static bool begin_check(struct sm *sm, struct assent_bytes bytes, struct apply *a, struct command *command)
{
    char why[128];
    sm_begin_query(sm, a);
    a->command = command;
    return command_decode_committed(&sm->query_arena, bytes, command, why, sizeof why) == ASSENT_OK;
}

int sm_check_quota(struct sm *sm, struct assent_bytes bytes, int64_t now_us, char *why, size_t why_size)
{
    struct assent_bytes ns;
    struct command command;
    struct quota q;
    struct apply a;
    if (!sm->has_quotas || classify_type(command_type(bytes)) < DEMAND_DATA)
        return ASSENT_OK;
    const bool may_be_shared = command_needs(bytes, false, &ns).reach == REACH_CLUSTER ||
                               command_find_confined(command_type(bytes)) != 0;
    if (ns.size > NAMESPACE_BYTES_MAX ||
        (!load_quota(sm_read(sm), ns, &q) &&
         !(may_be_shared && ns.size > 0 && load_quota(sm_read(sm), default_namespace, &q))) ||
        !begin_check(sm, bytes, &a, &command) || session_has_reply(a.txn, &command.session))
        return ASSENT_OK;
    a.now_us = MAX(a.now_us, now_us);
    const int rv = check_command(&a, classify_command(&a));
    if (rv != ASSENT_OK)
        snprintf(why, why_size, "%s", a.detail);
    return rv;
}

bool sm_may_begin_transaction(struct assent_bytes bytes)
{
    const uint32_t type = command_type(bytes);
    return classify_type(type) == DEMAND_TRANSACTION || type == COMMAND_TXN_STEP;
}

bool sm_begins_transaction(struct sm *sm, struct assent_bytes bytes)
{
    struct command command;
    struct apply a;
    return begin_check(sm, bytes, &a, &command) && !session_has_reply(a.txn, &command.session) &&
           quota_begins_transaction(&a);
}

uint64_t sm_measure_share(struct sm *sm, struct assent_bytes bytes)
{
    struct assent_bytes ns;
    if (command_needs(bytes, false, &ns).reach != REACH_NAMESPACE)
        ns = default_namespace;
    if (ns.size > NAMESPACE_BYTES_MAX || sm->usage.total_bytes == 0 || !usage_is_complete(sm_read(sm)))
        return SM_SHARE_ALL;
    return usage_get(sm_read(sm), ns, 0).held[USAGE_BYTES] * SM_SHARE_ALL / sm->usage.total_bytes;
}

uint64_t sm_count_quota_refusals(const struct sm *sm, enum quota_kind kind)
{
    return sm->quota_refusals[kind];
}

void sm_set_query_time(struct sm *sm, int64_t now_us)
{
    sm->query_us = now_us;
}

/* ---- setting and showing ---- */

static void write_figures(struct codec_writer *out, const char *name, const uint64_t figures[QUOTA_KIND_NR])
{
    codec_cstr(out, name);
    codec_map(out, QUOTA_KIND_NR);
    for (enum quota_kind kind = 0; kind < QUOTA_KIND_NR; kind++)
        codec_pair_uint(out, quota_kind_name(kind), figures[kind]);
}

static void write_quota(const struct apply *a, struct codec_writer *out, struct assent_bytes ns,
                        int64_t now_us)
{
    struct quota q;
    (void)load_quota(a->txn, ns, &q);
    const struct usage u = usage_get(a->txn, ns, now_us);
    const uint64_t used[QUOTA_KIND_NR] = {count_open_transactions(a->txn, ns), u.held[USAGE_BYTES],
                                          MAX(u.requests, u.requests_before)};
    codec_map(out, 4);
    codec_pair_text(out, "namespace", ns);
    write_figures(out, "limits", q.limit);
    write_figures(out, "usage", used);
    codec_pair_bool(out, "complete", usage_is_complete(a->txn));
}

/* Changes the quotas that are given; 0 removes one. */
int quota_put(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct store_key k;
    struct quota q;
    uint8_t buffer[sizeof q];
    struct row_writer w = {buffer, 0, sizeof buffer};
    char subject[160];
    bool given = false, any = false;
    (void)load_quota(a->txn, ns, &q);
    for (uint32_t kind = 0; kind < QUOTA_KIND_NR; kind++) {
        given = given || arg_present(a->command, kind);
        q.limit[kind] = arg_uint(a->command, kind, q.limit[kind]);
        any = any || q.limit[kind] > 0;
        row_put_u64(&w, q.limit[kind]);
    }
    if (!given)
        return refuse(a, ASSENT_INVALID,
                      "openTransactions, storedBytes, requestsPerSecond: give at least one");
    if (arg_present(a->command, QUOTA_PUT_STORED_BYTES))
        q.bytes_when_set = usage_is_complete(a->txn) ? usage_get(a->txn, ns, 0).held[USAGE_BYTES] : INT64_MAX;
    row_put_u64(&w, q.bytes_when_set);
    a->sm->has_quotas |= any;
    if (any)
        store_put(a->txn, STORE_META, make_key(&k, QUOTA_PREFIX, ns), row_written(&w));
    else
        store_del(a->txn, STORE_META, make_key(&k, QUOTA_PREFIX, ns));
    snprintf(subject, sizeof subject,
             "openTransactions %" PRIu64 ", storedBytes %" PRIu64 ", requestsPerSecond %" PRIu64, q.limit[0],
             q.limit[1], q.limit[2]);
    audit_act(a, "quota_put", (struct assent_bytes){NULL, 0}, bytes_of(subject), QUOTA_PUT_BY);
    write_quota(a, a->out, ns, a->now_us);
    return ASSENT_OK;
}

int quota_remove(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns, none = {NULL, 0};
    struct store_key k;
    if (!store_del(a->txn, STORE_META, make_key(&k, QUOTA_PREFIX, ns)))
        return refuse(a, ASSENT_NOT_FOUND, "the namespace has no quota");
    audit_act(a, "quota_remove", none, none, QUOTA_REMOVE_BY);
    write_quota(a, a->out, ns, a->now_us);
    return ASSENT_OK;
}

int query_quota(struct apply *a)
{
    write_quota(a, a->out, a->command->session.ns, MAX(a->now_us, a->sm->query_us));
    return ASSENT_OK;
}

/* The first namespace with a quota at or after `from`, or with usage unless `limited`.  False: none. */
static bool find_next_namespace(struct store_txn *store, struct assent_bytes from, bool limited,
                                struct store_key *ns)
{
    static const char *const prefixes[] = {QUOTA_PREFIX, USAGE_PREFIX};
    struct store_cursor cursor;
    bool found = false;
    store_cursor_open(&cursor, store, STORE_META);
    for (size_t i = 0; i < (limited ? 1u : 2u); i++) {
        const size_t size = strlen(prefixes[i]);
        struct store_key k;
        struct assent_bytes key;
        if (!store_cursor_seek(&cursor, make_key(&k, prefixes[i], from), &key, NULL) || key.size < size ||
            memcmp(key.base, prefixes[i], size) != 0)
            continue;
        (void)row_take(&key, size);
        const int order = found ? memcmp(key.base, ns->bytes, MIN(key.size, ns->size)) : -1;
        if (order < 0 || (order == 0 && key.size < ns->size))
            (void)make_key(ns, "", key);
        found = true;
    }
    store_cursor_close(&cursor);
    return found;
}

int query_quotas(struct apply *a)
{
    const struct assent_bytes after = arg_bytes(a->command, QUERY_QUOTAS_AFTER);
    const uint64_t limit = arg_uint(a->command, QUERY_QUOTAS_LIMIT, LIST_LIMIT_DEFAULT);
    const bool limited = arg_bool(a->command, QUERY_QUOTAS_LIMITED, false);
    struct store_key from = {.size = 0}, ns = {.size = 0}, cursor = {.size = 0};
    struct codec_writer page;
    uint32_t n = 0;
    if (limit == 0 || limit > ASSENT_PAGE_ROWS_MAX)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    if (after.size > 0 && (after.base[0] != CURSOR_MARK || after.size > 1 + NAMESPACE_BYTES_MAX))
        return refuse(a, ASSENT_INVALID, "after: the `next` of the previous page");
    if (after.size > 0) {
        key_tail(&from, (struct assent_bytes){after.base + 1, after.size - 1});
        key_u8(&from, 0);
    }
    codec_writer_init(&page);
    bool more = find_next_namespace(a->txn, key_bytes(&from), limited, &ns);
    for (; more && n < limit; n++) {
        write_quota(a, &page, key_bytes(&ns), MAX(a->now_us, a->sm->query_us));
        key_init(&cursor);
        key_u8(&cursor, CURSOR_MARK);
        key_tail(&cursor, key_bytes(&ns));
        from = ns;
        key_u8(&from, 0);
        more = find_next_namespace(a->txn, key_bytes(&from), limited, &ns);
    }
    const struct assent_bytes next = key_bytes(&cursor);
    codec_map(a->out, 2);
    codec_pair_page(a->out, "quotas", n, &page, more ? &next : NULL);
    return ASSENT_OK;
}
