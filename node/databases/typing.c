/* Declares the numbers `numeric` that PostgreSQL would compare with each other as texts.
 *
 * Parameters have no declared type, so that a number fits a column of any type.  The server infers one, but
 * where only other parameters could give it, as in `(:a) <= :b`, it chooses text.  Its description of the
 * statement does not tell these from a number that meets a text column.  So each number that is described as
 * text is declared numeric on trial, and the statement is parsed again:
 *
 *     another number becomes numeric too   they depend on each other: keep the declaration
 *     no other number changes              it is only stored, cast or concatenated: drop it
 *     a text changes its type              drop it
 *     an error                             try it together with those that failed at the same position,
 *                                          as the columns of a subquery do; a text column fails alone
 *
 * The trials run in savepoints directly before the statement, where the branch's search path, role and
 * temporary tables apply.  The result is cached, so later tries send their whole list at once.  The
 * trials can leave errors such as `operator does not exist` in the server's log. */
#include "node/databases/typing.h"

#include <assert.h>
#include <nettle/sha2.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/databases/databases_private.h"

_Static_assert(NAMED_MAX <= CONN_PARAMETERS_MAX, "each parameter has a bit");

#define OID_TEXT  "25"
#define SAVEPOINT "savepoint assent_typing"
#define RELEASE   "release assent_typing"

static void add_parameter(struct conn_parameters *set, uint32_t i)
{
    set->bits[i / 64] |= UINT64_C(1) << i % 64;
}

static struct conn_statement *get_statement(struct databases_request *r, uint32_t position)
{
    struct conn_statement *list = script_list(&r->script);
    assert(list != NULL); /* call_statements() has checked the length */
    return &list[position];
}

/* ---- the cache ---- */

static void make_key(struct databases_request *r, const struct conn_statement *st, uint8_t *key)
{
    struct sha256_ctx sha;
    sha256_init(&sha);
    sha256_update(&sha, sizeof r->slot->revision, (const uint8_t *)&r->slot->revision);
    sha256_update(&sha, st->sql.size, st->sql.base);
    for (uint32_t i = 0; i < st->n; i++)
        sha256_update(&sha, 1, &(uint8_t){(uint8_t)st->values[i].type});
    sha256_digest(&sha, TYPING_KEY_BYTES, key);
}

/* False: the server has to be asked. */
static bool apply_known_types(struct databases_request *r, struct conn_statement *st)
{
    const struct typing_cache *cache = &r->pool->types;
    uint8_t key[TYPING_KEY_BYTES];
    uint32_t numbers = 0;
    for (uint32_t i = 0; i < st->n; i++)
        numbers += st->values[i].type == CONN_NUMBER;
    if (numbers < 2)
        return true;
    make_key(r, st, key);
    for (uint32_t i = 0; i < cache->added && i < TYPING_CACHE_MAX; i++)
        if (memcmp(cache->keys[i], key, sizeof key) == 0) {
            st->numeric = cache->numeric[i];
            return true;
        }
    return false;
}

static void store_types(struct databases_request *r, const struct conn_statement *st)
{
    struct typing_cache *cache = &r->pool->types;
    if (apply_known_types(r, &(struct conn_statement){.sql = st->sql, .values = st->values, .n = st->n}))
        return; /* a concurrent try was faster */
    const uint64_t i = cache->added++ % TYPING_CACHE_MAX;
    make_key(r, st, cache->keys[i]);
    cache->numeric[i] = st->numeric;
}

/* ---- trials ---- */

static void run_known_statements(struct databases_request *r, uint32_t from);
static void on_described(struct databases_request *r, const struct conn_answer *a);

static void report_answer(struct databases_request *r, const struct conn_answer *a, uint32_t position)
{
    struct conn_answer answer = *a;
    answer.at = position;
    r->call.typed(r, &answer);
}

/* The statements before it that have not run yet go out in the same list. */
static void describe_statement(struct databases_request *r)
{
    const struct typing *t = &r->call.typing;
    struct conn_statement list[SCRIPT_MAX + 3], parse = *get_statement(r, t->at);
    uint32_t n = t->at - t->first;
    memcpy(list, get_statement(r, t->first), n * sizeof *list);
    parse.action = CONN_PARSE;
    parse.must_change = false;
    for (uint32_t i = 0; i < parse.n; i++)
        if (conn_has_parameter(&t->trial, i))
            add_parameter(&parse.numeric, i);
    list[n++] = (struct conn_statement){.sql = bytes_of(SAVEPOINT), .action = CONN_EXECUTE_ONCE};
    list[n++] = parse;
    list[n++] = (struct conn_statement){.action = CONN_DESCRIBE};
    list[n++] = (struct conn_statement){.sql = bytes_of(RELEASE)};
    task_run(r, list, n, on_described);
}

static void try_next_parameter(struct databases_request *r)
{
    struct typing *t = &r->call.typing;
    const struct conn_statement *st = get_statement(r, t->at);
    uint32_t candidates = 0, next = st->n;
    for (uint32_t i = st->n; i-- > 0;)
        if (st->values[i].type == CONN_NUMBER && conn_has_parameter(&t->text, i)) {
            candidates++;
            next = i >= t->parameter ? i : next;
        }
    if (candidates < 2 || next == st->n) {
        store_types(r, st);
        run_known_statements(r, t->at + 1);
        return;
    }
    t->parameter = next + 1;
    t->trial = (struct conn_parameters){{0}};
    add_parameter(&t->trial, next);
    describe_statement(r);
}

/* Keep the trial if it has changed several numbers and no text. */
static void evaluate_description(struct databases_request *r, struct rows *types)
{
    struct typing *t = &r->call.typing;
    struct conn_statement *st = get_statement(r, t->at);
    struct conn_parameters text = {{0}};
    uint32_t numbers = 0, texts = 0;
    for (uint32_t i = 0; i < st->n; i++)
        if (strcmp(rows_text(types, i, 0), OID_TEXT) == 0) {
            add_parameter(&text, i);
        } else if (conn_has_parameter(&t->text, i)) {
            numbers += st->values[i].type == CONN_NUMBER;
            texts += st->values[i].type == CONN_TEXT || st->values[i].type == CONN_BOOLEAN;
        }
    if (t->parameter > 0 && (numbers < 2 || texts > 0))
        return;
    t->text = text;
    for (uint32_t i = 0; i < st->n; i++)
        if (conn_has_parameter(&t->trial, i))
            add_parameter(&st->numeric, i);
}

/* Add those to the trial that have failed at the same position. */
static void on_trial_undone(struct databases_request *r, const struct conn_answer *a)
{
    struct typing *t = &r->call.typing;
    bool has_grown = false;
    if (a->class != CONN_DONE) {
        report_answer(r, a, t->at);
        return;
    }
    for (uint32_t i = 0; i < t->parameter; i++)
        if (t->failed_at[i] == t->failed_at[t->parameter - 1] && !conn_has_parameter(&t->trial, i)) {
            add_parameter(&t->trial, i);
            has_grown = true;
        }
    if (has_grown)
        describe_statement(r);
    else
        try_next_parameter(r);
}

static void on_described(struct databases_request *r, const struct conn_answer *a)
{
    struct typing *t = &r->call.typing;
    const uint32_t position = t->first + a->at;
    t->first = t->at;
    if (position >= t->at && a->class == CONN_DONE) {
        evaluate_description(r, a->rows);
        try_next_parameter(r);
    } else if (t->parameter == 0 || a->class == CONN_LOST || a->class == CONN_AGAIN) {
        report_answer(r, a, position < t->at ? position : t->at);
    } else {
        for (uint32_t i = 0; i < t->parameter; i++)
            if (conn_has_parameter(&t->trial, i))
                t->failed_at[i] = a->position + 1;
        const struct conn_statement undo = {.sql = bytes_of("rollback to " SAVEPOINT "; " RELEASE)};
        task_run(r, &undo, 1, on_trial_undone);
    }
}

/* ---- the script ---- */

static void on_rest_run(struct databases_request *r, const struct conn_answer *a)
{
    report_answer(r, a, r->call.typing.first + a->at);
}

/* The statements before the position `from` have their types. */
static void run_known_statements(struct databases_request *r, uint32_t from)
{
    struct conn_statement *list = get_statement(r, 0);
    const uint32_t first = r->call.typing.first;
    while (from < r->call.closing && apply_known_types(r, &list[from]))
        from++;
    r->call.typing = (struct typing){.first = first, .at = from};
    if (from < r->call.closing)
        describe_statement(r);
    else
        task_run(r, list + first, r->script.n - first, on_rest_run);
}

void typing_run_script(struct databases_request *r, task_step next)
{
    r->call.typed = next;
    r->call.typing.first = 0;
    run_known_statements(r, r->call.opening);
}
