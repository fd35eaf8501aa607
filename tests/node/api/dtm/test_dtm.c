/* Claims about the interface for DTM's clients (docs/migrate/dtm.md): legal moves, bodies
 * that make no sense,
 * and what the metrics and listings have of so many transactions.
 *
 * The nodes run over the fake log.  Nothing is called: the URLs are empty, which counts as done
 * at once, or lead to a port nobody listens on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "dtm_nodes.h"

const struct nodes nodes = {.n = 3, .options = {DTM_OPTIONS, "--request-timeout-ms", "1500"}};

/* ---- the table of legal moves ---- */

static unsigned gids; /* made so far, so that no test meets another's */

/* The ways into each status. */
enum { NONE, PREPARED, SUBMITTED, ABORTING, SUCCEED, FAILED, STATUS_NR };
static const char *const status_names[] = {"", "prepared", "submitted", "aborting", "succeed", "failed"};

struct mode {
    const char *name;
    const char *prepare, *submit, *submit_stuck, *abort;
    const char *branch, *branch_stuck; /* NULL: registers none */
};
static const struct mode modes[] = {
    {"saga", SAGA(""), SAGA(""), SAGA(NOBODY), BARE("saga"), NULL, NULL},
    {"msg", MSG(""), MSG(""), MSG(NOBODY), BARE("msg"), NULL, NULL},
    {"tcc", BARE("tcc"), BARE("tcc"), BARE("tcc"), BARE("tcc"), BRANCH("tcc", ""), BRANCH("tcc", NOBODY)},
    {"xa", BARE("xa"), BARE("xa"), BARE("xa"), BARE("xa"), BRANCH("xa", ""), BRANCH("xa", NOBODY)},
};

static bool ok(int node, const char *path, const char *body, const char *gid)
{
    struct reply r = post(node, path, body, gid);
    bool is = r.status == 200;
    reply_free(&r);
    return is;
}

/* Bring a new transaction of the mode into a status.  False: there is no way. */
static bool bring(const struct mode *m, int status, char gid[32])
{
    bool two_phase = m->branch != NULL;
    snprintf(gid, 32, "m%u", ++gids);
    switch (status) {
    case NONE:
        return true;
    case PREPARED:
        return ok(0, "prepare", m->prepare, gid);
    case SUBMITTED:
        if (!two_phase)
            return ok(0, "submit", m->submit_stuck, gid);
        return ok(0, "prepare", m->prepare, gid) && ok(0, "registerBranch", m->branch_stuck, gid) &&
               ok(0, "submit", m->submit, gid);
    case ABORTING:
        return two_phase && ok(0, "prepare", m->prepare, gid) &&
               ok(0, "registerBranch", m->branch_stuck, gid) && ok(0, "abort", m->abort, gid);
    case SUCCEED:
        return (!two_phase || ok(0, "prepare", m->prepare, gid)) && ok(0, "submit", m->submit, gid);
    default:
        if (strcmp(m->name, "saga") == 0)
            return false;
        return ok(0, "prepare", m->prepare, gid) && ok(0, "abort", m->abort, gid);
    }
}

struct move {
    const char *path;
    int status[STATUS_NR]; /* the answer, by the stored status; 0: depends on the mode */
};

static int wanted(const struct mode *m, const struct move *move, int status)
{
    bool two_phase = m->branch != NULL, msg = strcmp(m->name, "msg") == 0;
    if (strcmp(move->path, "submit") == 0 && two_phase && status == NONE)
        return 500;
    if (strcmp(move->path, "abort") != 0)
        return move->status[status];
    if (status == NONE)
        return 500;
    if (status == PREPARED)
        return two_phase || msg ? 200 : 409;
    return two_phase && status == ABORTING ? 200 : 409;
}

static void legal_moves_are_those_of_the_table(void **state)
{
    (void)state;
    static const struct move moves[] = {
        {"prepare", {200, 200, 409, 409, 409, 409}},
        {"submit", {200, 200, 200, 409, 409, 409}},
        {"abort", {0}},
        {"registerBranch", {409, 200, 409, 409, 409, 409}},
        {"forceStop", {500, 200, 200, 200, 409, 409}},
        {"resetNextCronTime", {500, 200, 200, 200, 200, 200}}, /* looks at no status */
    };
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++)
        for (size_t k = 0; k < sizeof moves / sizeof moves[0]; k++)
            for (int status = NONE; status < STATUS_NR; status++) {
                const struct mode *m = &modes[i];
                char gid[32], before[128], what[128];
                bool registers = strcmp(moves[k].path, "registerBranch") == 0;
                if ((registers && m->branch == NULL) || !bring(m, status, gid))
                    continue;
                if (status != NONE) {
                    statuses(gid, before);
                    if (strstr(before, status_names[status]) == NULL)
                        fail_msg("%s was brought to %s, not %s", m->name, before, status_names[status]);
                }
                const char *body = strcmp(moves[k].path, "prepare") == 0  ? m->prepare
                                   : strcmp(moves[k].path, "submit") == 0 ? m->submit
                                   : registers                            ? m->branch
                                                                          : m->abort;
                snprintf(what, sizeof what, "%s %s while %s", moves[k].path, m->name, status_names[status]);
                /* every node takes every call */
                expect(post(status % 3, moves[k].path, body, gid), what, wanted(m, &moves[k], status), NULL);
            }
}

static void operators_stop_and_hurry(void **state)
{
    (void)state;
    expect(post(0, "submit", SAGA(NOBODY), "stop"), "submit", 200, NULL);
    expect(http_call(&h, 1, "GET", DTM "/resetCronTime?limit=1000", NULL, NULL), "resetCronTime", 200,
           "\"has_remaining\":false");
    expect(http_call(&h, 1, "GET", DTM "/resetCronTime?limit=x", NULL, NULL), "no number", 500, "limit");
    expect(post(2, "forceStop", "{\"gid\":\"$\"}", "stop"), "forceStop", 200, "SUCCESS");
    expect_statuses("stop", "pp/failed"); /* nothing was taken back */
    expect(post(2, "forceStop", "{\"gid\":\"$\"}", "stop"), "forceStop again", 409, "FAILURE");
}

static void a_repeated_submit_goes_on_with_what_is_stored(void **state)
{
    (void)state;
    /* the second one brings no branches and, in DTM, ends the transaction without
     * calling any */
    expect(post(0, "prepare", BARE("tcc"), "again"), "prepare", 200, NULL);
    expect(post(0, "registerBranch", BRANCH("tcc", NOBODY), "again"), "register", 200, NULL);
    expect(post(0, "submit", BARE("tcc"), "again"), "submit", 200, "SUCCESS");
    expect(post(1, "submit", BARE("tcc"), "again"), "submit again", 200, "SUCCESS");
    expect_statuses("again", "pp/submitted");
    /* neither do other steps replace those that are there */
    expect(post(0, "submit", SAGA(NOBODY), "again2"), "submit", 200, NULL);
    expect(post(0, "submit", SAGA(""), "again2"), "submit again", 200, NULL);
    expect_statuses("again2", "pp/submitted");
}

static void a_paused_transaction_is_not_submitted(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        char gid[32], path[128];
        assert_true(bring(&modes[i], PREPARED, gid));
        snprintf(path, sizeof path, "/api/v1/transaction/%s/pause", gid);
        expect(http_call(&h, 0, "POST", path, NULL, "{\"by\":\"ann\",\"reason\":\"test\"}"), "pause", 200,
               NULL);
        expect(post(0, "submit", modes[i].prepare, gid), modes[i].name, 503, "operator");
    }
}

static void the_stored_mode_counts(void **state)
{
    (void)state;
    expect(post(0, "prepare", SAGA(""), "mode1"), "prepare", 200, NULL);
    expect(post(0, "abort", BARE("tcc"), "mode1"), "abort as a tcc", 409, "cannot abort");
    expect(post(0, "registerBranch", BRANCH("tcc", ""), "mode1"), "a branch of a saga", 500, NULL);
    expect(post(0, "submit", BARE("tcc"), "mode1"), "submit as a tcc", 200, NULL);
    expect_statuses("mode1", "ps/succeed");
    expect(post(0, "prepare", BARE("xa"), "mode2"), "prepare", 200, NULL);
    expect(post(0, "submit", SAGA(NOBODY), "mode2"), "submit as a saga", 200, NULL);
    expect_statuses("mode2", "/succeed");
    expect(post(0, "prepare", MSG(""), "mode3"), "prepare", 200, NULL);
    expect(post(0, "prepare", BARE("tcc"), "mode3"), "prepare as a tcc", 200, NULL);
    expect(post(0, "abort", BARE("tcc"), "mode3"), "abort as a tcc", 200, NULL);
    expect_statuses("mode3", "p/failed");
}

static void branches_are_there_once(void **state)
{
    (void)state;
    expect(post(0, "prepare", BARE("tcc"), "twice"), "prepare", 200, NULL);
    expect(post(0, "registerBranch", BRANCH("tcc", ""), "twice"), "register", 200, NULL);
    expect(post(0, "registerTccBranch", BRANCH("tcc", ""), "twice"), "the same again", 200, NULL);
    expect(post(0, "registerBranch", BRANCH("tcc", NOBODY), "twice"), "another one", 500,
           "UniqueKeyConflict");
    expect(post(0, "registerBranch", "{\"gid\":\"$\",\"branch_id\":1}", "twice"), "a number", 400,
           "'branch_id' must be a text");
    expect(post(0, "registerBranch", BRANCH("saga", ""), "twice"), "of a saga", 500, "trans_type");
    struct reply r = post(0, "registerBranch", "[", "twice");
    assert_int_equal(r.status, 400);
    assert_has(r.head, "text/plain");
    reply_free(&r);
}

/* ---- bodies ---- */

static void what_makes_no_sense_is_500(void **state)
{
    (void)state;
    static const struct {
        const char *path, *body, *part;
    } rows[] = {
        {"submit", "", "empty"},
        {"submit", "{", "not JSON"},
        {"submit", "{\"trans_type\":\"saga\"}", "gid is empty"},
        {"submit", "{\"gid\":\";\\n\",\"trans_type\":\"saga\"}", "gid is empty"},
        {"submit", "{\"gid\":\"x\"}", "unknown trans type"},
        {"submit", "{\"gid\":\"x\",\"trans_type\":\"Saga\"}", "unknown trans type"},
        {"prepare", "{\"gid\":\"x\",\"trans_type\":\"at\"}", "unknown trans type"},
        {"submit", "{\"gid\":\"x\",\"trans_type\":\"saga\",\"timeout_to_fail\":1.5}", "whole number"},
        {"submit", "{\"gid\":\"x\",\"trans_type\":\"saga\",\"steps\":[{}]}", "fewer payloads"},
        {"submit", "{\"gid\":\"x\",\"trans_type\":\"saga\",\"custom_data\":\"{\\\"orders\\\":[1]}\"}",
         "orders"},
        {"submit",
         "{\"gid\":\"x\",\"trans_type\":\"saga\",\"steps\":[{\"action\":\"a:1/S\"}],\"payloads\":[\"\"]}",
         "http"},
        {"submit",
         "{\"gid\":\"x\",\"trans_type\":\"saga\",\"steps\":[{}],\"payloads\":[\"\"],"
         "\"custom_data\":\"{\\\"concurrent\\\":true,\\\"orders\\\":{\\\"0\\\":[7]}}\"}",
         "after"},
        {"submit", "{\"gid\":\"x\",\"trans_type\":\"workflow\",\"req_extra\":{\"status\":\"done\"}}",
         "req_extra"},
        {"submit", "{\"gid\":\"no\",\"trans_type\":\"workflow\",\"req_extra\":{\"status\":\"succeed\"}}",
         "NotFound"},
        {"submit", "{\"gid\":\"no\",\"trans_type\":\"tcc\"}", "not prepared at this coordinator"},
        {"abort", "{\"gid\":\"no\",\"trans_type\":\"tcc\"}", "NotFound"},
        {"prepareWorkflow", "{\"gid\":\"x\",\"trans_type\":\"tcc\"}", "workflow"},
        {"submit",
         "{\"gid\":\"x\",\"trans_type\":\"msg\",\"steps\":[{\"action\":\"topic://"
         "none\"}],\"payloads\":[\"\"]}",
         "topic not found"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        expect(post((int)i % 3, rows[i].path, rows[i].body, "x"), rows[i].body, 500, rows[i].part);
    char long_gid[256] = "";
    memset(long_gid, 'g', 129);
    expect(post(0, "submit", BARE("tcc"), long_gid), "a long gid", 500, "128");
}

static void any_text_is_a_gid(void **state)
{
    (void)state;
    expect(post(0, "submit", BARE("msg"), "a b'\xc3\xa4&c"), "submit", 200, NULL);
    expect_statuses("a%20b'%C3%A4%26c", "/succeed");
}

static void empty_sagas_succeed_at_once(void **state)
{
    (void)state;
    expect(
        post(0, "submit", "{\"gid\":\"$\",\"trans_type\":\"saga\",\"steps\":null,\"payloads\":null}", "e1"),
        "no steps", 200, NULL);
    expect_statuses("e1", "/succeed");
    expect(post(0, "submit", BARE("msg"), "e2"), "no targets", 200, NULL);
    expect_statuses("e2", "/succeed");
}

/* ---- what so many transactions leave ---- */

static void metrics_have_closed_labels(void **state)
{
    (void)state;
    expect(http_call(&h, 0, "GET", DTM "/query?gid=secret-gid", NULL, NULL), "query", 200, NULL);
    struct reply r = http_call(&h, 0, "GET", "/api/metrics", NULL, NULL);
    assert_int_equal(r.status, 200);
    assert_has(r.body, "dtm_server_info{");
    assert_has(r.body, "dtm_server_process_total{type=\"http\",api=\"query\",status=\"ok\"}");
    assert_has(r.body, "dtm_server_response_duration_bucket{type=\"http\",api=\"query\",le=");
    assert_has(r.body, "dtm_transaction_process_total{model=\"tcc\",status=\"ok\"}");
    assert_has(r.body, "dtm_branch_process_total{model=\"tcc\",branchtype=");
    assert_null(strstr(r.body, "secret-gid"));
    reply_free(&r);
    r = http_call(&h, 0, "GET", "/metrics", NULL, NULL);
    assert_has(r.body, "assent_dtm_requests_total{type=\"http\",api=\"query\",status=\"ok\"}");
    reply_free(&r);
}

static void listings_filter_and_page(void **state)
{
    (void)state;
    expect(post(0, "prepare", BARE("xa"), "list-x"), "prepare", 200, NULL);
    expect(http_call(&h, 0, "GET", DTM "/all?gid=list-x", NULL, NULL), "one", 200, "\"gid\":\"list-x\"");
    expect(http_call(&h, 0, "GET", DTM "/all?status=prepared&transType=xa&limit=1", NULL, NULL), "filtered",
           200, "\"gid\":\"list-x\""); /* the newest */
    expect(http_call(&h, 0, "GET", DTM "/all?status=nothing", NULL, NULL), "no status", 200,
           "\"transactions\":[]");
    expect(http_call(&h, 0, "GET", DTM "/all?limit=x", NULL, NULL), "no number", 500, "limit");
    expect(http_call(&h, 0, "GET", DTM "/all?createTimeEnd=1000", NULL, NULL), "long ago", 200,
           "\"transactions\":[]");
    char position[512] = "";
    unsigned pages = 0, found = 0;
    do {
        char url[640];
        snprintf(url, sizeof url, "%s/all?limit=7&status=submitted&position=%s", DTM, position);
        struct reply r = http_call(&h, 0, "GET", url, NULL, NULL);
        assert_int_equal(r.status, 200);
        json_t *root = json_loads(r.body, 0, NULL);
        found += (unsigned)json_array_size(json_object_get(root, "transactions"));
        snprintf(position, sizeof position, "%s", json_string_value(json_object_get(root, "next_position")));
        json_decref(root);
        reply_free(&r);
        assert_true(++pages < 100);
    } while (position[0] != 0);
    assert_true(pages > 1 && found > 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(legal_moves_are_those_of_the_table),
        cmocka_unit_test(operators_stop_and_hurry),
        cmocka_unit_test(a_repeated_submit_goes_on_with_what_is_stored),
        cmocka_unit_test(the_stored_mode_counts),
        cmocka_unit_test(a_paused_transaction_is_not_submitted),
        cmocka_unit_test(branches_are_there_once),
        cmocka_unit_test(what_makes_no_sense_is_500),
        cmocka_unit_test(any_text_is_a_gid),
        cmocka_unit_test(empty_sagas_succeed_at_once),
        cmocka_unit_test(metrics_have_closed_labels),
        cmocka_unit_test(listings_filter_and_page),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
