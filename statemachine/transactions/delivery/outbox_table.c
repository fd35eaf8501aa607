/* The registration of outbox tables, and what the leader asks the state about their rows. */
#include "statemachine/outbox.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "statemachine/resources/owner.h"
#include "statemachine/resources/resource.h"
#include "statemachine/shared/development_mark.h"
#include "statemachine/shared/move_state.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/delivery/outbox_table.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/whole.h"

#define KEY_PREFIX  "outbox/"
#define TIME_DIGITS 8

enum { ROW_FORMAT = 1 };

struct assent_bytes outbox_make_prefix(struct store_key *k, struct assent_bytes ns)
{
    key_init(k);
    key_tail(k, bytes_of(KEY_PREFIX));
    key_text(k, ns);
    return key_bytes(k);
}

static struct assent_bytes make_key(struct store_key *k, struct assent_bytes ns, struct assent_bytes resource)
{
    (void)outbox_make_prefix(k, ns);
    key_tail(k, resource);
    return key_bytes(k);
}

static void copy_text(char *out, size_t size, struct assent_bytes text)
{
    (void)snprintf(out, size, "%.*s", (int)text.size, text.size > 0 ? (const char *)text.base : "");
}

static uint64_t hash_numbers(uint64_t a, uint64_t b, uint64_t c)
{
    const uint64_t numbers[] = {htobe64(a), htobe64(b), htobe64(c)};
    return XXH3_64bits(numbers, sizeof numbers);
}

/* A development node takes over the tables of an earlier one, and never those of a cluster, whose tag is
 * shorter. */
static uint64_t load_cluster_tag(struct store_txn *store)
{
    return development_is_marked(store) ? UINT64_MAX : resources_tag(store);
}

static void decode_outbox(struct store_txn *store, struct assent_bytes key, struct assent_bytes row,
                          struct sm_outbox *out)
{
    struct assent_bytes ns;
    (void)row_take(&key, sizeof KEY_PREFIX - 1);
    const bool complete = key_take_text(&key, &ns);
    assert(complete);
    copy_text(out->ns, sizeof out->ns, ns);
    copy_text(out->resource, sizeof out->resource, key);
    const uint8_t format = row_take_u8(&row);
    assert(format == ROW_FORMAT);
    const uint64_t token = row_take_u64(&row);
    copy_text(out->identity, sizeof out->identity, row_take_bytes(&row));
    out->cluster = load_cluster_tag(store);
    out->restored_us = restores_find_latest_wall_us(store);
    const uint64_t owner = hash_numbers(names_load(store).draw, token, (uint64_t)out->restored_us);
    const uint64_t prefix =
        hash_numbers(owner, (uint64_t)retention_us(store), (uint64_t)settings_load_shortened_us(store));
    (void)snprintf(out->owner, sizeof out->owner, "%016" PRIx64, owner);
    (void)snprintf(out->xid_prefix, sizeof out->xid_prefix, "ob%010" PRIx64, prefix >> 24);
}

static bool load_outbox(struct store_txn *store, struct assent_bytes ns, struct assent_bytes resource,
                        struct sm_outbox *out)
{
    struct store_key k;
    struct assent_bytes row;
    if (!store_get(store, STORE_META, make_key(&k, ns, resource), &row))
        return false;
    decode_outbox(store, key_bytes(&k), row, out);
    return true;
}

static bool load_next(struct store_txn *store, struct sm_outbox *outbox)
{
    struct store_key k;
    struct store_cursor cursor;
    struct assent_bytes key, row;
    (void)make_key(&k, bytes_of(outbox->ns), bytes_of(outbox->resource));
    key_u8(&k, 0);
    store_cursor_open_prefix(&cursor, store, STORE_META, bytes_of(KEY_PREFIX));
    const bool found = store_cursor_seek(&cursor, key_bytes(&k), &key, &row);
    if (found)
        decode_outbox(store, key, row, outbox);
    store_cursor_close(&cursor);
    return found;
}

static bool load_next_in(struct store_txn *store, struct assent_bytes resource, struct sm_outbox *outbox)
{
    while (load_next(store, outbox))
        if (bytes_equal(bytes_of(outbox->resource), resource))
            return true;
    return false;
}

void outbox_unregister_tables(struct store_txn *store, struct assent_bytes resource)
{
    struct store_key k;
    for (struct sm_outbox outbox = {.cluster = 0}; load_next_in(store, resource, &outbox);)
        store_del(store, STORE_META, make_key(&k, bytes_of(outbox.ns), resource));
}

int outbox_check_owner(struct apply *a, struct assent_bytes resource, const struct owner *owner)
{
    for (struct sm_outbox outbox = {.cluster = 0}; load_next_in(a->txn, resource, &outbox);)
        if (!owner_admits_namespace(owner, bytes_of(outbox.ns)) &&
            move_serves_namespace(a->txn, bytes_of(outbox.ns)))
            return refuse(a, ASSENT_CONFLICT,
                          "%s%s has an outbox table there; share the resource with it, or remove the table",
                          outbox.ns[0] != 0 ? "namespace " : "the default namespace", outbox.ns);
    return ASSENT_OK;
}

static uint32_t count_outboxes(struct store_txn *store)
{
    uint32_t n = 0;
    for (struct sm_outbox outbox = {.cluster = 0}; load_next(store, &outbox);)
        n++;
    return n;
}

int outbox_register(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    const struct assent_bytes resource = arg_bytes(a->command, OUTBOX_REGISTER_RESOURCE);
    const struct assent_bytes identity = arg_bytes(a->command, OUTBOX_REGISTER_IDENTITY);
    uint8_t buffer[1 + 8 + 4 + BINDING_TEXT_BYTES_MAX];
    struct row_writer w = {buffer, 0, sizeof buffer};
    struct sm_outbox stored;
    struct store_key k;
    const bool exists = load_outbox(a->txn, ns, resource, &stored);
    if (identity.size == 0) {
        if (exists)
            store_del(a->txn, STORE_META, make_key(&k, ns, resource));
        return ASSENT_OK;
    }
    const int rv = owner_check_use(a, resource);
    if (rv != ASSENT_OK)
        return rv;
    if (exists && bytes_equal(bytes_of(stored.identity), identity) &&
        !arg_bool(a->command, OUTBOX_REGISTER_RENEW, false))
        return ASSENT_OK;
    if (!exists && count_outboxes(a->txn) >= SM_OUTBOXES_MAX)
        return refuse(a, ASSENT_LIMIT, "a cluster drains at most %u outbox tables", SM_OUTBOXES_MAX);
    row_put_u8(&w, ROW_FORMAT);
    row_put_u64(&w, a->token);
    row_put_bytes(&w, identity);
    store_put(a->txn, STORE_META, make_key(&k, ns, resource), row_written(&w));
    return ASSENT_OK;
}

/* ---- finding outboxes ---- */

bool sm_outbox_load(struct sm *sm, struct assent_bytes ns, struct assent_bytes resource,
                    struct sm_outbox *out)
{
    return load_outbox(sm_read(sm), ns, resource, out);
}

bool sm_outbox_next(struct sm *sm, struct sm_outbox *outbox)
{
    bool found = load_next(sm_read(sm), outbox);
    while (found && !move_serves_namespace(sm_read(sm), bytes_of(outbox->ns)))
        found = load_next(sm_read(sm), outbox);
    return found;
}

/* Iterate with load_next_of(). */
static void begin_namespace(struct sm_outbox *outbox, struct assent_bytes ns)
{
    *outbox = (struct sm_outbox){.cluster = 0};
    copy_text(outbox->ns, sizeof outbox->ns, ns);
}

static bool load_next_of(struct store_txn *store, struct assent_bytes ns, struct sm_outbox *outbox)
{
    return load_next(store, outbox) && bytes_equal(bytes_of(outbox->ns), ns);
}

bool sm_outbox_next_of(struct sm *sm, struct sm_outbox *outbox)
{
    const struct sm_outbox last = *outbox;
    return load_next_of(sm_read(sm), bytes_of(last.ns), outbox);
}

void outbox_write_resources(struct store_txn *store, struct assent_bytes ns, struct codec_writer *out)
{
    struct sm_outbox outbox;
    uint32_t n = 0;
    for (begin_namespace(&outbox, ns); load_next_of(store, ns, &outbox);)
        n++;
    codec_list(out, n);
    for (begin_namespace(&outbox, ns); load_next_of(store, ns, &outbox);)
        codec_cstr(out, outbox.resource);
}

/* A copy of a database has the same identity, so the location must match too. */
bool sm_outbox_find(struct sm *sm, struct assent_bytes ns, struct assent_bytes resource,
                    const struct sm_binding *found, struct sm_outbox *out)
{
    struct store_txn *store = sm_read(sm);
    if (load_outbox(store, ns, resource, out) && strcmp(out->identity, found->identity) == 0)
        return true;
    for (begin_namespace(out, ns); load_next_of(store, ns, out);) {
        struct sm_binding other;
        binding_load(store, bytes_of(out->resource), &other);
        if (strcmp(out->identity, found->identity) == 0 && strcmp(other.identity, found->identity) == 0 &&
            strcmp(other.location, found->location) == 0)
            return true;
    }
    return false;
}

void sm_outbox_plan(struct sm *sm, const char *identity, struct sm_outbox *outbox)
{
    copy_text(outbox->identity, sizeof outbox->identity, bytes_of(identity));
    outbox->cluster = load_cluster_tag(sm_read(sm));
    outbox->restored_us = restores_find_latest_wall_us(sm_read(sm));
}

/* ---- transactions ---- */

struct assent_bytes outbox_scope_xid(struct store_key *k, struct assent_bytes ns, struct assent_bytes xid)
{
    key_init(k);
    if (xid.size == 0 || xid.size > ASSENT_XID_BYTES_MAX || text_has_control(xid))
        return key_bytes(k);
    if (ns.size > 0) {
        key_tail(k, ns);
        key_u8(k, NAMESPACE_MARK);
    }
    key_tail(k, xid);
    return key_bytes(k);
}

enum sm_outbox_message sm_outbox_check_message(struct sm *sm, const struct sm_outbox *outbox,
                                               struct assent_bytes xid, int64_t time_us)
{
    struct store_key k;
    struct txn t;
    if (!move_serves_namespace(sm_read(sm), bytes_of(outbox->ns))) /* its row must stay */
        return SM_MESSAGE_OPEN;
    if (outbox_scope_xid(&k, bytes_of(outbox->ns), xid).size == 0 ||
        !txn_load(sm_read(sm), key_bytes(&k), &t))
        return SM_MESSAGE_ABSENT;
    if (!txn_ended(t.status))
        return SM_MESSAGE_OPEN;
    return t.finished_us <= time_us ? SM_MESSAGE_ENDED : SM_MESSAGE_ENDED_LATER;
}

static bool is_asynchronous(struct store_txn *store, struct assent_bytes xid, struct assent_bytes branch)
{
    struct branch_plan plan;
    uint32_t ordinal;
    return branch.size > 0 && branch.size <= ASSENT_NAME_BYTES_MAX && !text_has_control(branch) &&
           branch_find(store, xid, branch, &ordinal) && branch_plan_load_wait(store, xid, ordinal, &plan) &&
           plan.acknowledge_ms > 0;
}

enum sm_outbox_parent outbox_check_parent(struct store_txn *store, uint32_t level, struct assent_bytes xid,
                                          struct assent_bytes branch)
{
    struct txn t;
    if (xid.size == 0 || !txn_load(store, xid, &t))
        return SM_PARENT_LOST;
    if (level >= LEVEL_FORWARD_PROCESSES && txn_find_decider(&t) == DECIDER_CALLER_VOTED &&
        bytes_contain(branch, SM_CALL_PREFIX))
        return SM_PARENT_COMMITTED;
    if (txn_get_traits(&t)->delivers || (t.status == TXN_COMMITTED && nest_final(store, &t)) ||
        (txn_get_traits(&t)->runs_steps &&
         (txn_stands(&t) == TXN_RUNNING || level >= LEVEL_ASYNCHRONOUS_SENDS) &&
         is_asynchronous(store, xid, branch)))
        return SM_PARENT_COMMITTED;
    return t.status == TXN_STOPPED       ? SM_PARENT_LOST
           : t.status == TXN_ROLLED_BACK ? SM_PARENT_ROLLED_BACK
                                         : SM_PARENT_OPEN;
}

#define CONFIRM_WAIT_US 10000000
enum { OPEN_DATABASE = 1, OPEN_SERVICE = 2, STUCK_SERVICE = 4 };

/* The kinds of branches that have yet to commit, in this transaction and below it. */
static unsigned find_open_branches(struct store_txn *store, struct assent_bytes xid, int64_t now_us)
{
    struct txn t;
    struct branch_plan plan;
    struct branch_progress progress;
    unsigned found = 0;
    uint32_t n;
    if (!txn_load(store, xid, &t) || t.status == TXN_STOPPED)
        return 0;
    const bool is_open = txn_get_traits(&t)->has_two_phases && txn_stands(&t) == TXN_COMMITTING;
    for (uint32_t i = 0; is_open && i < t.branches && branch_plan_load_head(store, xid, i, &plan); i++) {
        branch_progress_load(store, xid, i, &t, &plan, &progress);
        if (plan.url[SM_OP_CONFIRM].size == 0 || progress.status == BRANCH_CONFIRMED)
            continue;
        if (database_has(&plan) &&
            txn_find_databases(t.mode) == DATABASES_UNDO_LOG) /* its rows are visible already */
            continue;
        if (database_has(&plan) && progress.status != BRANCH_REGISTERED) /* else it follows another branch */
            return OPEN_DATABASE;
        const bool is_stuck = progress.attempts > 0 && now_us - t.decided_us > CONFIRM_WAIT_US;
        found |= is_stuck ? STUCK_SERVICE : OPEN_SERVICE;
    }
    struct store_key *children = nest_list_children(store, xid, &t, &n);
    for (uint32_t i = 0; i < n && (found & OPEN_DATABASE) == 0; i++)
        found |= find_open_branches(store, key_bytes(&children[i]), now_us);
    free(children);
    return found;
}

/* A confirm that is repeated for long may depend on the message, so it ends the wait for services. */
bool outbox_is_tree_committing(struct store_txn *store, struct assent_bytes xid, int64_t now_us,
                               struct sm_outbox_tree *last)
{
    struct txn t;
    if (xid.size == 0 || !txn_load(store, xid, &t))
        return false;
    if (t.outcome == TXN_OUTCOME_IN_DOUBT) /* a restore has lost its decision */
        return txn_find_databases(t.mode) == DATABASES_PREPARED && !txn_ended(t.status);
    const struct store_key top = nest_find_top(store, xid, &t);
    const uint64_t hash = XXH3_64bits(key_bytes(&top).base, top.size);
    if (hash != last->hash) {
        const unsigned found = find_open_branches(store, key_bytes(&top), now_us);
        *last = (struct sm_outbox_tree){hash, (found & OPEN_DATABASE) != 0 || found == OPEN_SERVICE};
    }
    return last->is_committing;
}

enum sm_outbox_parent sm_outbox_check_parent(struct sm *sm, const struct sm_outbox *outbox,
                                             struct assent_bytes xid, struct assent_bytes branch,
                                             struct sm_outbox_tree *last)
{
    struct store_txn *store = sm_read(sm);
    struct store_key k;
    if (xid.base == NULL && branch.size == 0)
        return SM_PARENT_COMMITTED;
    if (!move_serves_namespace(store, bytes_of(outbox->ns))) /* the other cluster may know it */
        return SM_PARENT_OPEN;
    const struct assent_bytes stored =
        outbox_scope_xid(&k, bytes_of(outbox->ns), xid.base != NULL ? xid : branch);
    const enum sm_outbox_parent parent =
        xid.base != NULL ? outbox_check_parent(store, sm_level(sm), stored, branch) : SM_PARENT_COMMITTED;
    return parent == SM_PARENT_COMMITTED && outbox_is_tree_committing(store, stored, sm_time_us(sm), last)
               ? SM_PARENT_OPEN
               : parent;
}

bool sm_outbox_is_parent_replaced(struct sm *sm, const struct sm_outbox *outbox, struct assent_bytes xid,
                                  int64_t age_ms)
{
    struct store_txn *store = sm_read(sm);
    struct store_key k;
    struct apply query;
    struct txn t;
    const int64_t margin_ms = retention_us(store) / 2000; /* an xid is free only after the whole retention */
    const struct assent_bytes stored = outbox_scope_xid(&k, bytes_of(outbox->ns), xid);
    if (age_ms <= margin_ms || stored.size == 0 || !txn_load(store, stored, &t))
        return false;
    sm_begin_query(sm, &query);
    return age_ms - margin_ms > (sm_wall_us(sm) - wall_of(query.wall, t.created_us)) / 1000;
}

bool sm_outbox_find_restored(struct sm *sm, struct assent_bytes xid, struct sm_outbox *out)
{
    struct store_txn *store = sm_read(sm);
    const int64_t restored_us = restores_find_latest_us(store);
    struct assent_bytes ns;
    struct txn t;
    if (restored_us == 0 || !txn_load(store, xid, &t) || txn_has_whole_call(&t) || t.created_us > restored_us)
        return false;
    const struct assent_bytes resource = txn_callback_load(store, xid).row_resource;
    (void)scoped_name(xid, &ns);
    return resource.size > 0 && load_outbox(store, ns, resource, out);
}

bool sm_outbox_next_removed(struct sm *sm, const struct command *command, struct sm_outbox *outbox)
{
    return !arg_bool(command, RESOURCE_REMOVE_FORCE, false) &&
           load_next_in(sm_read(sm), arg_bytes(command, RESOURCE_REMOVE_RESOURCE), outbox);
}

/* ---- the status of a row ---- */

static bool find_queried(struct sm *sm, struct assent_bytes bytes, struct command *query,
                         struct sm_outbox *out)
{
    static_assert((int)QUERY_TXN_XID == (int)QUERY_TXN_STATUS_XID, "both queries have the same fields");
    struct store_txn *store = sm_read(sm);
    const uint32_t type = command_type(bytes);
    struct assent_bytes ns;
    struct txn t;
    char why[128];
    if ((type != QUERY_TXN && type != QUERY_TXN_STATUS) || memmem(bytes.base, bytes.size, "ob", 2) == NULL ||
        command_decode(&sm->query_arena, bytes, true, true, query, why, sizeof why) != ASSENT_OK)
        return false;
    const struct assent_bytes stored = arg_bytes(query, QUERY_TXN_XID), xid = scoped_name(stored, &ns);
    if (xid.size != SM_OUTBOX_XID_BYTES || txn_load(store, stored, &t) || !move_serves_namespace(store, ns))
        return false;
    for (begin_namespace(out, ns); load_next_of(store, ns, out);)
        if (bytes_have_prefix(xid, bytes_of(out->xid_prefix)))
            return true;
    return false;
}

bool sm_outbox_find_queried(struct sm *sm, struct assent_bytes query, struct sm_outbox *out,
                            char xid[SM_OUTBOX_XID_BYTES + 1])
{
    struct command decoded;
    if (!find_queried(sm, query, &decoded, out))
        return false;
    copy_text(xid, SM_OUTBOX_XID_BYTES + 1, scoped_name(arg_bytes(&decoded, QUERY_TXN_XID), NULL));
    return true;
}

/* The time in the xid is by the sender's clock, which may be wrong by half the retention. */
static bool is_recent(struct store_txn *store, struct assent_bytes xid, int64_t wall_us)
{
    char digits[TIME_DIGITS + 1];
    copy_text(digits, sizeof digits, (struct assent_bytes){xid.base + SM_OUTBOX_PREFIX_BYTES, TIME_DIGITS});
    const int64_t sent_us = (int64_t)(strtoull(digits, NULL, 16) & UINT32_MAX) * 1000000;
    return llabs(wall_us - sent_us) < retention_us(store) / 2;
}

struct assent_bytes sm_outbox_describe_row(struct sm *sm, struct assent_bytes query, enum sm_outbox_row row,
                                           const char *error, int64_t wall_us)
{
    struct command decoded;
    struct sm_outbox outbox;
    struct apply a;
    if (!find_queried(sm, query, &decoded, &outbox))
        return bytes_of("");
    const struct assent_bytes xid = arg_bytes(&decoded, QUERY_TXN_XID);
    if (row == SM_ROW_ABSENT && !is_recent(sm_read(sm), scoped_name(xid, NULL), wall_us))
        return bytes_of("");
    sm_begin_query(sm, &a);
    a.command = &decoded;
    struct txn t = {.status = row == SM_ROW_ABSENT   ? TXN_ROLLED_BACK
                              : row == SM_ROW_PARKED ? TXN_SUSPENDED
                                                     : TXN_ACTIVE,
                    .suspended_from = row == SM_ROW_PARKED ? TXN_ACTIVE : (enum txn_status)0,
                    .mode = TXN_MODE_MESSAGE,
                    .order = TXN_FORWARD,
                    .retry = retry_default,
                    .created_us = a.now_us,
                    .error = bytes_of(error),
                    .reason = bytes_of(row == SM_ROW_ABSENT ? "the outbox has no row for it" : error)};
    t.decided_us = t.finished_us = row == SM_ROW_ABSENT ? a.now_us : 0;
    codec_writer_reset(a.out);
    codec_list(a.out, 3);
    codec_uint(a.out, ASSENT_OK);
    if (decoded.type == QUERY_TXN)
        txn_write_shown(&a, xid, &t, 0);
    else
        (void)txn_answer(&a, xid, &t);
    codec_nil(a.out);
    return codec_written(a.out);
}
