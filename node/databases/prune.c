/* Deletes old guard rows, a page at a time: read keys -> delete the expired ones -> read the next keys. */
#include "node/databases/prune.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"
#include "node/databases/databases_private.h"

#define PAGE_ROWS      200 /* with the longest keys, their deletion still fits a script */
#define KEY_DIGITS_MAX (2 * 4 * 128)
#define HEX_DIGITS     "0123456789abcdefABCDEF"

/* The first letter of a cursor. */
enum { TABLE_GUARD = 'g', TABLE_AT = 'a' };
enum { COLUMN_XID, COLUMN_BRANCH, COLUMN_EXPIRED };

/* The state of a request, in its `copies`. */
struct prune {
    struct prune_order order;
    char table;
    char xid[KEY_DIGITS_MAX + 1], branch[KEY_DIGITS_MAX + 1]; /* the last key that was read */
    bool is_last_page;
    uint64_t examined, deleted;
};

static struct prune *get_state(const struct databases_request *r)
{
    return (struct prune *)r->copies;
}

static bool is_postgresql(const struct databases_request *r)
{
    return r->slot->kind == DIALECT_POSTGRESQL;
}

/* ---- the cursor: "TABLE.XID.BRANCH" ---- */

/* Returns the text after the key; NULL: it is no key. */
static const char *parse_key(const char *text, char key[KEY_DIGITS_MAX + 1])
{
    if (*text++ != '.')
        return NULL;
    const size_t size = strspn(text, HEX_DIGITS);
    if (size > KEY_DIGITS_MAX || size % 2 != 0)
        return NULL;
    memcpy(key, text, size);
    key[size] = 0;
    return text + size;
}

static bool parse_cursor(struct assent_bytes cursor, struct prune *p)
{
    char text[PRUNE_CURSOR_BYTES_MAX + 1] = "g..";
    if (cursor.size > PRUNE_CURSOR_BYTES_MAX)
        return false;
    if (cursor.size > 0)
        *(char *)mempcpy(text, cursor.base, cursor.size) = 0;
    p->table = text[0];
    const char *rest = p->table == TABLE_GUARD || p->table == TABLE_AT ? parse_key(text + 1, p->xid) : NULL;
    rest = rest != NULL ? parse_key(rest, p->branch) : NULL;
    return rest != NULL && (cursor.size == 0 || rest == text + cursor.size);
}

bool prune_is_cursor(struct assent_bytes text)
{
    struct prune p;
    return parse_cursor(text, &p);
}

/* ---- statements ---- */

static const char *get_table(const struct databases_request *r)
{
    if (get_state(r)->table == TABLE_GUARD)
        return ASSENT_GUARD_BRANCH_TABLE;
    return is_postgresql(r) ? "assent_at.branch" : "assent_at_branch";
}

static void write_comparison(struct databases_request *r, const char *left, const char *hex)
{
    struct text *out = &r->script.text;
    text_cstr(out, left);
    text_cstr(out, is_postgresql(r) ? "convert_from(decode('" : "_utf8mb4 X'");
    text_cstr(out, hex);
    text_cstr(out, is_postgresql(r) ? "', 'hex'), 'UTF8')" : "'");
}

/* A negative state marks unfinished work, and state 1 of AT mode a branch that holds rows. */
static void write_expiry(struct databases_request *r)
{
    const struct prune *p = get_state(r);
    struct text *out = &r->script.text;
    char incarnation[INCARNATION_DIGITS + 1];
    text_printf(out, "greatest(create_time, update_time) < now() - interval '%" PRIu64 "' second",
                p->order.age_s);
    if (p->table == TABLE_AT) {
        text_printf(out, " and state > 1 and xid like 'assent:%012" PRIx64 ":%%'", p->order.tag);
        return;
    }
    /* The token of a consumer's row is the retention that it has declared, in seconds. */
    text_printf(out, " and state > 0 and case when branch like 'consumer:%%' and token > 0 then %s > token",
                is_postgresql(r) ? "extract(epoch from now() - greatest(create_time, update_time))"
                                 : "timestampdiff(second, greatest(create_time, update_time), now())");
    if (p->order.exclusive) {
        text_cstr(out, " else true end");
        return;
    }
    text_cstr(out, " when branch like 'consumer:%' then false else");
    incarnation_write(incarnation, incarnation_make(p->order.draw, 1));
    /* A generated xid, with or without its namespace and scope; not one that merely contains it.
     * The libraries' markers have a `!` before it. */
    text_printf(out, " (concat('@', xid) %s '@!?%016" PRIx64 "[0-9a-f]{16}([[:cntrl:]]@[0-9a-f]{16})?$'",
                is_postgresql(r) ? "~" : "regexp", p->order.draw);
    text_printf(out, " or ascii(right(xid, %d)) = %d", 1 + INCARNATION_DIGITS, INCARNATION_KEY_MARK);
    text_printf(out, " and right(xid, %d) like '%.*s%%') end", INCARNATION_DIGITS, INCARNATION_CLUSTER_DIGITS,
                incarnation);
}

/* ---- steps ---- */

static void read_page(struct databases_request *r, const struct conn_answer *a);

static void add_number(struct rows *out, uint64_t number)
{
    char text[24];
    rows_put(out, text, (size_t)snprintf(text, sizeof text, "%" PRIu64, number));
}

static void finish(struct databases_request *r, bool is_complete)
{
    const struct prune *p = get_state(r);
    char cursor[PRUNE_CURSOR_BYTES_MAX + 1];
    const int size = snprintf(cursor, sizeof cursor, "%c.%s.%s", p->table, p->xid, p->branch);
    rows_reset(&r->out, PRUNE_COLUMNS, 1);
    if (rows_add(&r->out)) {
        add_number(&r->out, p->examined);
        add_number(&r->out, p->deleted);
        rows_put(&r->out, is_complete ? NULL : cursor, is_complete ? 0 : (size_t)size);
    }
    task_end_with_rows(r, &r->out);
}

static void advance(struct databases_request *r)
{
    struct prune *p = get_state(r);
    if (p->is_last_page && p->table == TABLE_AT) {
        finish(r, true);
        return;
    }
    if (p->is_last_page) {
        p->table = TABLE_AT;
        p->xid[0] = p->branch[0] = 0;
    }
    if (uv_now(r->db->config.loop) + r->timeout_ms / 2 >= r->ends_ms)
        finish(r, false);
    else
        read_page(r, NULL);
}

static void on_deleted(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE) {
        task_fail(r, a);
        return;
    }
    get_state(r)->deleted += (uint64_t)a->changed;
    advance(r);
}

/* The condition is checked again, because a call may have come since the page was read.  False: no row has
 * expired. */
static bool write_deletion(struct databases_request *r, struct rows *page)
{
    struct text *out = &r->script.text;
    bool any = false;
    script_reset(&r->script);
    if (is_postgresql(r))
        text_printf(out, "set local lock_timeout = '1s'; delete from %s where ", get_table(r));
    else
        text_printf(out,
                    "set autocommit = 1, innodb_lock_wait_timeout = 1; delete t from %s t force index "
                    "(primary) where ",
                    get_table(r));
    write_expiry(r);
    for (uint32_t i = 0; i < page->n; i++) {
        if (strcmp(rows_text(page, i, COLUMN_EXPIRED), "1") != 0)
            continue;
        write_comparison(r, any ? " or xid = " : " and (xid = ", rows_text(page, i, COLUMN_XID));
        write_comparison(r, " and branch = ", rows_text(page, i, COLUMN_BRANCH));
        any = true;
    }
    text_char(out, ')');
    script_add(&r->script, &(struct conn_statement){.rows_max = 0});
    return any;
}

static void on_page(struct databases_request *r, const struct conn_answer *a)
{
    struct prune *p = get_state(r);
    if (a->class != CONN_DONE && a->class != CONN_NO_TABLE) {
        task_fail(r, a);
        return;
    }
    const uint32_t n = a->class == CONN_DONE ? a->rows->n : 0;
    p->examined += n;
    p->is_last_page = n < PAGE_ROWS;
    if (n > 0) {
        snprintf(p->xid, sizeof p->xid, "%s", rows_text(a->rows, n - 1, COLUMN_XID));
        snprintf(p->branch, sizeof p->branch, "%s", rows_text(a->rows, n - 1, COLUMN_BRANCH));
    }
    if (n == 0 || !write_deletion(r, a->rows)) {
        advance(r);
    } else if (script_list(&r->script) == NULL) {
        task_say(r, "the keys of %s are too long", get_table(r));
        task_end(r, SM_OUTCOME_ERROR);
    } else {
        task_script(r, on_deleted);
    }
}

static void read_page(struct databases_request *r, const struct conn_answer *a)
{
    const struct prune *p = get_state(r);
    struct text *out = &r->script.text;
    assert(a == NULL);
    r->dirty = true;
    script_reset(&r->script);
    text_cstr(out,
              is_postgresql(r)
                  ? "select encode(convert_to(xid, 'UTF8'), 'hex'), encode(convert_to(branch, 'UTF8'), 'hex')"
                  : "set autocommit = 1; select hex(xid), hex(branch)");
    text_cstr(out, ", case when ");
    write_expiry(r);
    text_printf(out, " then 1 else 0 end from %s where ", get_table(r));
    write_comparison(r, "xid >= ", p->xid);
    write_comparison(r, " and (xid > ", p->xid);
    write_comparison(r, " or branch > ", p->branch);
    text_printf(out, ") order by xid, branch limit %d", PAGE_ROWS);
    script_add(&r->script, &(struct conn_statement){.rows_max = PAGE_ROWS});
    task_script(r, on_page);
}

struct databases_request *prune_resource(struct databases *db, struct assent_bytes resource,
                                         const struct prune_order *order, uint32_t timeout_ms,
                                         databases_cb cb, void *data)
{
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    struct prune *p = calloc(1, sizeof *p);
    r->copies = (char *)p;
    if (p == NULL) {
        task_refuse(r, SM_OUTCOME_ERROR, "no memory");
        return r;
    }
    const bool valid = parse_cursor(order->after, p);
    assert(valid);
    p->order = *order;
    p->order.after = (struct assent_bytes){NULL, 0};
    r->patient = r->repeatable = true;
    task_start(r, read_page);
    return r;
}
