/* The steps of a move in both clusters, as drawn in shared/move_state.h.  Each one can be repeated. */
#include "statemachine/move/steps.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/cluster_identity.h"
#include "common/codec/commands/clocks.h"
#include "common/codec/values.h"
#include "statemachine/clocks/advance.h"
#include "statemachine/clocks/scope.h"
#include "statemachine/freeze/freeze.h"
#include "statemachine/move/restored.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/delivery/outbox_table.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/resting.h"
#include "statemachine/transactions/txn_index.h"

#define MARGIN_PREFIX    "move_margin/"
#define CLOSE_MS_DEFAULT 60000u
/* Rows that one `clean` removes. */
#define CLEANED_ROWS 1000u

static const char *const status_names[] = {"SERVED", "LEAVING", "CLOSED", "SEALED", "MOVED", "ARRIVING"};

static struct assent_bytes get_namespace(const struct apply *a)
{
    return a->command->session.ns;
}

/* `statuses` has a bit for each. */
static uint64_t count_transactions(const struct apply *a, uint32_t statuses)
{
    uint64_t n = 0;
    for (enum txn_mode mode = 1; mode < TXN_MODE_NR; mode++)
        for (enum txn_status status = 1; status < TXN_STATUS_NR; status++)
            n += (statuses & 1u << status) != 0 ? txn_count(a->txn, get_namespace(a), mode, status) : 0;
    return n;
}

/* The unfinished ones that cannot move. */
static uint64_t count_unfinished(const struct apply *a)
{
    return count_transactions(a, txn_unfinished()) - txn_count_all_resting(a->txn, get_namespace(a));
}

bool move_remove_rows(struct store_txn *store, enum store_table table, struct assent_bytes prefix,
                      uint32_t *budget)
{
    struct store_cursor cursor;
    struct assent_bytes key;
    store_cursor_open_prefix(&cursor, store, table, prefix);
    bool found = store_cursor_seek(&cursor, prefix, &key, NULL);
    for (; found && *budget > 0; found = store_cursor_next(&cursor, &key, NULL), --*budget) {
        struct store_key copy;
        key_init(&copy);
        key_tail(&copy, key);
        (void)(table == STORE_META ? store_del : usage_del)(store, table, key_bytes(&copy));
    }
    store_cursor_close(&cursor);
    return !found;
}

static bool has_rows(const struct apply *a, enum store_table table)
{
    struct store_key prefix;
    uint32_t none = 0;
    key_init(&prefix);
    key_text(&prefix, get_namespace(a));
    return !move_remove_rows(a->txn, table, key_bytes(&prefix), &none);
}

/* ---- the namespace's own sequences, clocks and objects ---- */

/* An import only raises Lamport clocks, so those need no removal and are in nobody's way. */
static bool remove_own_clocks(const struct apply *a, uint32_t *budget)
{
    static const enum store_table tables[] = {STORE_SEQUENCES, STORE_VERSIONS, STORE_VERSION_HISTORY,
                                              STORE_VECTORS, STORE_VECTOR_EPOCHS};
    struct store_key prefix;
    (void)scope_make_name(&prefix, get_namespace(a), bytes_of(""));
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
        if (!move_remove_rows(a->txn, tables[i], key_bytes(&prefix), budget))
            return false;
    return true;
}

/* Would an arriving namespace overwrite anything?  The clocks of one that has left are only copies. */
static bool is_configured(const struct apply *a, const struct move *m)
{
    uint32_t none = 0;
    return has_rows(a, STORE_BUSINESS) || has_rows(a, STORE_TOPICS) ||
           (move_is_served(m) && !remove_own_clocks(a, &none));
}

uint64_t move_load_margin(struct store_txn *store, struct assent_bytes ns)
{
    struct store_key k;
    struct assent_bytes row;
    return store_get(store, STORE_META, move_make_meta_key(&k, MARGIN_PREFIX, ns), &row) ? row_take_u64(&row)
                                                                                         : 0;
}

static void save_margin(struct apply *a, uint64_t margin)
{
    struct store_key k, row = {.size = 0};
    if (a->level < LEVEL_NAMESPACE_CLOCKS)
        return;
    (void)move_make_meta_key(&k, MARGIN_PREFIX, get_namespace(a));
    key_u64(&row, MIN(margin, CLOCKS_MARGIN_MAX));
    if (margin > 0)
        store_put(a->txn, STORE_META, key_bytes(&k), key_bytes(&row));
    else
        (void)store_del(a->txn, STORE_META, key_bytes(&k));
}

/* ---- the shared sequences that move with a namespace ---- */

static uint64_t load_sequence(struct store_txn *store, struct assent_bytes name)
{
    struct assent_bytes row;
    return store_get(store, STORE_SEQUENCES, name, &row) ? row_take_u64(&row)
                                                         : advance_lift_counter(store, 0);
}

/* Replace `name` by the namespace's next sequence; an empty name precedes all.  `id` is that of the move that
 * attached it. */
static bool find_next_sequence(const struct apply *a, struct store_key *name, uint64_t *id)
{
    const struct assent_bytes prefix = bytes_of(MOVE_SEQUENCE_PREFIX);
    struct store_cursor cursor;
    struct store_key from;
    struct assent_bytes key, row;
    (void)move_make_meta_key(&from, MOVE_SEQUENCE_PREFIX, key_bytes(name));
    key_u8(&from, 0);
    store_cursor_open_prefix(&cursor, a->txn, STORE_META, prefix);
    bool found = store_cursor_seek(&cursor, key_bytes(&from), &key, &row);
    for (; found; found = store_cursor_next(&cursor, &key, &row)) {
        *id = row_take_u64(&row);
        if (bytes_equal(row, get_namespace(a)))
            break;
    }
    if (found) {
        (void)row_take(&key, prefix.size);
        key_init(name);
        key_tail(name, key);
    }
    store_cursor_close(&cursor);
    return found;
}

/* A step may name it, but it moves in the pages. */
static bool is_own_sequence(const struct apply *a, struct assent_bytes name)
{
    return scope_has_own(a->txn, STORE_SEQUENCES, get_namespace(a), name);
}

static int check_sequences(struct apply *a)
{
    const struct codec_node *sequences = codec_at(a->command->args, MOVE_STEP_SEQUENCES);
    struct store_key name = {.size = 0}, owner;
    uint32_t n = 0;
    for (uint64_t id; find_next_sequence(a, &name, &id);)
        n++;
    for (uint32_t i = 0; i < codec_size(sequences); i++) {
        const struct assent_bytes given = codec_as_bytes(codec_key_at(sequences, i));
        if (is_own_sequence(a, given))
            continue;
        if (!move_find_sequence_owner(a->txn, given, &owner))
            n++;
        else if (!bytes_equal(key_bytes(&owner), get_namespace(a)))
            return refuse(a, ASSENT_CONFLICT, "sequence %.*s moves with another namespace", (int)given.size,
                          (const char *)given.base);
    }
    return n <= MOVE_SEQUENCES_MAX
               ? ASSENT_OK
               : refuse(a, ASSENT_LIMIT, "at most %u sequences move with a namespace", MOVE_SEQUENCES_MAX);
}

static void attach_sequences(struct apply *a, uint64_t id)
{
    const struct codec_node *sequences = codec_at(a->command->args, MOVE_STEP_SEQUENCES);
    struct store_key k, row;
    for (uint32_t i = 0; i < codec_size(sequences); i++) {
        const struct assent_bytes name = codec_as_bytes(codec_key_at(sequences, i));
        if (is_own_sequence(a, name) || move_find_sequence_owner(a->txn, name, &k))
            continue;
        key_init(&row);
        key_u64(&row, id);
        key_tail(&row, get_namespace(a));
        store_put(a->txn, STORE_META, move_make_meta_key(&k, MOVE_SEQUENCE_PREFIX, name), key_bytes(&row));
    }
}

static void detach_sequences(struct apply *a, uint64_t move_id)
{
    struct store_key name = {.size = 0}, k;
    for (uint64_t id; find_next_sequence(a, &name, &id);)
        if (id == move_id)
            store_del(a->txn, STORE_META, move_make_meta_key(&k, MOVE_SEQUENCE_PREFIX, key_bytes(&name)));
}

static void continue_sequences(struct apply *a)
{
    const struct codec_node *sequences = codec_at(a->command->args, MOVE_STEP_SEQUENCES);
    for (uint32_t i = 0; i < codec_size(sequences); i++) {
        const struct assent_bytes name = codec_as_bytes(codec_key_at(sequences, i));
        const uint64_t last = codec_as_uint(codec_value_at(sequences, i));
        struct store_key k, row = {.size = 0};
        key_u64(&row, last);
        const struct assent_bytes key =
            is_own_sequence(a, name) ? scope_make_name(&k, get_namespace(a), name) : name;
        struct assent_bytes stored;
        if (last > (store_get(a->txn, STORE_SEQUENCES, key, &stored) ? row_take_u64(&stored) : 0))
            usage_put(a->txn, STORE_SEQUENCES, key, key_bytes(&row));
        store_del(a->txn, STORE_AUDIT, move_make_elsewhere_key(&k, get_namespace(a), STORE_SEQUENCES, name));
    }
}

/* The lost target may have issued numbers ever since the move began. */
static void skip_lost_numbers(struct apply *a, const struct move *m)
{
    const int64_t lost_us = wall_of(a->wall, a->now_us) - wall_of(a->wall, m->began_us);
    const uint64_t margin = advance_choose_margin(a, (uint64_t)MAX(lost_us, 0));
    struct store_key name = {.size = 0};
    save_margin(a, move_load_margin(a->txn, get_namespace(a)) + margin);
    for (uint64_t id; find_next_sequence(a, &name, &id);) {
        struct store_key row = {.size = 0};
        key_u64(&row, MIN(load_sequence(a->txn, key_bytes(&name)) + margin, COUNTER_MAX));
        usage_put(a->txn, STORE_SEQUENCES, key_bytes(&name), key_bytes(&row));
    }
}

/* ---- responses ---- */

static void write_identity(struct codec_writer *out, const char *key, uint64_t identity)
{
    char text[CLUSTER_DIGITS + 1] = "";
    if (identity != 0)
        (void)snprintf(text, sizeof text, "%016" PRIx64, identity);
    if (key != NULL)
        codec_cstr(out, key);
    codec_cstr(out, text);
}

enum { STATUS_PAIRS = 6, DETAIL_PAIRS = 15, RESTORE_PAIRS = 2 };

static void write_status(struct apply *a, const struct move *m, uint32_t more_pairs)
{
    codec_map(a->out, STATUS_PAIRS + more_pairs);
    codec_pair_text(a->out, "namespace", get_namespace(a));
    codec_pair_cstr(a->out, "status", status_names[m->status]);
    write_identity(a->out, "cluster", m->peer);
    codec_pair_cstr(a->out, "endpoints", m->endpoints);
    codec_pair_cstr(a->out, "nativeEndpoints", m->native_endpoints);
    codec_pair_bool(a->out, "follow", m->follow && move_is_announced(m));
}

static void write_sequences(struct apply *a)
{
    struct store_key name = {.size = 0};
    struct codec_writer pairs;
    uint32_t n = 0;
    codec_writer_init(&pairs);
    for (uint64_t id; find_next_sequence(a, &name, &id); n++) {
        codec_text(&pairs, key_bytes(&name));
        codec_uint(&pairs, load_sequence(a->txn, key_bytes(&name)));
    }
    codec_cstr(a->out, "sequences");
    codec_map(a->out, n);
    codec_raw(a->out, codec_written(&pairs));
    codec_writer_close(&pairs);
}

int move_respond(struct apply *a, const struct move *m)
{
    struct assent_bytes cursor = {NULL, 0};
    struct store_key k;
    write_status(a, m, DETAIL_PAIRS + (a->level >= LEVEL_FORGOTTEN ? RESTORE_PAIRS : 0));
    if (a->level >= LEVEL_FORGOTTEN) {
        codec_pair_bool(a->out, "held", move_is_held(a->txn, get_namespace(a)));
        wall_pair(a->wall, a->out, "acceptedSinceUs", move_load_work_us(a));
    }
    write_identity(a->out, "ownCluster", names_load_identity(a->txn));
    codec_pair_uint(a->out, "id", m->id);
    codec_pair_uint(a->out, "origin", m->origin);
    codec_pair_uint(a->out, "arrivalId", m->arrival_id);
    codec_cstr(a->out, "formerClusters");
    codec_list(a->out, m->former_count);
    for (uint32_t i = 0; i < m->former_count; i++)
        write_identity(a->out, NULL, m->former[i].identity);
    codec_pair_uint(a->out, "transactions", count_transactions(a, UINT32_MAX));
    codec_pair_uint(a->out, "unfinished", count_unfinished(a));
    codec_pair_uint(a->out, "flagged", txn_count_flagged(a->txn, get_namespace(a)));
    codec_pair_bool(a->out, "configured", is_configured(a, m));
    write_sequences(a);
    codec_cstr(a->out, "outboxes");
    outbox_write_resources(a->txn, get_namespace(a), a->out);
    (void)store_get(a->txn, STORE_META, move_make_meta_key(&k, MOVE_CURSOR_PREFIX, get_namespace(a)),
                    &cursor);
    codec_pair_text(a->out, "cursor", cursor);
    codec_pair_bool(a->out, "complete", m->complete);
    codec_pair_bool(a->out, "hasLeftovers", m->has_leftovers);
    wall_pair(a->wall, a->out, "nowUs", a->now_us);
    return ASSENT_OK;
}

/* The details concern what all namespaces share. */
int query_move(struct apply *a)
{
    struct move m;
    a->now_us = MAX(a->now_us, a->sm->query_us);
    (void)move_load(a->txn, get_namespace(a), a->now_us, &m);
    if (a->reader >= ROLE_VIEWER)
        return move_respond(a, &m);
    write_status(a, &m, 0);
    return ASSENT_OK;
}

int move_refuse_request(struct apply *a, const struct move *m)
{
    return refuse(a, ASSENT_CONFLICT, "the namespace is %s here, and its last move has the id %" PRIu64,
                  status_names[m->status], m->id);
}

/* ---- what the steps share ---- */

static int parse_peer(struct apply *a, uint64_t *peer)
{
    const struct assent_bytes given = arg_bytes(a->command, MOVE_STEP_CLUSTER);
    char text[CLUSTER_DIGITS + 1] = "";
    if (given.size == CLUSTER_DIGITS)
        memcpy(text, given.base, given.size);
    if (!cluster_is_valid_identity(text) || !arg_present(a->command, MOVE_STEP_ENDPOINTS))
        return refuse(a, ASSENT_INVALID,
                      "cluster, endpoints: the identity and addresses of the other cluster");
    *peer = strtoull(text, NULL, 16);
    if (*peer == names_load_identity(a->txn))
        return refuse(a, ASSENT_INVALID, "cluster: that is this cluster, or a restored copy of it");
    return ASSENT_OK;
}

static void copy_endpoints(const struct apply *a, uint32_t field, char out[MOVE_ENDPOINTS_BYTES_MAX + 1])
{
    const struct assent_bytes text = arg_bytes(a->command, field);
    (void)snprintf(out, MOVE_ENDPOINTS_BYTES_MAX + 1, "%.*s", (int)text.size,
                   text.size > 0 ? (const char *)text.base : "");
}

static void set_peer(const struct apply *a, struct move *m, uint64_t peer)
{
    m->peer = peer;
    m->follow = arg_bool(a->command, MOVE_STEP_FOLLOW, m->follow);
    copy_endpoints(a, MOVE_STEP_ENDPOINTS, m->endpoints);
    copy_endpoints(a, MOVE_STEP_NATIVE_ENDPOINTS, m->native_endpoints);
}

static void clear_peer(struct move *m)
{
    m->peer = 0;
    m->follow = false;
    m->endpoints[0] = m->native_endpoints[0] = 0;
}

static uint64_t get_id(const struct apply *a)
{
    return arg_uint(a->command, MOVE_STEP_ID, 0);
}

/* ---- the source ---- */

static int begin_leaving(struct apply *a, struct move *m)
{
    uint64_t peer = 0;
    int rv = parse_peer(a, &peer);
    if (rv == ASSENT_OK)
        rv = check_sequences(a);
    if (rv != ASSENT_OK)
        return rv;
    if (m->status != MOVE_SERVED && (m->status == MOVE_ARRIVING || m->peer != peer))
        return move_refuse_request(a, m);
    if (m->status == MOVE_SERVED && names_lost(a->txn)) /* the target would roll back what was lost here */
        return refuse(a, ASSENT_CONFLICT, "this cluster was restored: set presumeAbort before a move");
    if (m->status == MOVE_SERVED) {
        m->status = MOVE_LEAVING;
        m->id = MAX(a->token, m->id + 1);
        m->origin = m->origin != 0 ? m->origin : m->id;
        m->began_us = a->now_us;
        m->complete = false;
    }
    set_peer(a, m, peer);
    attach_sequences(a, m->id);
    return ASSENT_OK;
}

static int close_namespace(struct apply *a, struct move *m)
{
    m->status = MOVE_CLOSED;
    m->deadline_us = a->now_us + 1000 * (int64_t)arg_uint(a->command, MOVE_STEP_CLOSE_MS, CLOSE_MS_DEFAULT);
    return ASSENT_OK;
}

static int reopen_namespace(struct apply *a, struct move *m)
{
    (void)a;
    m->status = MOVE_LEAVING;
    return ASSENT_OK;
}

/* A new move of the copies that have not expired. */
static int seal_again(struct apply *a, struct move *m)
{
    if (a->level < LEVEL_FORGOTTEN || !m->complete || !arg_bool(a->command, MOVE_STEP_FORCE, false))
        return move_refuse_request(a, m);
    skip_lost_numbers(a, m);
    m->status = MOVE_SEALED;
    m->id = MAX(a->token, m->id + 1);
    m->token = MAX(m->token, m->id);
    m->began_us = a->now_us;
    m->complete = false;
    return ASSENT_OK;
}

/* It stays CLOSED while something is unfinished, or flagged: only the source has the evidence for that. */
static int seal_namespace(struct apply *a, struct move *m)
{
    if (m->status == MOVE_MOVED)
        return seal_again(a, m);
    if (m->status == MOVE_CLOSED && count_unfinished(a) + txn_count_flagged(a->txn, get_namespace(a)) == 0) {
        m->status = MOVE_SEALED;
        m->token = MAX(a->token, freeze_load_last_token(a->txn));
    }
    return ASSENT_OK;
}

/* `force` points a former cluster at the present one, after later moves or the restore of an older backup. */
static int retire_namespace(struct apply *a, struct move *m)
{
    if (m->status < MOVE_SEALED && !arg_bool(a->command, MOVE_STEP_FORCE, false))
        return move_refuse_request(a, m);
    if (arg_bool(a->command, MOVE_STEP_FORCE, false)) {
        uint64_t peer = 0;
        int rv = parse_peer(a, &peer);
        if (rv == ASSENT_OK)
            rv = check_sequences(a);
        if (rv != ASSENT_OK)
            return rv;
        if (move_is_served(m) && move_load_work_us(a) != 0 && !arg_bool(a->command, MOVE_STEP_DISCARD, false))
            return refuse(a, ASSENT_CONFLICT,
                          "the namespace has accepted work here since the restore; `discard` gives it up");
        m->complete = m->complete && (a->level < LEVEL_FORGOTTEN || m->id == get_id(a));
        m->id = get_id(a);
        m->origin = arg_uint(a->command, MOVE_STEP_ORIGIN, m->origin);
        set_peer(a, m, peer);
        attach_sequences(a, m->id);
    } else if (get_id(a) != m->id) {
        return move_refuse_request(a, m);
    }
    if (a->level >= LEVEL_FORGOTTEN) {
        if (m->status != MOVE_MOVED)
            m->complete = m->status == MOVE_SEALED && !arg_bool(a->command, MOVE_STEP_FORCE, false);
        m->has_leftovers = true;
        move_forget_work(a);
        pauses_renew_revision(a);
    }
    m->has_leftovers = m->has_leftovers || m->status != MOVE_MOVED;
    m->status = MOVE_MOVED;
    return ASSENT_OK;
}

static int keep_namespace(struct apply *a, struct move *m)
{
    if (m->status == MOVE_SEALED && !arg_bool(a->command, MOVE_STEP_FORCE, false))
        return refuse(a, ASSENT_CONFLICT, "the target may have opened; `force` states that it has discarded");
    if (m->status == MOVE_SERVED)
        return ASSENT_OK;
    if (m->status == MOVE_SEALED)
        txn_resume_namespace(a);
    detach_sequences(a, m->id);
    clear_peer(m);
    m->status = MOVE_SERVED;
    m->has_leftovers = true;
    return ASSENT_OK;
}

/* ---- the target ---- */

/* The transactions that an earlier move has left here are the namespace's own history, and may stay. */
static int begin_arriving(struct apply *a, struct move *m)
{
    const uint64_t origin = arg_uint(a->command, MOVE_STEP_ORIGIN, 0);
    uint64_t peer = 0;
    const int rv = parse_peer(a, &peer);
    if (rv != ASSENT_OK || (m->status == MOVE_ARRIVING && get_id(a) == m->id))
        return rv;
    if (origin == 0 || get_id(a) < origin)
        return refuse(a, ASSENT_INVALID, "id, origin: those of the source");
    const bool returns = origin == m->origin && m->status >= MOVE_MOVED;
    if ((origin == m->origin && get_id(a) <= m->id) ||
        (!returns && m->status != MOVE_SERVED && m->status != MOVE_MOVED))
        return move_refuse_request(a, m);
    if (!returns && (count_transactions(a, UINT32_MAX) > 0 || is_configured(a, m)))
        return refuse(a, ASSENT_CONFLICT, "a namespace of this name is in use here");
    if (count_unfinished(a) > 0) /* after a forced `retire` */
        return refuse(a, ASSENT_CONFLICT, "the namespace has unfinished transactions here");
    move_reset_import(a);
    save_margin(a, 0);
    if (!returns || m->peer != peer) {
        clear_peer(m);
        set_peer(a, m, peer);
    }
    m->status = MOVE_ARRIVING;
    m->id = get_id(a);
    m->origin = origin;
    m->complete = false;
    m->has_leftovers = true;
    return ASSENT_OK;
}

/* A repetition may bring further sequences. */
static int open_namespace(struct apply *a, struct move *m)
{
    const bool arrives = m->status == MOVE_ARRIVING && m->id == get_id(a) && m->complete;
    if (!arrives && !(move_is_served(m) && m->arrival_id == get_id(a) && m->arrival_id != 0))
        return move_refuse_request(a, m);
    const int rv = check_sequences(a);
    if (rv != ASSENT_OK)
        return rv;
    attach_sequences(a, get_id(a));
    continue_sequences(a);
    if (!arrives)
        return ASSENT_OK;
    names_raise_tokens(a, m->token);
    move_reset_import(a);
    move_confirm_arrival(a);
    txn_resume_namespace(a);
    m->arrival_id = m->id;
    clear_peer(m);
    m->status = MOVE_SERVED;
    return ASSENT_OK;
}

/* Clients that were pointed here too early must not find an empty namespace. */
static int discard_copy(struct apply *a, struct move *m)
{
    if (m->status == MOVE_ARRIVING) {
        move_reset_import(a);
        m->status = MOVE_MOVED;
        m->complete = false;
        m->has_leftovers = true;
    }
    return ASSENT_OK;
}

/* ---- both ---- */

/* Finished transactions and stored responses are left to their retention.  A source keeps its clocks, for a
 * target that is restored. */
static int remove_leftovers(struct apply *a, struct move *m)
{
    static const enum store_table tables[] = {STORE_BUSINESS, STORE_TOPICS, STORE_STATISTICS};
    const struct assent_bytes ns = get_namespace(a);
    uint32_t budget = CLEANED_ROWS;
    struct store_key k;
    if (!m->has_leftovers)
        return ASSENT_OK;
    bool done = move_remove_rows(a->txn, STORE_AUDIT, move_make_prefix(&k, MOVE_KEY_CHANGE, ns), &budget);
    if (m->status != MOVE_SERVED) {
        done &= txn_stop_copies(a);
        done &= move_remove_rows(a->txn, STORE_AUDIT, move_make_prefix(&k, MOVE_KEY_ELSEWHERE, ns), &budget);
        done &= move_remove_rows(a->txn, STORE_META, outbox_make_prefix(&k, ns), &budget);
        key_init(&k);
        key_text(&k, ns);
        for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
            done &= move_remove_rows(a->txn, tables[i], key_bytes(&k), &budget);
    }
    if (m->status == MOVE_ARRIVING)
        done &= remove_own_clocks(a, &budget);
    if (m->status == MOVE_MOVED && a->level >= LEVEL_FORGOTTEN)
        done &= move_stop_messages(a);
    m->has_leftovers = !done;
    return ASSENT_OK;
}

#define IN(status) (1u << MOVE_##status)

/* In the order of WORDS_MOVE_STEP. */
static const struct {
    int (*apply)(struct apply *a, struct move *m);
    uint32_t statuses; /* in which it is allowed */
    bool checks_id;    /* by itself; all others need the id of the present move */
} steps[] = {
    {begin_leaving, UINT32_MAX, true},
    {close_namespace, IN(LEAVING) | IN(CLOSED), false},
    {reopen_namespace, IN(LEAVING) | IN(CLOSED), false},
    {seal_namespace, IN(CLOSED) | IN(SEALED) | IN(MOVED), false},
    {retire_namespace, ~IN(ARRIVING), true},
    {keep_namespace, IN(SERVED) | IN(LEAVING) | IN(CLOSED) | IN(SEALED), false},
    {begin_arriving, UINT32_MAX, true},
    {open_namespace, UINT32_MAX, true},
    {discard_copy, IN(ARRIVING) | IN(MOVED), false},
    {remove_leftovers, IN(SERVED) | IN(MOVED) | IN(ARRIVING), false},
};

int move_step(struct apply *a)
{
    const struct assent_bytes word = arg_bytes(a->command, MOVE_STEP_STEP);
    uint32_t step = 0;
    struct move m;
    if (word.size == 0 || !values_find_word(WORDS_MOVE_STEP, word, &step))
        return refuse(a, ASSENT_INVALID, "step: one of " WORDS_MOVE_STEP);
    (void)move_load(a->txn, get_namespace(a), a->now_us, &m);
    if ((steps[step].statuses & 1u << m.status) == 0 ||
        (!steps[step].checks_id && (m.id == 0 || get_id(a) != m.id)))
        return move_refuse_request(a, &m);
    const struct move before = m;
    const int rv = steps[step].apply(a, &m);
    if (rv != ASSENT_OK)
        return rv;
    move_save(a, get_namespace(a), &m);
    if (m.status != before.status || m.id != before.id || m.follow != before.follow ||
        strcmp(m.endpoints, before.endpoints) != 0 ||
        strcmp(m.native_endpoints, before.native_endpoints) != 0) {
        char subject[AUDIT_SUBJECT_BYTES_MAX];
        (void)snprintf(subject, sizeof subject, "%.*s, cluster %016" PRIx64 " at %.400s%s%s", (int)word.size,
                       (const char *)word.base, m.peer != 0 ? m.peer : before.peer,
                       m.peer != 0 ? m.endpoints : before.endpoints, m.follow ? ", clients follow" : "",
                       arg_bool(a->command, MOVE_STEP_DISCARD, false) ? ", new work discarded" : "");
        audit_act(a, "namespace_move", bytes_of(""), bytes_of(subject), MOVE_STEP_BY);
    }
    return move_respond(a, &m);
}
