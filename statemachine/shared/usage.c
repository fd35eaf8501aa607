/* Charges rows to their owners, and counts those that are older than the charging. */
#include "statemachine/shared/usage.h"

#include <stddef.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/share.h"
#include "statemachine/shared/timer.h"
#include "statemachine/store/row.h"

#define LOGINS_PREFIX "logins/"
#define ALL_COUNTED   UINT8_MAX
/* Charged for each row besides its key and value.  It stands for index entries, timers and page overhead. */
#define ROW_OVERHEAD_BYTES 64
#define STEP_ROWS          512
#define STEP_US            5000

/* First bytes of the keys of session.c, freeze.h and audit.h. */
enum { SESSION_OWNER = 2, REPLY_OF_CLIENT = 0, REPLY_OF_KEY = 1, FREEZE_OF = 4, AUDIT_ROW = 1 };
/* A lock has three rows, of which one is charged for all. */
#define ROWS_PER_LOCK 3
/* In a row of the audit log, the namespace follows the format, the time and two statuses. */
#define AUDIT_NAMESPACE_AT 11

/* In the order of their numbers.  The rows of SESSIONS before `first` are written once per batch, so replicas
 * see different ones, and counting must not step over them. */
static const struct {
    uint8_t table, first;
} tables[] = {
    {STORE_SESSIONS, SESSION_OWNER},
    {STORE_REPLIES, 0},
    {STORE_NODES, 0},
    {STORE_SEQUENCES, 0},
    {STORE_LAMPORT, 0},
    {STORE_VECTORS, 0},
    {STORE_VECTOR_EPOCHS, 0},
    {STORE_VERSIONS, 0},
    {STORE_VERSION_HISTORY, 0},
    {STORE_EVENTS, 0},
    {STORE_EVENT_INDEX, 0},
    {STORE_TXNS, 0},
    {STORE_BRANCHES, 0},
    {STORE_FREEZES, FREEZE_OF},
    {STORE_TOPICS, 0},
    {STORE_AUDIT, 0},
    {STORE_BUSINESS, 0},
    {STORE_STATISTICS, 0},
};
#define TABLES (sizeof tables / sizeof tables[0])

struct usage_change {
    bool login;
    uint32_t owner_size;
    int64_t held[USAGE_KIND_NR];
    uint64_t requests;
    uint8_t owner[ASSENT_NAME_BYTES_MAX]; /* last, because it is not cleared */
};

static const char cursor_key[] = "usage";

/* Set only while a command is applied.  Most writers of rows have just the store's transaction at hand. */
static _Thread_local struct usage_ledger *active;

/* ---- stored figures ---- */

static void make_key(struct store_key *k, bool login, struct assent_bytes owner)
{
    key_init(k);
    key_tail(k, bytes_of(login ? LOGINS_PREFIX : USAGE_PREFIX));
    key_tail(k, owner);
}

static struct usage load_usage(struct store_txn *txn, const struct store_key *k, int64_t now_us)
{
    struct usage u = {.second = (uint64_t)now_us / 1000000};
    struct assent_bytes row;
    if (!store_get(txn, STORE_META, key_bytes(k), &row))
        return u;
    for (int i = 0; i < USAGE_KIND_NR; i++)
        u.held[i] = row_take_u64(&row);
    const uint64_t second = row_take_u64(&row);
    const uint64_t requests = row_take_u64(&row);
    if (second == u.second) {
        u.requests = requests;
        u.requests_before = row_take_u64(&row);
    } else if (second + 1 == u.second) {
        u.requests_before = requests;
    }
    return u;
}

static void save_change(struct apply *a, const struct usage_change *c)
{
    struct store_key k;
    uint8_t buffer[sizeof(struct usage)];
    struct row_writer w = {buffer, 0, sizeof buffer};
    bool changed = c->requests > 0, holds = false;
    for (int i = 0; i < USAGE_KIND_NR; i++)
        changed = changed || c->held[i] != 0;
    if (!changed)
        return;
    make_key(&k, c->login, (struct assent_bytes){c->owner, c->owner_size});
    const struct usage u = load_usage(a->txn, &k, a->now_us);
    for (int i = 0; i < USAGE_KIND_NR; i++) {
        const uint64_t held = (uint64_t)MAX((int64_t)u.held[i] + c->held[i], 0);
        if (i == USAGE_BYTES)
            active->total_bytes = active->total_bytes - u.held[i] + held;
        holds = holds || held > 0;
        row_put_u64(&w, held);
    }
    row_put_u64(&w, u.second);
    row_put_u64(&w, u.requests + c->requests);
    row_put_u64(&w, u.requests_before);
    if (holds)
        store_put(a->txn, STORE_META, key_bytes(&k), row_written(&w));
    else
        store_del(a->txn, STORE_META, key_bytes(&k));
}

struct usage usage_get(struct store_txn *txn, struct assent_bytes ns, int64_t now_us)
{
    struct store_key k;
    make_key(&k, false, ns);
    return load_usage(txn, &k, now_us);
}

bool usage_is_complete(struct store_txn *txn)
{
    struct assent_bytes row;
    return store_get(txn, STORE_META, bytes_of(cursor_key), &row) && row_take_u8(&row) == ALL_COUNTED;
}

bool usage_admits(struct store_txn *txn, enum usage_kind kind, struct assent_bytes owner, uint64_t limit,
                  uint64_t used)
{
    struct store_key k;
    if (used < limit)
        return true;
    make_key(&k, kind == USAGE_SESSIONS, owner);
    return usage_is_complete(txn) && share_admits(limit, used, load_usage(txn, &k, 0).held[kind]);
}

/* ---- charging ---- */

static struct usage_change *find_change(bool login, struct assent_bytes owner)
{
    struct usage_ledger *l = active;
    for (uint32_t i = l->n; i > 0; i--) {
        struct usage_change *c = &l->changes[i - 1];
        if (c->login == login && bytes_equal(owner, (struct assent_bytes){c->owner, c->owner_size}))
            return c;
    }
    if (l->n == l->capacity) {
        l->capacity = 2 * l->capacity + 4;
        struct usage_change *grown = realloc(l->changes, l->capacity * sizeof *grown);
        assert(grown != NULL);
        l->changes = grown;
    }
    struct usage_change *c = &l->changes[l->n++];
    assert(owner.size <= sizeof c->owner);
    memset(c, 0, offsetof(struct usage_change, owner));
    c->login = login;
    c->owner_size = (uint32_t)owner.size;
    if (owner.size > 0)
        memcpy(c->owner, owner.base, owner.size);
    return c;
}

/* The namespace of a row; false: the row is not charged.  `value` may be only its first kilobyte. */
static bool find_namespace(enum store_table table, struct assent_bytes key, struct assent_bytes value,
                           struct assent_bytes *ns)
{
    struct assent_bytes name;
    *ns = (struct assent_bytes){NULL, 0};
    if (table == STORE_TIMERS || table == STORE_TXN_INDEX || table == STORE_WORK ||
        (table == STORE_FREEZES && (row_take_u8(&key) != FREEZE_OF)))
        return false;
    switch (table) {
    case STORE_TXNS:
    case STORE_BRANCHES:
    case STORE_FREEZES:
        if (key_take_text(&key, &name))
            (void)scoped_name(name, ns);
        return true;
    case STORE_SEQUENCES:
    case STORE_LAMPORT:
    case STORE_VECTORS:
    case STORE_VECTOR_EPOCHS:
    case STORE_VERSIONS:
    case STORE_VERSION_HISTORY:
        (void)scoped_name(bytes_take_to(&key, 0), &name);
        if (name.size <= NAMESPACE_BYTES_MAX)
            *ns = name;
        return true;
    case STORE_TOPICS:
    case STORE_BUSINESS:
    case STORE_STATISTICS:
        return key_take_text(&key, ns);
    case STORE_AUDIT:
        if (key.base[0] != AUDIT_ROW)
            return false;
        (void)row_take(&value, AUDIT_NAMESPACE_AT);
        *ns = row_take_bytes(&value);
        return true;
    case STORE_REPLIES: {
        const uint8_t kind = row_take_u8(&key);
        if (kind == REPLY_OF_KEY) {
            (void)scoped_name(key, ns);
        } else if (kind == REPLY_OF_CLIENT && row_take_u8(&value) == USAGE_REPLY_MARK) {
            const uint8_t size = row_take_u8(&value);
            *ns = row_take(&value, size);
        }
        return kind == REPLY_OF_KEY || kind == REPLY_OF_CLIENT;
    }
    default:
        return true;
    }
}

/* `sign` is 1 for a row that comes and -1 for one that goes. */
static void charge_row(enum store_table table, struct assent_bytes key, struct assent_bytes value,
                       size_t size, int64_t sign)
{
    struct assent_bytes ns;
    if (table == STORE_SESSIONS) {
        if (key.base[0] == SESSION_OWNER)
            find_change(true, value)->held[USAGE_SESSIONS] += sign;
        return;
    }
    if (!find_namespace(table, key, value, &ns))
        return;
    int64_t *held = find_change(false, ns)->held;
    const int64_t bytes = (int64_t)(key.size + size + ROW_OVERHEAD_BYTES);
    if (table == STORE_STATISTICS) /* they are never removed, and their number is bounded */
        held[USAGE_STATISTICS] += sign;
    else
        held[USAGE_BYTES] += sign * bytes * (table == STORE_FREEZES ? ROWS_PER_LOCK : 1);
    if (table == STORE_BUSINESS)
        held[USAGE_BUSINESS_TYPES] += sign;
}

/* False: there is no such row. */
static bool charge_stored_row(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                              int64_t sign)
{
    struct assent_bytes prefix;
    size_t size;
    if (!store_get_prefix(txn, table, key, &prefix, &size))
        return false;
    charge_row(table, key, prefix, size, sign);
    return true;
}

static bool is_counted(enum store_table table, struct assent_bytes key)
{
    if (active == NULL || !active->enabled)
        return false;
    if ((uint8_t)table != active->next_table)
        return (uint8_t)table < active->next_table;
    const struct store_key *next = &active->next_key;
    const int order = memcmp(key.base, next->bytes, MIN(key.size, next->size));
    return order < 0 || (order == 0 && key.size < next->size);
}

void usage_put(struct store_txn *txn, enum store_table table, struct assent_bytes key,
               struct assent_bytes value)
{
    if (is_counted(table, key)) {
        (void)charge_stored_row(txn, table, key, -1);
        charge_row(table, key, value, value.size, 1);
    }
    store_put(txn, table, key, value);
}

void usage_insert(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                  struct assent_bytes value)
{
    if (is_counted(table, key))
        charge_row(table, key, value, value.size, 1);
    store_insert(txn, table, key, value);
}

bool usage_del(struct store_txn *txn, enum store_table table, struct assent_bytes key)
{
    if (is_counted(table, key) && !charge_stored_row(txn, table, key, -1))
        return false;
    return store_del(txn, table, key);
}

void usage_count_request(struct assent_bytes ns)
{
    find_change(false, ns)->requests++;
}

/* ---- counting old rows ---- */

static void move_to_table(struct usage_ledger *l, size_t i)
{
    l->next_table = i < TABLES ? tables[i].table : ALL_COUNTED;
    key_init(&l->next_key);
    key_u8(&l->next_key, i < TABLES ? tables[i].first : 0);
}

/* Count from the cursor on, at most `*rows` rows.  True: the table has no more. */
static bool count_table(struct store_txn *txn, struct usage_ledger *l, uint32_t *rows)
{
    const enum store_table table = (enum store_table)l->next_table;
    struct store_cursor cursor;
    struct assent_bytes key;
    store_cursor_open(&cursor, txn, table);
    bool there = store_cursor_seek(&cursor, key_bytes(&l->next_key), &key, NULL);
    for (; there; there = store_cursor_next(&cursor, &key, NULL)) {
        key_init(&l->next_key);
        key_tail(&l->next_key, key);
        if (*rows == 0)
            break;
        --*rows;
        (void)charge_stored_row(txn, table, key_bytes(&l->next_key), 1);
    }
    store_cursor_close(&cursor);
    return !there;
}

void usage_count_rows(struct apply *a, struct assent_bytes id)
{
    struct usage_ledger *l = active;
    uint32_t rows = STEP_ROWS;
    uint8_t buffer[1 + STORE_KEY_MAX];
    struct row_writer w = {buffer, 0, sizeof buffer};
    (void)id;
    for (size_t i = 0; i < TABLES; i++)
        if (tables[i].table == l->next_table && count_table(a->txn, l, &rows))
            move_to_table(l, i + 1);
    row_put_u8(&w, l->next_table);
    row_put(&w, l->next_key.bytes, l->next_key.size);
    store_put(a->txn, STORE_META, bytes_of(cursor_key), row_written(&w));
    if (l->next_table != ALL_COUNTED)
        timer_set(a->txn, a->now_us + STEP_US, TIMER_USAGE, (struct assent_bytes){NULL, 0});
}

/* ---- the ledger ---- */

void usage_load(struct usage_ledger *ledger, struct store_txn *txn)
{
    const struct assent_bytes prefix = bytes_of(USAGE_PREFIX);
    struct store_cursor cursor;
    struct assent_bytes key, row;
    ledger->total_bytes = 0;
    ledger->enabled = store_get(txn, STORE_META, bytes_of(cursor_key), &row);
    if (!ledger->enabled)
        return;
    ledger->next_table = row_take_u8(&row);
    key_init(&ledger->next_key);
    key_tail(&ledger->next_key, row);
    store_cursor_open(&cursor, txn, STORE_META);
    for (bool there = store_cursor_seek(&cursor, prefix, &key, &row);
         there && key.size >= prefix.size && memcmp(key.base, prefix.base, prefix.size) == 0;
         there = store_cursor_next(&cursor, &key, &row))
        ledger->total_bytes += row_take_u64(&row);
    store_cursor_close(&cursor);
}

void usage_close(struct usage_ledger *ledger)
{
    free(ledger->changes);
}

void usage_begin(struct usage_ledger *ledger)
{
    active = ledger;
}

void usage_end(struct apply *a)
{
    if (!active->enabled && a->level >= LEVEL_USAGE) {
        active->enabled = true;
        move_to_table(active, 0);
        usage_count_rows(a, (struct assent_bytes){NULL, 0});
    }
    for (uint32_t i = 0; i < active->n; i++)
        save_change(a, &active->changes[i]);
    active->n = 0;
    active = NULL;
}
