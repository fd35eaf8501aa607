/* Branches at a registered database: their URLs, statements and names. */
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/nest.h"

#include <stdio.h>
#include <stdlib.h>

#include "statemachine/resources/resource.h"
#include "statemachine/transactions/kind.h"

static const struct codec_node *field(const struct codec_node *args, uint32_t i, uint32_t skip)
{
    return codec_at(args, i - skip);
}

struct assent_bytes database_of(struct assent_bytes url)
{
    static const size_t scheme = sizeof("xa://") - 1;
    if (url.size <= scheme ||
        (memcmp(url.base, "xa://", scheme) != 0 && memcmp(url.base, "at://", scheme) != 0))
        return (struct assent_bytes){NULL, 0};
    return (struct assent_bytes){url.base + scheme, url.size - scheme};
}

bool database_url_ok(struct assent_bytes url)
{
    struct assent_bytes name = database_of(url);
    for (size_t i = 0; i < name.size; i++)
        if (name.base[i] <= ' ' || name.base[i] == 0x7f)
            return false;
    return name.size > 0 && name.size <= RESOURCE_NAME_BYTES_MAX;
}

/* ---- from a command ---- */

/* The resource becomes the URL of confirm and cancel. */
static int resource_parse(struct apply *a, const struct codec_node *args, uint32_t skip, enum txn_mode mode,
                          struct branch_plan *p)
{
    struct assent_bytes name = codec_as_bytes(field(args, TXN_BRANCH_RESOURCE, skip));
    if (name.size == 0)
        return ASSENT_OK;
    if (codec_kind(field(args, TXN_BRANCH_CONFIRM_URL, skip)) != CODEC_NIL ||
        codec_kind(field(args, TXN_BRANCH_CANCEL_URL, skip)) != CODEC_NIL)
        return refuse(a, ASSENT_INVALID, "resource: it stands in place of confirmUrl and cancelUrl");
    int size = snprintf(p->database_url, sizeof(p->database_url), "%s://%.*s",
                        txn_find_databases(mode) == DATABASES_UNDO_LOG ? "at" : "xa", (int)name.size,
                        (const char *)name.base);
    assert(size > 0 && (size_t)size < sizeof(p->database_url)); /* by schema */
    p->url[SM_OP_CONFIRM] = p->url[SM_OP_CANCEL] = bytes_of(p->database_url);
    return ASSENT_OK;
}

static int parse_isolation(struct apply *a, struct assent_bytes word, struct branch_plan *p)
{
    static const char *const words[] = {[SM_READ_COMMITTED] = "READ_COMMITTED",
                                        [SM_REPEATABLE_READ] = "REPEATABLE_READ",
                                        [SM_SERIALIZABLE] = "SERIALIZABLE"};
    if (word.size == 0)
        return ASSENT_OK;
    if (codec_size(p->statement_list) == 0)
        return refuse(a, ASSENT_INVALID, "isolation: only a branch with statements has a level");
    for (enum sm_isolation level = SM_READ_COMMITTED; level <= SM_SERIALIZABLE; level++)
        if (bytes_equal(word, bytes_of(words[level]))) {
            p->try_options.isolation = level;
            return ASSENT_OK;
        }
    return refuse(a, ASSENT_INVALID, "isolation: READ_COMMITTED, REPEATABLE_READ or SERIALIZABLE");
}

int database_parse(struct apply *a, const struct codec_node *args, uint32_t skip, enum txn_mode mode,
                   struct branch_plan *p)
{
    int rv = resource_parse(a, args, skip, mode, p);
    p->statement_list = field(args, TXN_BRANCH_STATEMENTS, skip);
    uint32_t n = codec_size(p->statement_list);
    if (rv == ASSENT_OK)
        rv = parse_isolation(a, codec_as_bytes(field(args, TXN_BRANCH_ISOLATION, skip)), p);
    if (rv != ASSENT_OK || n == 0)
        return rv;
    if (!a->catalogue)
        return refuse(a, ASSENT_INVALID,
                      "statements: only a business type has them (PUT /api/v1/business/{businessType})");
    if (!database_has(p))
        return refuse(a, ASSENT_INVALID, "statements: name the resource that executes them");
    if (p->url[SM_OP_TRY].size > 0)
        return refuse(a, ASSENT_INVALID, "tryUrl: the statements are the try");
    for (uint32_t i = 0; i < n; i++)
        if (codec_as_bytes(codec_at(codec_at(p->statement_list, i), STATEMENT_SQL)).size == 0)
            return refuse(a, ASSENT_INVALID, "statements[%u].sql is empty", i);
    p->url[SM_OP_TRY] = p->url[SM_OP_CONFIRM];
    return ASSENT_OK;
}

int database_urls_check(struct apply *a, const struct branch_plan *p)
{
    const struct assent_bytes *url = p->url;
    bool at = database_has(p);
    if ((at || database_of(url[SM_OP_CANCEL]).size > 0) &&
        !bytes_equal(url[SM_OP_CONFIRM], url[SM_OP_CANCEL]))
        return refuse(a, ASSENT_INVALID, "cancelUrl: a database confirms and cancels what is prepared there");
    if (database_of(url[SM_OP_TRY]).size > 0 && codec_size(p->statement_list) == 0)
        return refuse(a, ASSENT_INVALID, "tryUrl: a database tries statements, and there are none");
    return ASSENT_OK;
}

int database_check(struct apply *a, struct assent_bytes xid, const struct txn *t, const struct branch_plan *p)
{
    struct assent_bytes name = database_of(p->url[SM_OP_CONFIRM]), ns = a->command->session.ns;
    struct sm_resource resource;
    struct prepared_name id;
    if (name.size == 0)
        return ASSENT_OK;
    if (nest_is_in_process(a->txn, t))
        return nest_refuse_database(a);
    const int rv = resource_load_usable(a, name, &resource);
    if (rv != ASSENT_OK)
        return rv;
    if (sm_resource_is_broker(&resource))
        return refuse(a, ASSENT_INVALID, "resource: %.*s is a broker, which takes messages only",
                      (int)name.size, (const char *)name.base);
    if (sm_resource_is_application(&resource) &&
        (p->statements.size > 0 || codec_size(p->statement_list) > 0 ||
         memcmp(p->url[SM_OP_CONFIRM].base, "at:", 3) == 0))
        return refuse(a, ASSENT_INVALID,
                      "resource: %.*s is an application resource, without statements or AT", (int)name.size,
                      (const char *)name.base);
    xid = xid.size > 0 ? scoped_name(xid, &ns) : bytes_of("0");
    if (prepared_write(&id, 0, ns, xid, t->incarnation, p->name)) /* every tag has one size */
        return ASSENT_OK;
    if (t->incarnation.token != 0)
        return refuse(a, ASSENT_TOO_LARGE, "branch %.*s: databases take %u bytes of a branch's name",
                      (int)p->name.size, (const char *)p->name.base, PREPARED_PART_BYTES_MAX);
    return refuse(a, ASSENT_TOO_LARGE,
                  "branch %.*s: databases take %u bytes of xid with namespace, %u of a branch's name",
                  (int)p->name.size, (const char *)p->name.base, PREPARED_PART_BYTES_MAX - 20,
                  PREPARED_PART_BYTES_MAX);
}

int database_check_all(struct apply *a, struct assent_bytes xid, const struct txn *t,
                       const struct branch_plan *plans, uint32_t n)
{
    int rv = ASSENT_OK;
    for (uint32_t i = 0; i < n && rv == ASSENT_OK; i++)
        rv = database_check(a, xid, t, &plans[i]);
    return rv;
}

/* ---- the order of tries ---- */

struct place {
    struct assent_bytes resource;
    uint32_t i;
};

static int place_order(const void *pa, const void *pb)
{
    const struct place *a = pa, *b = pb;
    size_t n = a->resource.size < b->resource.size ? a->resource.size : b->resource.size;
    int order = n > 0 ? memcmp(a->resource.base, b->resource.base, n) : 0;
    if (order == 0)
        order = (a->resource.size > b->resource.size) - (a->resource.size < b->resource.size);
    return order != 0 ? order : a->i < b->i ? -1 : 1;
}

static struct assent_bytes resource_of(const struct codec_node *branch)
{
    struct assent_bytes name = codec_as_bytes(field(branch, TXN_BRANCH_RESOURCE, TXN_BRANCH_BRANCH));
    return name.size > 0
               ? name
               : database_of(codec_as_bytes(field(branch, TXN_BRANCH_CONFIRM_URL, TXN_BRANCH_BRANCH)));
}

uint32_t *database_order(const struct codec_node *list)
{
    uint32_t n = codec_size(list), statements = 0;
    for (uint32_t i = 0; i < n; i++)
        statements += codec_size(field(codec_at(list, i), TXN_BRANCH_STATEMENTS, TXN_BRANCH_BRANCH));
    if (statements == 0)
        return NULL;
    struct place *places = calloc(n, sizeof(*places));
    uint32_t *order = calloc(n, sizeof(*order));
    assert(places != NULL && order != NULL);
    for (uint32_t i = 0; i < n; i++)
        places[i] = (struct place){resource_of(codec_at(list, i)), i};
    qsort(places, n, sizeof(*places), place_order);
    for (uint32_t i = 0; i < n; i++)
        order[i] = places[i].i;
    free(places);
    return order;
}

/* ---- tries that would wait for their own transaction ---- */

static bool is_prepared_by_coordinator(const struct branch_plan *p)
{
    return codec_size(p->statement_list) > 0 && p->url[SM_OP_TRY].base[0] == 'x';
}

static bool is_mergeable(const struct apply *a, const struct branch_plan *p)
{
    return a->level >= LEVEL_AT_MERGED ? codec_size(p->statement_list) > 0 : is_prepared_by_coordinator(p);
}

static bool can_merge(const struct apply *a, const struct branch_plan *before, const struct branch_plan *p)
{
    return is_mergeable(a, before) && is_mergeable(a, p) &&
           bytes_equal(before->url[SM_OP_TRY], p->url[SM_OP_TRY]) &&
           bytes_equal(before->payload, p->payload) && before->timeout_ms == p->timeout_ms &&
           before->try_options.isolation == p->try_options.isolation;
}

static void merge_branches(const struct apply *a, struct branch_plan *plans, uint32_t n)
{
    uint32_t statements = 0; /* of the current local transaction */
    for (uint32_t i = 0; i < n; i++) {
        const uint32_t own = codec_size(plans[i].statement_list);
        if (i > 0 && can_merge(a, &plans[i - 1], &plans[i]) && statements + own <= STATEMENTS_MAX)
            plans[i - 1].try_options.followed = plans[i].try_options.merged = true;
        else
            statements = 0;
        statements += own;
    }
}

/* The address of the PostgreSQL server in which the coordinator prepares the branch; empty: none. */
static struct assent_bytes find_preparing_server(struct apply *a, const struct branch_plan *p)
{
    struct sm_resource resource;
    if (is_prepared_by_coordinator(p) && !p->try_options.merged &&
        resource_load(a->txn, database_of(p->url[SM_OP_TRY]), &resource) &&
        bytes_equal(resource.kind, bytes_of("postgresql")))
        return resource.address;
    return (struct assent_bytes){NULL, 0};
}

#define SLOT_BRANCHES_MAX 64 /* later branches are not counted */

static void count_slots(struct apply *a, struct branch_plan *plans, uint32_t n)
{
    struct assent_bytes servers[SLOT_BRANCHES_MAX];
    for (uint32_t i = 0; i < n && i < SLOT_BRANCHES_MAX; i++) {
        uint32_t first = 0;
        servers[i] = find_preparing_server(a, &plans[i]);
        while (first < i && !bytes_equal(servers[first], servers[i]))
            first++;
        uint8_t *slots = &plans[first].try_options.slots;
        if (servers[i].size > 0 && first < i && *slots < SM_TRY_SLOTS_MAX)
            *slots = (uint8_t)(*slots == 0 ? 2 : *slots + 1);
    }
}

void database_arrange(struct apply *a, const struct txn *t, struct branch_plan *plans, uint32_t n)
{
    if (a->level < LEVEL_TRY_OPTIONS || t->order != TXN_TRIES || n < 2)
        return;
    merge_branches(a, plans, n);
    count_slots(a, plans, n);
}

/* ---- statements ---- */

size_t statements_size(const struct codec_node *list)
{
    size_t size = 0;
    for (uint32_t i = 0; i < codec_size(list); i++)
        size += 1 + row_bytes_size(codec_as_bytes(codec_at(codec_at(list, i), STATEMENT_SQL)));
    return size;
}

void statements_put(struct row_writer *w, const struct codec_node *list)
{
    for (uint32_t i = 0; i < codec_size(list); i++) {
        const struct codec_node *statement = codec_at(list, i);
        row_put_u8(w, codec_as_bool(codec_at(statement, STATEMENT_ANY)));
        row_put_bytes(w, codec_as_bytes(codec_at(statement, STATEMENT_SQL)));
    }
}

bool sm_work_statement(struct assent_bytes *statements, struct assent_bytes *sql, bool *any)
{
    if (statements->size == 0)
        return false;
    *any = (row_take_u8(statements) & 1) != 0;
    *sql = row_take_bytes(statements);
    return true;
}

bool statements_same(struct assent_bytes stored, const struct codec_node *list)
{
    struct assent_bytes sql;
    bool any;
    for (uint32_t i = 0; i < codec_size(list); i++) {
        const struct codec_node *statement = codec_at(list, i);
        if (!sm_work_statement(&stored, &sql, &any) ||
            any != codec_as_bool(codec_at(statement, STATEMENT_ANY)) ||
            !bytes_equal(sql, codec_as_bytes(codec_at(statement, STATEMENT_SQL))))
            return false;
    }
    return stored.size == 0;
}

/* ---- answers ---- */

struct assent_bytes database_id(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                                struct assent_bytes branch, struct prepared_name *id)
{
    struct assent_bytes ns, name = scoped_name(xid, &ns);
    bool fits = prepared_write(id, resources_tag(store), ns, name, t->incarnation, branch);
    assert(fits); /* else it was not registered */
    return (struct assent_bytes){(const uint8_t *)id->gid, id->size};
}

void database_put_id(struct apply *a, struct assent_bytes xid, const struct txn *t,
                     struct assent_bytes branch)
{
    struct prepared_name id;
    codec_text(a->out, database_id(a->txn, xid, t, branch, &id));
}

uint32_t database_pairs(const struct branch_plan *p)
{
    return !database_has(p) ? 0 : p->statements.size > 0 ? 3 : 2;
}

void database_show(struct apply *a, struct assent_bytes xid, const struct txn *t, const struct branch_plan *p)
{
    struct assent_bytes rest = p->statements, sql;
    uint32_t n = 0;
    bool any;
    if (!database_has(p))
        return;
    codec_pair_text(a->out, "resource", database_of(p->url[SM_OP_CONFIRM]));
    codec_cstr(a->out, "preparedId");
    database_put_id(a, xid, t, p->name);
    if (rest.size == 0)
        return;
    while (sm_work_statement(&rest, &sql, &any))
        n++;
    codec_cstr(a->out, "statements");
    codec_list(a->out, n);
    rest = p->statements;
    while (sm_work_statement(&rest, &sql, &any)) {
        codec_map(a->out, 2);
        codec_pair_text(a->out, "sql", sql);
        codec_pair_bool(a->out, "any", any);
    }
}

bool try_ahead(struct store_txn *store, struct assent_bytes xid, const struct txn *t, uint32_t *ordinal)
{
    struct branch_plan plan;
    if (txn_stands(t) != TXN_RUNNING || !t->execute || t->order != TXN_TRIES)
        return false;
    for (uint32_t i = t->cursor + 1; i < t->branches; i++) {
        bool there = branch_plan_load_head(store, xid, i, &plan);
        assert(there);
        *ordinal = i;
        if (plan.url[SM_OP_TRY].size > 0)
            return database_of(plan.url[SM_OP_TRY]).size > 0;
    }
    return false;
}
