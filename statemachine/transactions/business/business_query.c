/* Reads the business catalogue: which types use a database, and types as the API shows them. */
#include "common/codec/parameters.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/business/business.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"

#define BUSINESS_LIMIT      100
#define BUSINESS_PAGE_BYTES (2u * 1024 * 1024)

/* ---- who names a database ---- */

static bool branch_uses(const struct codec_node *branch, struct assent_bytes resource)
{
    return bytes_equal(codec_as_bytes(codec_at(branch, TXN_BRANCH_RESOURCE - TXN_BRANCH_BRANCH)), resource) ||
           bytes_equal(
               database_of(codec_as_bytes(codec_at(branch, TXN_BRANCH_CONFIRM_URL - TXN_BRANCH_BRANCH))),
               resource);
}

/* `where` has the namespace and the type.  True: stop. */
typedef bool (*branch_visitor)(void *data, struct sm_statement where, const struct codec_node *branch);

/* Visit the branches at the resource until the visitor stops.  Few rows hold the name at all, so few are
 * taken apart. */
static bool visit_branches(struct store_txn *store, struct assent_bytes resource, branch_visitor visit,
                           void *data)
{
    struct codec_arena arena;
    struct store_cursor cursor;
    struct assent_bytes key, value;
    bool stopped = false;
    codec_arena_init(&arena);
    store_cursor_open(&cursor, store, STORE_BUSINESS);
    for (bool there = store_cursor_seek(&cursor, (struct assent_bytes){NULL, 0}, &key, &value);
         there && !stopped; there = store_cursor_next(&cursor, &key, &value)) {
        struct business b = business_decode(value);
        if (!txn_get_mode_kind(b.mode)->traits->has_two_phases ||
            memmem(b.arguments.base, b.arguments.size, resource.base, resource.size) == NULL)
            continue;
        const struct codec_node *list = codec_at(codec_parse(&arena, b.arguments), TXN_BEGIN_BRANCHES);
        struct sm_statement where = {.type = key, .at = txn_find_databases(b.mode) == DATABASES_UNDO_LOG};
        bool taken = key_take_text(&where.type, &where.ns);
        assert(taken);
        for (uint32_t i = 0; i < codec_size(list) && !stopped; i++)
            stopped = branch_uses(codec_at(list, i), resource) && visit(data, where, codec_at(list, i));
    }
    store_cursor_close(&cursor);
    codec_arena_close(&arena);
    return stopped;
}

static bool keep_type(void *data, struct sm_statement where, const struct codec_node *branch)
{
    (void)branch;
    *(struct assent_bytes *)data = where.type;
    return true;
}

bool business_uses(struct store_txn *store, struct assent_bytes resource, struct assent_bytes *type)
{
    return visit_branches(store, resource, keep_type, type);
}

struct statement_reader {
    sm_statement_cb cb;
    void *data;
};

static bool report_statements(void *data, struct sm_statement where, const struct codec_node *branch)
{
    const struct statement_reader *reader = data;
    const struct codec_node *list = codec_at(branch, TXN_BRANCH_STATEMENTS - TXN_BRANCH_BRANCH);
    where.branch = codec_as_bytes(codec_at(branch, 0));
    for (uint32_t i = 0; i < codec_size(list); i++) {
        where.sql = codec_as_bytes(codec_at(codec_at(list, i), STATEMENT_SQL));
        reader->cb(reader->data, &where);
    }
    return false;
}

void sm_resource_statements(struct sm *sm, struct assent_bytes resource, sm_statement_cb cb, void *data)
{
    (void)visit_branches(sm_read(sm), resource, report_statements, &(struct statement_reader){cb, data});
}

/* ---- reading ---- */

static void put_named(struct codec_writer *w, const struct field *fields, const struct codec_node *list);

/* A value by its field: objects get the names of their fields back. */
static void put_value(struct codec_writer *w, const struct field *f, const struct codec_node *n)
{
    if (f->kind != FIELD_OBJECTS) {
        business_put_node(w, n);
        return;
    }
    codec_list(w, codec_size(n));
    for (uint32_t i = 0; i < codec_size(n); i++)
        put_named(w, f->fields, codec_at(n, i));
}

static void put_named(struct codec_writer *w, const struct field *fields, const struct codec_node *list)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < codec_size(list); i++)
        n += codec_kind(codec_at(list, i)) != CODEC_NIL;
    codec_map(w, n);
    for (uint32_t i = 0; i < codec_size(list); i++) {
        if (codec_kind(codec_at(list, i)) == CODEC_NIL)
            continue;
        codec_cstr(w, fields[i].name);
        put_value(w, &fields[i], codec_at(list, i));
    }
}

/* Each with all fields, so that they make a table. */
static void put_parameters(struct codec_writer *w, const struct codec_node *list)
{
    const struct field *fields = command_schema(COMMAND_BUSINESS_PUT)->fields[BUSINESS_PUT_PARAMETERS].fields;
    codec_list(w, codec_size(list));
    for (uint32_t i = 0; i < codec_size(list); i++) {
        const struct codec_node *parameter = codec_at(list, i);
        codec_map(w, PARAMETER_FIELD_NR);
        for (uint32_t k = 0; k < PARAMETER_FIELD_NR; k++) {
            codec_cstr(w, fields[k].name);
            if (k == PARAMETER_OPTIONAL)
                codec_bool(w, codec_as_bool(codec_at(parameter, k)));
            else
                business_put_node(w, codec_at(parameter, k));
        }
    }
}

static void put_business(struct codec_writer *w, struct codec_arena *arena, struct assent_bytes name,
                         struct assent_bytes value)
{
    struct business b = business_decode(value);
    codec_map(w, b.parameters.size > 0 ? 5 : 4);
    codec_pair_text(w, "businessType", name);
    codec_pair_cstr(w, "mode", txn_mode_name(b.mode));
    codec_pair_text(w, "description", b.description);
    codec_cstr(w, "template");
    put_named(w, business_fields(b.mode), codec_parse(arena, b.arguments));
    if (b.parameters.size == 0)
        return;
    codec_cstr(w, "parameters");
    put_parameters(w, codec_parse(arena, b.parameters));
}

static int query_one(struct apply *a, struct assent_bytes type)
{
    struct store_key key = business_key(type);
    struct assent_bytes value;
    struct codec_arena arena;
    if (!store_get(a->txn, STORE_BUSINESS, key_bytes(&key), &value))
        return business_not_found(a, type);
    codec_arena_init(&arena);
    put_business(a->out, &arena, scoped_name(type, NULL), value);
    codec_arena_close(&arena);
    return ASSENT_OK;
}

/* A page of the namespace's types in order of their names. */
struct page {
    struct codec_writer rows;
    struct codec_arena arena;
    struct assent_bytes last;
    uint32_t n;
    bool more;
};

static void page_fill(struct apply *a, struct page *p, struct assent_bytes after, uint64_t limit)
{
    struct assent_bytes ns = a->command->session.ns, key, value;
    uint32_t prefix = (uint32_t)ns.size + 1;
    struct store_key from;
    struct store_cursor cursor;
    key_init(&from);
    key_text(&from, ns);
    key_tail(&from, after);
    store_cursor_open(&cursor, a->txn, STORE_BUSINESS);
    bool there = store_cursor_seek(&cursor, key_bytes(&from), &key, &value);
    if (there && after.size > 0 && bytes_equal(key, key_bytes(&from)))
        there = store_cursor_next(&cursor, &key, &value);
    for (; there && key.size > prefix && memcmp(key.base, from.bytes, prefix) == 0;
         there = store_cursor_next(&cursor, &key, &value)) {
        p->more = p->n == limit || codec_written(&p->rows).size > BUSINESS_PAGE_BYTES;
        if (p->more)
            break;
        p->last = (struct assent_bytes){key.base + prefix, key.size - prefix};
        put_business(&p->rows, &p->arena, p->last, value);
        p->n++;
    }
    store_cursor_close(&cursor);
}

int query_business(struct apply *a)
{
    struct assent_bytes type = arg_bytes(a->command, QUERY_BUSINESS_TYPE);
    struct assent_bytes after = arg_bytes(a->command, QUERY_BUSINESS_AFTER);
    uint64_t limit = arg_uint(a->command, QUERY_BUSINESS_LIMIT, BUSINESS_LIMIT);
    if (type.size > 0)
        return query_one(a, type);
    if (limit == 0)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    if (after.size > ASSENT_NAME_BYTES_MAX)
        return refuse(a, ASSENT_INVALID, "after: a business type");
    struct page p = {.n = 0};
    codec_writer_init(&p.rows);
    codec_arena_init(&p.arena);
    page_fill(a, &p, after, limit);
    codec_map(a->out, 2);
    codec_pair_page(a->out, "businessTypes", p.n, &p.rows, p.more ? &p.last : NULL);
    codec_arena_close(&p.arena);
    return ASSENT_OK;
}
