/* Branches at registered databases: what a command may say, what is kept, what the leader gets to
 * call; the mode AT; and that below feature level 3 nothing is other than before. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"

#define ok(h, type, args)   assert_int_equal(sm_run(h, type, args), ASSENT_OK)
#define ask(h, query, args) assert_int_equal(sm_ask(h, query, args), ASSENT_OK)

/* What the command is refused with: its code and a part of the sentence. */
struct refusal {
    uint32_t type;
    const char *args;
    int code;
    const char *words;
};

static void refused(struct sm_harness *h, const struct refusal *rows, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        int code = sm_run(h, rows[i].type, rows[i].args);
        if (code != rows[i].code || strstr(sm_detail(h), rows[i].words) == NULL)
            fail_msg("%s: %d %s", rows[i].args, code, sm_detail(h));
    }
}
#define refuses(h, ...)                                                                                      \
    do {                                                                                                     \
        static const struct refusal rows[] = {__VA_ARGS__};                                                  \
        refused(h, rows, sizeof(rows) / sizeof(rows[0]));                                                    \
    } while (0)

#define HTTP "'confirmUrl':'http://p/c','cancelUrl':'http://p/x'"
#define PUT(name, kind, port)                                                                                \
    "{'resource':'" name "','kind':'" kind "','address':'127.0.0.1:" port                                    \
    "','database':'d','user':'assent',"                                                                      \
    "'by':'ann','reason':'r'}"

/* Level 3, and two databases. */
static int setup(void **state)
{
    int rc = sm_harness_setup(state);
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':3,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    ok(h, COMMAND_RESOURCE_PUT, PUT("a", "postgresql", "5432"));
    ok(h, COMMAND_RESOURCE_PUT, PUT("b", "mariadb", "3306"));
    return rc;
}

/* The piece of work that is due first, loaded; "op url payload", then ";" and each statement. */
static const char *due(struct sm_harness *h)
{
    static char out[1024];
    struct sm_work_cursor c = {0};
    struct sm_work w;
    struct assent_bytes sql;
    bool any;
    sm_work_begin(h->sm, &c);
    if (!sm_work_next(h->sm, &c, h->now_us, &w)) {
        sm_work_end(h->sm, &c);
        return "";
    }
    sm_work_load(h->sm, &c, &w);
    int n = snprintf(out, sizeof(out), "%s %.*s %.*s", sm_op_name(w.op), (int)w.url.size,
                     (const char *)w.url.base, (int)w.payload.size,
                     w.payload.size > 0 ? (const char *)w.payload.base : "");
    if (w.prepared_id.size > 0)
        n += snprintf(out + n, sizeof(out) - (size_t)n, "as %.*s", (int)w.prepared_id.size,
                      (const char *)w.prepared_id.base);
    while (sm_work_statement(&w.statements, &sql, &any))
        n += snprintf(out + n, sizeof(out) - (size_t)n, ";%.*s%s", (int)sql.size, (const char *)sql.base,
                      any ? " (any)" : "");
    sm_work_end(h->sm, &c);
    return out;
}

static void report(struct sm_harness *h, const char *branch, int op)
{
    char args[128];
    snprintf(args, sizeof(args), "{'xid':'t','branch':'%s','op':%d,'attempt':0,'success':true}", branch, op);
    ok(h, COMMAND_BRANCH_REPORT, args);
}

/* ---- what the application prepares ---- */

static void a_resource_stands_in_place_of_urls(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN,
       "{'xid':'t','mode':'XA','branches':[{'branch':'x','resource':'a'},"
       "{'branch':'y'," HTTP "}]}");
    assert_string_equal(sm_text(h, "preparedIds.x"), "assent:000000000102:t:x");
    assert_int_equal(sm_count(h, "preparedIds"), 1);
    ok(h, COMMAND_TXN_BRANCH, "{'xid':'t','branch':'z','resource':'b','payload':{'transaction':'7'}}");
    assert_string_equal(sm_text(h, "preparedId"), "assent:000000000102:t:z");
    sm_reincarnate(h);
    ask(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "branches.0.resource"), "a");
    assert_string_equal(sm_text(h, "branches.0.preparedId"), "assent:000000000102:t:x");
    assert_string_equal(sm_text(h, "branches.0.confirmUrl"), "xa://a");
    assert_null(sm_node(h, "branches.0.statements"));
    assert_null(sm_node(h, "branches.1.resource"));
    assert_string_equal(sm_text(h, "branches.2.cancelUrl"), "xa://b");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    assert_string_equal(due(h), "confirm xa://a ");
    report(h, "x", SM_OP_CONFIRM);
    report(h, "y", SM_OP_CONFIRM);
    assert_string_equal(due(h), "confirm xa://b {\"transaction\":\"7\"}");
    report(h, "z", SM_OP_CONFIRM);
    ask(h, QUERY_TXN_STATUS, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "status"), "COMMITTED");
}

/* Only the payload that the administrator wrote may name a table of guard rows. */
static void a_branch_knows_that_its_payload_is_business_data(void **state)
{
    struct sm_harness *h = *state;
    struct sm_work_cursor c = {0};
    struct sm_work w;
    char seen[64] = "";
    ok(h, COMMAND_BUSINESS_PUT,
       "{'businessType':'t','mode':'XA','branches':[{'branch':'data','resource':'a','tryUrl':'http://p/t'},"
       "{'branch':'own','resource':'b','tryUrl':'http://p/t','payload':{'guard':'g'}}],'order':'parallel'}");
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'t','xid':'old','businessData':{'guard':'x'}}");
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':8}");
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'t','xid':'new','businessData':{'guard':'x'}}");
    sm_reincarnate(h);
    sm_work_begin(h->sm, &c);
    for (size_t n = 0; sm_work_next(h->sm, &c, h->now_us, &w);) {
        sm_work_load(h->sm, &c, &w);
        assert_true(w.service_tries);
        assert_int_equal(w.protocol, 0);
        n += (size_t)snprintf(seen + n, sizeof seen - n, "%.*s=%d ", (int)w.branch.size,
                              (const char *)w.branch.base, w.business_data);
    }
    sm_work_end(h->sm, &c);
    assert_string_equal(seen, "data=0 own=0 data=1 own=0 ");
}

static void urls_may_be_written_out(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','branches':[{'branch':'x','resource':'a'}]}");
    ok(h, COMMAND_TXN_BEGIN,
       "{'xid':'t','branches':[{'branch':'x','confirmUrl':'xa://a','cancelUrl':'xa://a'}]}");
    assert_false(sm_bool(h, "created"));
    assert_string_equal(sm_text(h, "preparedIds.x"), "assent:000000000102:t:x");
    /* and one kind beside the other */
    ok(h, COMMAND_TXN_BRANCH, "{'xid':'t','branch':'y','confirmUrl':'at://b','cancelUrl':'at://b'}");
    ask(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "branches.1.resource"), "b");
}

#define BRANCH(fields) "{'xid':'n','branches':[{'branch':'x'," fields "}]}"

static void what_no_database_could_do_is_refused(void **state)
{
    struct sm_harness *h = *state;
    refuses(
        h, {COMMAND_TXN_BEGIN, BRANCH("'resource':'none'"), ASSENT_NOT_FOUND, "no such resource: none"},
        {COMMAND_TXN_BEGIN, BRANCH("'confirmUrl':'xa://none','cancelUrl':'xa://none'"), ASSENT_NOT_FOUND,
         "no such resource: none"},
        {COMMAND_TXN_BEGIN, BRANCH("'resource':'a'," HTTP), ASSENT_INVALID, "in place of confirmUrl"},
        {COMMAND_TXN_BEGIN, BRANCH("'confirmUrl':'xa://a','cancelUrl':'http://p/x'"), ASSENT_INVALID,
         "cancelUrl"},
        {COMMAND_TXN_BEGIN, BRANCH("'confirmUrl':'','cancelUrl':'xa://a'"), ASSENT_INVALID, "cancelUrl"},
        {COMMAND_TXN_BEGIN, BRANCH("'confirmUrl':'xa://a b','cancelUrl':'xa://a b'"), ASSENT_INVALID,
         "confirmUrl"},
        {COMMAND_TXN_BEGIN, BRANCH("'resource':'a','tryUrl':'xa://a'"), ASSENT_INVALID, "tryUrl"},
        {COMMAND_TXN_BEGIN, BRANCH("'resource':'a','statements':[{'sql':'select 1'}]"), ASSENT_INVALID,
         "only a business type"},
        {COMMAND_TXN_BEGIN, "{'xid':'n','execute':true,'branches':[{'branch':'x','resource':'a'}]}",
         ASSENT_INVALID, "statements or by a tryUrl"},
        {COMMAND_SAGA_SUBMIT, "{'xid':'n','steps':[{'actionUrl':'xa://a'}]}", ASSENT_INVALID,
         "databases take part in TCC, XA and AT only"},
        {COMMAND_MESSAGE_SUBMIT, "{'xid':'n','steps':[{'actionUrl':'at://a'}]}", ASSENT_INVALID,
         "databases take part in TCC, XA and AT only"},
        {COMMAND_WORKFLOW_PREPARE, "{'xid':'n','name':'w','callbackUrl':'xa://a'}", ASSENT_INVALID, "http"});
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'n'}"), ASSENT_TXN_NOT_FOUND);
}

/* Databases keep 64 bytes of the xid with its beginning, and 64 of the branch's name. */
static void a_name_too_long_for_a_database_is_refused(void **state)
{
    struct sm_harness *h = *state;
    char args[512];
    for (int more = 0; more < 2; more++) {
        int code = more ? ASSENT_TOO_LARGE : ASSENT_OK;
        snprintf(args, sizeof(args), "{'xid':'%0*d','branches':[{'branch':'x','resource':'a'}]}", 44 + more,
                 0);
        assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, args), code);
        snprintf(args, sizeof(args), "{'xid':'t%d','branches':[{'branch':'%0*d','resource':'a'}]}", more,
                 64 + more, 0);
        assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, args), code);
        snprintf(args, sizeof(args), "{'xid':'t0','branch':'%0*d','resource':'b'}", 62 + 2 + more, 1);
        assert_int_equal(sm_run(h, COMMAND_TXN_BRANCH, args), code);
    }
    assert_non_null(strstr(sm_detail(h), "44 bytes of xid with namespace, 64 of a branch's name"));
    h->session.ns = (struct assent_bytes){(const uint8_t *)"team", 4};
    snprintf(args, sizeof(args), "{'xid':'%039d','branches':[{'branch':'x','resource':'a'}]}", 0);
    ok(h, COMMAND_TXN_BEGIN, args);
    snprintf(args, sizeof(args), "assent:000000000102:team@%039d:x", 0);
    assert_string_equal(sm_text(h, "preparedIds.x"), args);
    snprintf(args, sizeof(args), "{'xid':'%040d','branches':[{'branch':'x','resource':'a'}]}", 0);
    assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, args), ASSENT_TOO_LARGE);
    h->session.ns = (struct assent_bytes){NULL, 0};
}

/* ---- what the coordinator executes ---- */

#define MOVE                                                                                                 \
    "{'businessType':'move','mode':'%s','order':'forward','branches':["                                      \
    "{'branch':'out','resource':'a','statements':["                                                          \
    "{'sql':'update account set balance = balance - :amount where id = :from'},"                             \
    "{'sql':'delete from hint','any':true}]},"                                                               \
    "{'branch':'in','resource':'b','statements':[{'sql':'insert into gift values (:to, :amount)'}]}]}"

#define RUN ";update account set balance = balance - :amount where id = :from;delete from hint (any)"

static void a_business_type_holds_statements(void **state)
{
    struct sm_harness *h = *state;
    char put[1024];
    const char *const modes[][2] = {{"TCC", "xa"}, {"XA", "xa"}, {"AT", "at"}};
    for (size_t i = 0; i < 3; i++) {
        char want[256], xid[2] = {(char)('0' + i), 0}, args[256];
        snprintf(put, sizeof(put), MOVE, modes[i][0]);
        ok(h, COMMAND_BUSINESS_PUT, put);
        sm_reincarnate(h);
        ask(h, QUERY_BUSINESS, "{'businessType':'move'}");
        assert_string_equal(sm_text(h, "template.branches.0.statements.1.sql"), "delete from hint");
        assert_string_equal(sm_text(h, "template.branches.1.resource"), "b");
        snprintf(args, sizeof(args),
                 "{'businessType':'move','mode':'%s','xid':'%s','businessData':{'amount':5}}", modes[i][0],
                 xid);
        ok(h, COMMAND_BUSINESS_EXECUTE, args);
        assert_null(sm_node(h, "preparedIds")); /* nobody else prepares them */
        snprintf(want, sizeof(want), "try %s://a {\"amount\":5}" RUN, modes[i][1]);
        assert_string_equal(due(h), want);
        ok(h, COMMAND_BUSINESS_EXECUTE, args);
        assert_false(sm_bool(h, "created"));
        snprintf(args, sizeof(args), "{'xid':'%s'}", xid);
        ask(h, QUERY_TXN, args);
        assert_true(sm_bool(h, "branches.0.statements.1.any"));
        assert_string_equal(sm_text(h, "branches.1.statements.0.sql"),
                            "insert into gift values (:to, :amount)");
        ok(h, COMMAND_TXN_ROLLBACK, args);
        snprintf(want, sizeof(want), "cancel %s://a {\"amount\":5}" RUN, modes[i][1]);
        assert_string_equal(due(h), want);
        snprintf(args, sizeof(args), "{'xid':'%s','branch':'out','op':%d,'attempt':0,'success':true}", xid,
                 SM_OP_CANCEL);
        ok(h, COMMAND_BRANCH_REPORT, args);
        assert_string_equal(due(h), "");
    }
    /* what is executed stays what it was; the same xid with other statements is another one */
    snprintf(put, sizeof(put), MOVE, "AT");
    memcpy(strstr(put, "hint"), "hunt", 4);
    ok(h, COMMAND_BUSINESS_PUT, put);
    assert_int_equal(
        sm_run(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'move','xid':'2','businessData':{'amount':5}}"),
        ASSENT_EXISTS);
}

/* Two transfers in opposite directions take their locks in one order, so neither waits for the other in a
 * circle; what follows the decision need not wait for anybody. */
static void tries_go_by_the_names_of_the_resources(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_BUSINESS_PUT,
       "{'businessType':'back','mode':'XA','branches':["
       "{'branch':'first','resource':'b','statements':[{'sql':'x'}]},"
       "{'branch':'second','resource':'a','statements':[{'sql':'y'}]}]}");
    for (int i = 0; i < 2; i++) { /* again, it is the same */
        ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'back','xid':'t'}");
        assert_string_equal(due(h), "try xa://a ;y");
    }
    ok(h, COMMAND_BRANCH_REPORT, "{'xid':'t','branch':'second','op':5,'attempt':0,'success':true}");
    assert_string_equal(due(h), "try xa://b ;x");
    ok(h, COMMAND_BRANCH_REPORT, "{'xid':'t','branch':'first','op':5,'attempt':0,'success':true}");
    assert_string_equal(due(h), "confirm xa://b ;x");
    ok(h, COMMAND_BRANCH_REPORT, "{'xid':'t','branch':'first','op':1,'attempt':0,'success':true}");
    assert_string_equal(due(h), "confirm xa://a ;y");
    ok(h, COMMAND_BRANCH_REPORT, "{'xid':'t','branch':'second','op':1,'attempt':0,'success':true}");
    ask(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "status"), "COMMITTED");
}

/* The leader need not wait for the log between two databases: "op url" of what it may call, having done the
 * try of a branch. */
static const char *ahead(struct sm_harness *h, const char *xid, const char *branch)
{
    static char out[64];
    struct sm_work_cursor c = {0};
    struct sm_work w, done = {.due_us = h->now_us, .xid = bytes_of(xid), .branch = bytes_of(branch)};
    sm_work_begin(h->sm, &c);
    out[0] = 0;
    if (sm_work_ahead(h->sm, &c, &done, &w)) {
        sm_work_load(h->sm, &c, &w);
        snprintf(out, sizeof(out), "%s %.*s", sm_op_name(w.op), (int)w.url.size, (const char *)w.url.base);
    }
    sm_work_end(h->sm, &c);
    return out;
}

static void back_goes_what_may_have_been_tried_ahead(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_BUSINESS_PUT,
       "{'businessType':'move','mode':'XA','branches':["
       "{'branch':'x','resource':'a','statements':[{'sql':'x'}]},"
       "{'branch':'y','resource':'b','statements':[{'sql':'y'}]},"
       "{'branch':'z','resource':'b','statements':[{'sql':'z'}]}]}");
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'move','xid':'old'}");
    assert_string_equal(ahead(h, "old", "x"), "");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'old'}");
    ask(h, QUERY_TXN, "{'xid':'old'}");
    assert_string_equal(sm_text(h, "branches.0.status"), "CANCELLING");
    assert_string_equal(sm_text(h, "branches.1.status"), "REGISTERED");

    ok(h, COMMAND_FEATURE_LEVEL, "{'level':7,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'move','xid':'t'}");
    assert_string_equal(ahead(h, "t", "x"), "try xa://b");
    assert_string_equal(ahead(h, "t", "y"), ""); /* one of them, not more */
    assert_string_equal(ahead(h, "none", "x"), "");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_string_equal(ahead(h, "t", "x"), "");
    ask(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "branches.1.status"), "CANCELLING");
    assert_string_equal(sm_text(h, "branches.2.status"), "REGISTERED");
    ok(h, COMMAND_BRANCH_REPORT, "{'xid':'t','branch':'x','op':2,'attempt':0,'success':true}");
    ok(h, COMMAND_BRANCH_REPORT, "{'xid':'t','branch':'y','op':2,'attempt':0,'success':true}");
    ask(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
}

static void a_try_that_is_given_up_cancels_the_next_database(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':21,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    ok(h, COMMAND_BUSINESS_PUT,
       "{'businessType':'move','mode':'AT','branches':["
       "{'branch':'x','resource':'a','retryLimit':1,'statements':[{'sql':'x'}]},"
       "{'branch':'y','resource':'b','statements':[{'sql':'y'}]}]}");
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'move','xid':'t'}");
    char args[128];
    snprintf(args, sizeof args, "{'xid':'t','branch':'x','op':%d,'attempt':0,'success':false}", SM_OP_TRY);
    ok(h, COMMAND_BRANCH_REPORT, args);
    ask(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "branches.1.status"), "CANCELLING");
}

/* Behind a try that has failed nobody was tried. */
static void a_refusal_goes_back_alone(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':7,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}");
    ok(h, COMMAND_BUSINESS_PUT,
       "{'businessType':'move','mode':'XA','branches':["
       "{'branch':'x','resource':'a','statements':[{'sql':'x'}]},"
       "{'branch':'y','resource':'b','statements':[{'sql':'y'}]}]}");
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'move','xid':'t'}");
    ok(h, COMMAND_BRANCH_REPORT,
       "{'xid':'t','branch':'x','op':5,'attempt':0,'success':false,'error':'no money','outcome':2}");
    ask(h, QUERY_TXN, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "status"), "ROLLING_BACK");
    assert_string_equal(sm_text(h, "branches.0.status"), "CANCELLING");
    assert_string_equal(sm_text(h, "branches.1.status"), "REGISTERED");
}

#define TYPE(fields) "{'businessType':'t','mode':'XA','branches':[{'branch':'x'," fields "}]}"

static void statements_that_could_not_be_executed_are_refused(void **state)
{
    struct sm_harness *h = *state;
    refuses(
        h,
        {COMMAND_BUSINESS_PUT, TYPE("'resource':'none','statements':[{'sql':'x'}]"), ASSENT_NOT_FOUND,
         "none"},
        {COMMAND_BUSINESS_PUT, TYPE(HTTP ",'statements':[{'sql':'x'}]"), ASSENT_INVALID, "name the resource"},
        {COMMAND_BUSINESS_PUT, TYPE("'resource':'a','tryUrl':'http://p/t','statements':[{'sql':'x'}]"),
         ASSENT_INVALID, "the statements are the try"},
        {COMMAND_BUSINESS_PUT, TYPE("'resource':'a','statements':[{'sql':'x'},{'sql':''}]"), ASSENT_INVALID,
         "statements[1].sql is empty"},
        {COMMAND_BUSINESS_PUT, TYPE("'resource':'a'"), ASSENT_INVALID, "statements or by a tryUrl"},
        {COMMAND_BUSINESS_PUT, TYPE("'resource':'a','statements':[]"), ASSENT_INVALID,
         "statements or by a tryUrl"});
    ok(h, COMMAND_BUSINESS_PUT, TYPE("'resource':'a','tryUrl':'http://p/t'")); /* a service prepares there */
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'t','xid':'s'}");
    assert_string_equal(due(h), "try http://p/t as assent:000000000102:s:x");
}

/* They are in the rows of branches, which later versions open. */
static void the_bytes_of_statements_stay(void **state)
{
    static const uint8_t bytes[] = "\0\0\0\0\1x\1\0\0\0\2yz";
    struct sm_harness *h = *state;
    struct sm_work_cursor c = {0};
    struct sm_work w;
    ok(h, COMMAND_BUSINESS_PUT, TYPE("'resource':'a','statements':[{'sql':'x'},{'sql':'yz','any':true}]"));
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'t','xid':'t'}");
    sm_work_begin(h->sm, &c);
    assert_true(sm_work_next(h->sm, &c, h->now_us, &w));
    sm_work_load(h->sm, &c, &w);
    assert_int_equal(w.statements.size, sizeof(bytes) - 1);
    assert_memory_equal(w.statements.base, bytes, sizeof(bytes) - 1);
    sm_work_end(h->sm, &c);
}

/* ---- applications that commit their branches themselves ---- */

#define TWO(xid)                                                                                             \
    "{'xid':'" xid "','mode':'XA','branches':[{'branch':'x','resource':'a'},{'branch':'y','resource':'b'}"

static void the_application_may_finish_its_branches(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':4}");
    ok(h, COMMAND_TXN_BEGIN, TWO("t") "]}");
    refuses(h, {COMMAND_TXN_FINISHED, "{'xid':'t'}", ASSENT_CONFLICT, "ACTIVE"},
            {COMMAND_TXN_FINISHED, "{'xid':'none'}", ASSENT_TXN_NOT_FOUND, "none"});
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t','finishMs':500}");
    assert_string_equal(sm_text(h, "status"), "COMMITTING");
    assert_string_equal(due(h), "");
    for (int again = 0; again < 2; again++) {
        ok(h, COMMAND_TXN_FINISHED, "{'xid':'t'}");
        assert_string_equal(sm_text(h, "status"), "COMMITTED");
    }
    h->now_us += 1000000;
    assert_string_equal(due(h), "");
}

/* It died: the leader looks after them. */
static void what_it_leaves_is_called(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':4}");
    ok(h, COMMAND_TXN_BEGIN, TWO("t") "]}");
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t','finishMs':500}");
    h->now_us += 400000;
    assert_string_equal(due(h), "");
    h->now_us += 200000;
    assert_string_equal(due(h), "confirm xa://a ");
    report(h, "x", SM_OP_CONFIRM);
    ok(h, COMMAND_TXN_FINISHED, "{'xid':'t'}"); /* it was only slow */
    assert_string_equal(sm_text(h, "status"), "COMMITTED");
    ok(h, COMMAND_TXN_BEGIN, TWO("s") ",{'branch':'z'," HTTP "}]}"); /* a service waits, too */
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'s','finishMs':500}");
    assert_string_equal(due(h), "confirm xa://a ");
    ok(h, COMMAND_TXN_FINISHED, "{'xid':'s'}");
    assert_string_equal(due(h), "confirm http://p/c ");
}

#define MAIL "{'resource':'mail','kind':'application'}"
#define WITH_MAIL(xid)                                                                                       \
    "{'xid':'" xid                                                                                           \
    "','mode':'XA','branches':[{'branch':'x','resource':'a'},{'branch':'m','resource':'mail'}]}"

static void an_application_resource_has_no_connection(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':8}");
    refuses(h, {COMMAND_RESOURCE_PUT, PUT("mail", "application", "1"), ASSENT_INVALID, "mariadb or mysql"});
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':9}");
    ok(h, COMMAND_RESOURCE_PUT, MAIL);
    ask(h, QUERY_RESOURCE_KIND, "{'resource':'mail'}");
    assert_string_equal(sm_text(h, "kind"), "application");
    assert_string_equal(sm_text(h, "tag"), "000000000102");
    ask(h, QUERY_RESOURCE_KIND, "{'resource':'a'}");
    assert_string_equal(sm_text(h, "user"), "assent");
    assert_string_equal(sm_text(h, "database"), "d");
    assert_int_equal(sm_ask(h, QUERY_RESOURCE_KIND, "{'resource':'none'}"), ASSENT_NOT_FOUND);
    refuses(h,
            {COMMAND_RESOURCE_PUT, PUT("mail", "application", "1"), ASSENT_INVALID, "no connection fields"},
            {COMMAND_TXN_BEGIN, "{'mode':'AT','branches':[{'branch':'m','resource':'mail'}]}", ASSENT_INVALID,
             "application resource"},
            {COMMAND_BUSINESS_PUT,
             "{'businessType':'t','mode':'XA','branches':[{'branch':'m','resource':'mail','statements':[{'"
             "sql':'x'}]}]}",
             ASSENT_INVALID, "application resource"});
}

static void a_decision_is_kept_until_an_application_has_finished_its_branch(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':9}");
    ok(h, COMMAND_RESOURCE_PUT, MAIL);
    ok(h, COMMAND_TXN_BEGIN, TWO("other") "]}");
    ok(h, COMMAND_TXN_BEGIN, WITH_MAIL("t"));
    refuses(h, {COMMAND_TXN_FINISHED, "{'xid':'t','branch':'m'}", ASSENT_CONFLICT, "ACTIVE"});
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'t'}");
    ask(h, QUERY_TXN_LIST, "{'resource':'mail'}");
    assert_int_equal(sm_count(h, "transactions"), 1);
    report(h, "x", SM_OP_CONFIRM);
    refuses(h, {COMMAND_TXN_FINISHED, "{'xid':'t','branch':'x'}", ASSENT_CONFLICT, "not at an application"},
            {COMMAND_TXN_FINISHED, "{'xid':'t','branch':'z'}", ASSENT_BRANCH_NOT_FOUND, "z"},
            {COMMAND_TXN_FINISHED, "{'xid':'t','branch':'m','error':'e'}", ASSENT_INVALID, "outcome"},
            {COMMAND_TXN_FINISHED, "{'xid':'t','outcome':'HEURISTIC'}", ASSENT_INVALID, "one branch"});
    sm_advance(h, INT64_C(30) * 86400 * 1000); /* far beyond the retention time */
    ok(h, COMMAND_TXN_RESOLVE, "{'xid':'t','branch':'m'}");
    assert_string_equal(sm_text(h, "decision"), "COMMIT");
    for (int again = 0; again < 2; again++) {
        ok(h, COMMAND_TXN_FINISHED, "{'xid':'t','branch':'m'}");
        assert_string_equal(sm_text(h, "status"), "COMMITTED");
    }
    ask(h, QUERY_TXN_LIST, "{'resource':'mail'}");
    assert_int_equal(sm_count(h, "transactions"), 0);

    ok(h, COMMAND_TXN_BEGIN, WITH_MAIL("u"));
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'u'}");
    ok(h, COMMAND_TXN_FINISHED, "{'xid':'u','branch':'m','outcome':'HEURISTIC','error':'it committed'}");
    assert_string_equal(sm_text(h, "status"), "ROLLING_BACK"); /* the leader has yet to cancel x */
    assert_string_equal(sm_text(h, "outcome"), "HEURISTIC");
}

/* ---- operators ---- */

static void a_branch_moves_to_another_resource_as_a_whole(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_BUSINESS_PUT, TYPE("'resource':'a','statements':[{'sql':'x'}]"));
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'t','xid':'t'}");
#define URL(u) "{'xid':'t','by':'ann','reason':'moved','branch':'x','url':'" u "'}"
    refuses(h, {COMMAND_TXN_CORRECT, URL("http://p/t"), ASSENT_INVALID, "stays"},
            {COMMAND_TXN_CORRECT, URL("at://b"), ASSENT_INVALID, "stays"},
            {COMMAND_TXN_CORRECT, URL("xa://none"), ASSENT_NOT_FOUND, "none"});
    ok(h, COMMAND_TXN_CORRECT, URL("xa://b"));
    assert_string_equal(due(h), "try xa://b ;x");
    report(h, "x", SM_OP_TRY);
    assert_string_equal(due(h), "confirm xa://b ;x");
}

/* ---- the mode AT ---- */

static void at_is_a_mode_of_its_own(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_BEGIN,
       "{'xid':'t','mode':'AT','branches':[{'branch':'x','resource':'a'},"
       "{'branch':'y'," HTTP "}]}");
    assert_string_equal(sm_text(h, "mode"), "AT");
    assert_int_equal(sm_int(h, "deadlineUs") - sm_int(h, "createdUs"), INT64_C(60) * 1000000);
    ok(h, COMMAND_TXN_BRANCH, "{'xid':'t','branch':'z','resource':'b'}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'child','mode':'AT','parent':'t'}");
    ask(h, QUERY_TXN_LIST, "{'mode':'AT'}");
    assert_int_equal(sm_count(h, "transactions"), 2);
    ask(h, QUERY_TXN_COUNTS, "{}");
    assert_string_equal(sm_text(h, "counts.0.mode"), "AT");
    assert_int_equal(sm_run(h, COMMAND_TXN_COMMIT, "{'xid':'t'}"), ASSENT_CONFLICT);
    ok(h, COMMAND_TXN_COMMIT, "{'xid':'child'}");
    assert_string_equal(sm_text(h, "status"), "PREPARING");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_string_equal(due(h), "cancel at://a ");
    report(h, "x", SM_OP_CANCEL);
    report(h, "y", SM_OP_CANCEL);
    report(h, "z", SM_OP_CANCEL);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
    ask(h, QUERY_STATISTICS, "{'mode':'AT'}");
    assert_int_equal(sm_uint(h, "rolledBack"), 2);
    refuses(h, {COMMAND_TXN_BEGIN, "{'mode':'NONE'}", ASSENT_INVALID, "mode: TCC, XA or AT"},
            {COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'WORKFLOW'}", ASSENT_INVALID,
             "TCC, XA, AT, SAGA or MESSAGE"});
}

/* ---- before ---- */

/* Older nodes in the cluster answer so, and all must answer alike. */
static void below_level_3_nothing_is_new(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':2}");
    refuses(h, {COMMAND_TXN_BEGIN, "{'xid':'n','mode':'AT'}", ASSENT_INVALID, "mode: TCC or XA"},
            {COMMAND_TXN_BEGIN, BRANCH("'confirmUrl':'xa://a','cancelUrl':'xa://a'"), ASSENT_INVALID,
             "confirmUrl: http:// or https://, at most 2048 bytes, no spaces"},
            {COMMAND_SAGA_SUBMIT, "{'xid':'n','steps':[{'actionUrl':'xa://a'}]}", ASSENT_INVALID,
             "actionUrl: http:// or https://, at most 2048 bytes, no spaces"},
            {COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'AT'}", ASSENT_UNSUPPORTED,
             "no AT resource registered"},
            {COMMAND_BUSINESS_EXECUTE, "{'businessType':'b','mode':'AT'}", ASSENT_UNSUPPORTED,
             "no AT resource registered"},
            {COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'WORKFLOW'}", ASSENT_INVALID,
             "mode: TCC, XA, SAGA or MESSAGE"});
}

/* A branch of a service is stored byte for byte as releases without databases store it, so that
 * replicas of both agree, and what they left opens.  The digest is of such a release. */
static void branches_of_services_are_stored_as_before(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':2}");
    ok(h, COMMAND_TXN_BEGIN,
       "{'xid':'t','branches':[{'branch':'x'," HTTP ",'payload':{'a':1},"
       "'headers':{'X-A':'1'},'retryLimit':3,'tryUrl':'http://p/t'}]}");
    ok(h, COMMAND_TXN_BRANCH, "{'xid':'t','branch':'y'," HTTP "}");
    ok(h, COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'TCC','branches':[{'branch':'x'," HTTP "}]}");
    ok(h, COMMAND_BUSINESS_EXECUTE, "{'businessType':'b','xid':'u','businessData':1}");
    assert_true(sm_digest(h->sm) == UINT64_C(0x8da05d38f2e1f1f0));
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
#define CASE(f)   cmocka_unit_test_setup_teardown(f, setup, sm_harness_teardown)
#define BEFORE(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
        CASE(a_resource_stands_in_place_of_urls),
        CASE(a_branch_knows_that_its_payload_is_business_data),
        CASE(urls_may_be_written_out),
        CASE(what_no_database_could_do_is_refused),
        CASE(a_name_too_long_for_a_database_is_refused),
        CASE(a_business_type_holds_statements),
        CASE(tries_go_by_the_names_of_the_resources),
        CASE(back_goes_what_may_have_been_tried_ahead),
        CASE(a_refusal_goes_back_alone),
        CASE(a_try_that_is_given_up_cancels_the_next_database),
        CASE(statements_that_could_not_be_executed_are_refused),
        CASE(the_bytes_of_statements_stay),
        CASE(the_application_may_finish_its_branches),
        CASE(what_it_leaves_is_called),
        CASE(an_application_resource_has_no_connection),
        CASE(a_decision_is_kept_until_an_application_has_finished_its_branch),
        CASE(a_branch_moves_to_another_resource_as_a_whole),
        CASE(at_is_a_mode_of_its_own),
        BEFORE(below_level_3_nothing_is_new),
        BEFORE(branches_of_services_are_stored_as_before),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
