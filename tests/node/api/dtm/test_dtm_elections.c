/* Claims about the interface for DTM's clients (docs/migrate/dtm.md): what clients are
 * told while leaders change.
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

static void nothing_is_definite_while_nobody_leads(void **state)
{
    (void)state;
    fake_lose();
    static const char *const paths[] = {"prepare", "submit", "abort"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        expect(post((int)i, paths[i], BARE("tcc"), "lost"), paths[i], 503, "message");
    expect(post(0, "registerBranch", BRANCH("tcc", ""), "lost"), "registerBranch", 503, "message");
    expect(http_call(&h, 0, "GET", DTM "/query?gid=lost", NULL, NULL), "query", 503, "message");
    expect(http_call(&h, 0, "GET", DTM "/newGid", NULL, NULL), "newGid needs nobody", 200, "SUCCESS");
    fake_lead(h.node[0].log, 2, true);
    harness_settle(&h);
    expect(post(1, "prepare", BARE("tcc"), "lost"), "prepare", 200, NULL);
}

static void a_leader_lost_under_way_costs_time_only(void **state)
{
    (void)state;
    struct client c;
    struct reply r;
    expect(post(0, "prepare", BARE("tcc"), "under"), "prepare", 200, NULL);
    client_open(&c, &h, 0, false);
    fake_hold(h.node[0].log);
    client_ask(&c, "POST", DTM "/submit", NULL, "{\"gid\":\"under\",\"trans_type\":\"tcc\"}");
    harness_settle(&h);
    fake_release(h.node[0].log, ASSENT_UNKNOWN_OUTCOME);
    client_wait(&c, &r);
    expect(r, "submit", 200, "SUCCESS");
    client_close(&c);
    expect_statuses("under", "/succeed");
}

/* The first try of a call may have been applied before its leader was lost; the second one then
 * finds what it wanted, and that is no failure. */
#define STEP(data)                                                                                           \
    "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"branch_id\":\"01\",\"op\":\"action\",\"status\":"          \
    "\"succeed\","                                                                                           \
    "\"data\":\"" data "\"}"

static void what_an_earlier_try_may_have_done_is_a_success(void **state)
{
    (void)state;
    static const struct {
        const char *before[2], *bodies[2]; /* calls that play the first try */
        const char *method, *path, *body;
        int status;
    } rows[] = {
        {{"prepare", "submit"}, {BARE("tcc"), BARE("tcc")}, "POST", "submit", BARE("tcc"), 200},
        {{"submit"}, {SAGA("")}, "POST", "submit", SAGA(""), 200},
        {{"prepare", "abort"}, {BARE("tcc"), BARE("tcc")}, "POST", "abort", BARE("tcc"), 200},
        {{"prepare", "forceStop"}, {BARE("tcc"), BARE("tcc")}, "POST", "forceStop", BARE("tcc"), 200},
        {{"prepareWorkflow", "submit"},
         {BARE("workflow"),
          "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"req_extra\":{\"status\":\"failed\"}}"},
         "POST",
         "submit",
         "{\"gid\":\"$\",\"trans_type\":\"workflow\",\"req_extra\":{\"status\":\"failed\"}}",
         200},
        {{"prepareWorkflow", "registerBranch"},
         {BARE("workflow"), STEP("a")},
         "POST",
         "registerBranch",
         STEP("a"),
         200},
        /* what cannot have come of it is still told */
        {{"prepareWorkflow", "registerBranch"},
         {BARE("workflow"), STEP("a")},
         "POST",
         "registerBranch",
         STEP("b"),
         500},
        {{"prepare", "abort"}, {BARE("tcc"), BARE("tcc")}, "POST", "submit", BARE("tcc"), 409},
        {{"prepare", "submit"}, {BARE("tcc"), BARE("tcc")}, "POST", "abort", BARE("tcc"), 409},
        {{"prepare", "submit"}, {BARE("tcc"), BARE("tcc")}, "POST", "forceStop", BARE("tcc"), 409},
        {{"prepare", "submit"}, {BARE("tcc"), BARE("tcc")}, "POST", "prepare", BARE("tcc"), 409},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char gid[32], path[64];
        snprintf(gid, sizeof gid, "try%zu", i);
        for (int k = 0; k < 2 && rows[i].before[k] != NULL; k++)
            expect(post(0, rows[i].before[k], rows[i].bodies[k], gid), rows[i].before[k], 200, NULL);
        struct client c;
        struct reply r;
        client_open(&c, &h, 0, false);
        fake_hold(h.node[0].log);
        char *body = with_gid(rows[i].body, gid);
        snprintf(path, sizeof path, "%s/%s", DTM, rows[i].path);
        client_ask(&c, rows[i].method, path, NULL, body);
        free(body);
        harness_settle(&h);
        fake_release(h.node[0].log, ASSENT_UNKNOWN_OUTCOME);
        client_wait(&c, &r);
        expect(r, gid, rows[i].status, NULL);
        client_close(&c);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_definite_while_nobody_leads),
        cmocka_unit_test(a_leader_lost_under_way_costs_time_only),
        cmocka_unit_test(what_an_earlier_try_may_have_done_is_a_success),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
