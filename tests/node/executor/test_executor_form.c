/* What a call looks like: rows of work and the request they become. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "identity_vectors.h"
#include "node/executor/executor_private.h"
#include "node/executor/format/jsonrpc.h"
#include "sm_harness.h"
#include "text_file.h"

static int64_t now_us(void *data)
{
    (void)data;
    return 1700000000123000;
}

/* What every row begins with. */
static struct sm_work work(enum sm_style style, const char *mode, enum sm_op op)
{
    return (struct sm_work){
        .xid = bytes_of("g 1/é"),
        .branch = bytes_of("01"),
        .op = op,
        .token = 77,
        .style = style,
        .mode = bytes_of(mode),
        .url = bytes_of("http://h/p"),
        .callback_name = bytes_of("my flow"),
    };
}

static bool text_is(struct assent_bytes bytes, const char *s)
{
    return bytes.size == strlen(s) && memcmp(bytes.base, s, bytes.size) == 0;
}

static const char *header(const struct call_form *f, const char *name)
{
    static char value[512];
    for (uint32_t i = 0; i < f->request.n_headers; i++) {
        if (!text_is(f->headers[i].name, name))
            continue;
        memcpy(value, f->headers[i].value.base, f->headers[i].value.size);
        value[f->headers[i].value.size] = 0;
        return value;
    }
    return NULL;
}

static int open_form(struct call_form *f, const struct executor *ex, const struct sm_work *w,
                     const char **why)
{
    const struct call_form_options options = call_make_form_options(ex, w);
    return call_form_open(f, &options, w, why);
}

static int setup(void **state)
{
    struct executor *ex = calloc(1, sizeof(*ex));
    assert_non_null(ex);
    ex->config.timeout_ms = 10000;
    ex->config.now_us = now_us;
    *state = ex;
    return 0;
}

static int teardown(void **state)
{
    struct executor *ex = *state;
    signature_close(ex->config.keys);
    free(ex);
    return 0;
}

/* Calls as DTM makes them: GET without a payload except for XA, four query parameters, DTM's
 * names of operations. */
static void dtm_calls_are_what_dtm_sends(void **state)
{
    static const struct {
        const char *mode;
        enum sm_op op;
        const char *payload;
        bool get;
        const char *url, *expected;
    } rows[] = {
        {"SAGA", SM_OP_ACTION, "{}", false, "http://h/p",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=action&trans_type=saga"},
        {"SAGA", SM_OP_COMPENSATE, "", true, "http://h/p?a=b",
         "http://h/p?a=b&branch_id=01&gid=g+1%2F%C3%A9&op=compensate&trans_type=saga"},
        {"TCC", SM_OP_CONFIRM, "", true, "http://h/p?",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=confirm&trans_type=tcc"},
        {"TCC", SM_OP_CANCEL, "1", false, "http://h/p#x",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=cancel&trans_type=tcc"},
        {"TCC", SM_OP_TRY, "1", false, "http://h/p",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=try&trans_type=tcc"},
        {"AT", SM_OP_CONFIRM, "1", false, "http://h/p",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=confirm&trans_type=tcc"},
        {"XA", SM_OP_CONFIRM, "", false, "http://h",
         "http://h?branch_id=01&gid=g+1%2F%C3%A9&op=commit&trans_type=xa"},
        {"XA", SM_OP_CANCEL, "", false, "http://h/p?gid=x",
         "http://h/p?gid=x&branch_id=01&gid=g+1%2F%C3%A9&op=rollback&trans_type=xa"},
        {"MESSAGE", SM_OP_ACTION, "1", false, "http://h/p",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=action&trans_type=msg"},
        {"MESSAGE", SM_OP_QUERY, "", true, "http://h/p",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=msg&trans_type=msg"},
        {"WORKFLOW", SM_OP_CALLBACK, "AA==", false, "http://h/p",
         "http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=my+flow&trans_type=workflow"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct call_form f;
        const char *why = NULL;
        struct sm_work w = work(SM_STYLE_DTM, rows[i].mode, rows[i].op);
        w.payload = bytes_of(rows[i].payload);
        w.url = bytes_of(rows[i].url);
        assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
        assert_true(text_is(f.request.url, rows[i].expected));
        assert_int_equal(f.request.get, rows[i].get);
        assert_true(text_is(f.request.body, rows[i].payload));
        assert_string_equal(header(&f, "Content-Type"), "application/json");
        assert_string_equal(header(&f, "Accept"), "application/json");
        assert_int_equal(f.request.timeout_ms, 3000);
        assert_int_equal(f.request.redirects, CALLER_REDIRECTS_ANY);
        call_form_close(&f);
    }
}

#define TRACE_ID "0af7651916cd43dd8448eb211c80319c"
#define TRACE    "00-" TRACE_ID "-b7ad6b7169203331-01"

/* W3C Trace Context, 3.2: whoever gets another one ignores it, or takes it for a trace that is none. */
static void a_malformed_trace_is_not_passed_on(void **state)
{
    static const struct {
        const char *text;
        bool passed;
    } rows[] = {
        {TRACE, true},
        {"00-" TRACE_ID "-b7ad6b7169203331-00", true},
        {"cc-" TRACE_ID "-b7ad6b7169203331-01", true},
        {"cc-" TRACE_ID "-b7ad6b7169203331-01-what.comes", true},
        {"00-" TRACE_ID "-b7ad6b7169203331-01-more", false},
        {"cc-" TRACE_ID "-b7ad6b7169203331-01.more", false},
        {"cc-" TRACE_ID "-b7ad6b7169203331-01-a\r\nX: y", false},
        {"ff-" TRACE_ID "-b7ad6b7169203331-01", false},
        {"00-00000000000000000000000000000000-b7ad6b7169203331-01", false},
        {"00-" TRACE_ID "-0000000000000000-01", false},
        {"00-0AF7651916CD43DD8448EB211C80319C-b7ad6b7169203331-01", false},
        {"00-" TRACE_ID "_b7ad6b7169203331-01", false},
        {"00-" TRACE_ID "-b7ad6b7169203331-0", false},
        {"00-mine", false},
        {"", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct call_form f;
        const char *why = NULL;
        struct sm_work w = work(SM_STYLE_NATIVE, "TCC", SM_OP_CONFIRM);
        w.traceparent = bytes_of(rows[i].text);
        w.tracestate = bytes_of("a=1");
        assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
        if ((header(&f, "traceparent") != NULL) != rows[i].passed ||
            (header(&f, "tracestate") != NULL) != rows[i].passed)
            fail_msg("row %zu: %s", i, rows[i].text);
        call_form_close(&f);
    }
}

static void native_calls_carry_everything_in_headers(void **state)
{
    static const struct {
        enum sm_op op;
        const char *name;
    } rows[] = {
        {SM_OP_CONFIRM, "confirm"},       {SM_OP_CANCEL, "cancel"}, {SM_OP_ACTION, "action"},
        {SM_OP_COMPENSATE, "compensate"}, {SM_OP_TRY, "try"},       {SM_OP_QUERY, "query"},
        {SM_OP_CALLBACK, "callback"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct call_form f;
        const char *why = NULL;
        struct sm_work w = work(SM_STYLE_NATIVE, "XA", rows[i].op);
        w.xid = bytes_of("shop\x1ftxn");
        w.attempt = 3;
        w.timeout_ms = 42;
        w.traceparent = bytes_of(TRACE);
        assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
        assert_true(text_is(f.request.url, "http://h/p"));
        assert_false(f.request.get);
        assert_string_equal(header(&f, "Assent-Op"), rows[i].name);
        assert_string_equal(header(&f, "Assent-Xid"), "txn");
        assert_string_equal(header(&f, "Assent-Namespace"), "shop");
        assert_string_equal(header(&f, "Assent-Branch"), "01");
        assert_string_equal(header(&f, "Assent-Token"), "77");
        assert_string_equal(header(&f, "Assent-Attempt"), "3");
        assert_string_equal(header(&f, "Assent-Mode"), "XA");
        assert_string_equal(header(&f, "Assent-Body"), "payload");
        assert_string_equal(header(&f, "traceparent"), TRACE);
        assert_null(header(&f, "Assent-Signature"));
        assert_null(header(&f, "Assent-Prepared-Id"));
        assert_null(header(&f, "Assent-Incarnation"));
        assert_int_equal(f.request.timeout_ms, 42);
        assert_int_equal(f.request.redirects, CALLER_REDIRECTS_SAME);
        call_form_close(&f);
    }
    struct call_form f;
    const char *why = NULL;
    struct sm_work w = work(SM_STYLE_NATIVE, "TCC", SM_OP_CONFIRM);
    w.traceparent = bytes_of("a\nb");
    w.prepared_id = bytes_of("assent:1f3a9c04b2d7:t:b");
    w.incarnation = (struct incarnation){.token = 100, .cluster = 1};
    assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
    assert_null(header(&f, "Assent-Namespace"));
    assert_string_equal(header(&f, "Assent-Prepared-Id"), "assent:1f3a9c04b2d7:t:b");
    assert_string_equal(header(&f, "Assent-Incarnation"), "0000100000000034");
    assert_null(header(&f, "traceparent")); /* no header may be made of it */
    assert_int_equal(f.request.timeout_ms, 10000);
    call_form_close(&f);
    w = work(SM_STYLE_NATIVE, "MESSAGE", SM_OP_ACTION);
    w.url = bytes_of("kafka://events/orders");
    assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
    assert_null(header(&f, "Assent-Mode"));
    assert_null(header(&f, "Assent-Body"));
    call_form_close(&f);
}

/* What a header cannot carry as it is arrives percent-encoded, and whoever reads it is told. */
static void ids_reach_participants_unchanged(void **state)
{
    static const struct {
        const char *xid, *branch, *sent_xid, *sent_branch;
        bool encoded;
    } rows[] = {
        {"order 1%+/", "a b", "order 1%+/", "a b", false},
        {" order", "a b+%", "%20order", "a%20b%2B%25", true},
        {"order ", "01", "order%20", "01", true},
        {"q", "\xc3\xa9", "q", "%C3%A9", true},
        {"shop\x1f"
         "caf\xc3\xa9",
         "01", "caf%C3%A9", "01", true},
        {"华东\x1f"
         "a:b",
         "01", "a%3Ab", "01", true},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct call_form f;
        const char *why = NULL;
        struct sm_work w = work(SM_STYLE_NATIVE, "TCC", SM_OP_CONFIRM);
        w.xid = bytes_of(rows[i].xid);
        w.branch = bytes_of(rows[i].branch);
        assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
        assert_string_equal(header(&f, "Assent-Xid"), rows[i].sent_xid);
        assert_string_equal(header(&f, "Assent-Branch"), rows[i].sent_branch);
        if (rows[i].encoded)
            assert_string_equal(header(&f, "Assent-Encoding"), "percent");
        else
            assert_null(header(&f, "Assent-Encoding"));
        call_form_close(&f);
    }
}

static void json_rpc_branches_get_one_object(void **state)
{
    static const struct {
        const char *url, *payload, *body;
    } rows[] = {
        {"http://h/rpc?method=Stock.Take", "{\"n\":1.50}",
         "{\"jsonrpc\":\"2.0\",\"id\":\"77-0\",\"method\":\"Stock.Take\",\"params\":{\"n\":1.50,"
         "\"gid\":\"q\\\"\",\"trans_type\":\"saga\",\"branch_id\":\"01\",\"op\":\"action\"}}"},
        {"http://h/rpc?a=1&method=a%20b+c%zz&method=d#method=e", " { } ",
         "{\"jsonrpc\":\"2.0\",\"id\":\"77-0\",\"method\":\"a b c%zz\",\"params\":{\"gid\":\"q\\\"\","
         "\"trans_type\":\"saga\",\"branch_id\":\"01\",\"op\":\"action\"}}"},
        {"http://h/rpc?method=m", "",
         "{\"jsonrpc\":\"2.0\",\"id\":\"77-0\",\"method\":\"m\",\"params\":{\"gid\":\"q\\\"\","
         "\"trans_type\":\"saga\",\"branch_id\":\"01\",\"op\":\"action\"}}"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct call_form f;
        const char *why = NULL;
        struct sm_work w = work(i == 1 ? SM_STYLE_NATIVE : SM_STYLE_DTM, "SAGA", SM_OP_ACTION);
        w.xid = bytes_of("q\"");
        w.protocol = SM_PROTOCOL_JSON_RPC;
        w.url = bytes_of(rows[i].url);
        w.payload = bytes_of(rows[i].payload);
        assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
        assert_true(f.jsonrpc && f.request.keep_max > 0 && !f.request.get);
        assert_null(header(&f, "Assent-Body"));
        assert_true(text_is(f.request.url, rows[i].url)); /* nothing is appended */
        assert_string_equal(f.body, rows[i].body);
        assert_int_equal(f.request.body.size, strlen(f.body));
        call_form_close(&f);
    }
}

static void json_rpc_needs_a_method_and_an_object(void **state)
{
    static const struct {
        const char *url, *payload, *why;
    } rows[] = {
        {"http://h/method", "{}", "the URL of a JSON-RPC branch has no query parameter `method`"},
        {"http://h/?method=", "{}", "the URL of a JSON-RPC branch has no query parameter `method`"},
        {"http://h/?method=m", "[1]", "the payload of a JSON-RPC branch must be an object"},
        {"http://h/?method=m", "{", "the payload of a JSON-RPC branch must be an object"},
        {"http://h/?method=m", "{},\"method\":\"other\",\"params\":{\"a\":1}",
         "the payload of a JSON-RPC branch must be an object"},
    };
    struct call_form f;
    const char *why = NULL;
    struct sm_work w = work(SM_STYLE_DTM, "SAGA", SM_OP_ACTION);
    w.protocol = SM_PROTOCOL_JSON_RPC;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        w.url = bytes_of(rows[i].url);
        w.payload = bytes_of(rows[i].payload);
        assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_INVALID);
        assert_string_equal(why, rows[i].why);
        call_form_close(&f);
    }
    w.url = bytes_of("http://h/rpc"); /* DTM's rule: plain HTTP then */
    assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
    assert_false(f.jsonrpc);
    assert_non_null(memmem(f.request.url.base, f.request.url.size, "?branch_id=", 11));
    call_form_close(&f);
}

static void the_longest_url_still_takes_its_parameters(void **state)
{
    char url[ASSENT_URL_BYTES_MAX + 1], xid[ASSENT_XID_BYTES_MAX + 1];
    memset(url, 'u', sizeof(url) - 1);
    memcpy(url, "http://", 7);
    url[sizeof(url) - 1] = 0;
    memset(xid, '%', sizeof(xid) - 1);
    xid[sizeof(xid) - 1] = 0;
    struct sm_work w = work(SM_STYLE_DTM, "WORKFLOW", SM_OP_CALLBACK);
    struct call_form f;
    const char *why = NULL;
    w.url = bytes_of(url);
    w.xid = w.branch = w.callback_name = bytes_of(xid);
    assert_int_equal(open_form(&f, *state, &w, &why), ASSENT_OK);
    call_form_close(&f);
}

/* A file with a key; `rule` signs calls below `prefix` with it. */
static void make_key(char path[], const char *prefix, char rule[100])
{
    text_file(path, "0123456789abcdef\n");
    snprintf(rule, 100, "%s=%s", prefix, path);
}

/* RFC 4231 has no case of our form, so the values are openssl's:
 *   printf '1700000000123\nGET\n/p?a=1\norder-17\n\n\ndebit\nconfirm\n184320\n09cmn1j3f5fjh500\n' |
 *       openssl dgst -sha256 -hmac 0123456789abcdef */
static void a_signature_is_over_what_is_sent(void **state)
{
    static const struct {
        const char *url, *method, *body, *v3;
    } rows[] = {
        {"http://h/p?a=1#f", "GET", "", "8f11781b41a99e73ab0e2f3fdaaf9380d35e3f499cbe5cb35a41800e1c226fc3"},
        {"https://h:1/x/y", "POST", "{\"a\":1}",
         "6c9be131adf2a03fe1d3867c8d6b57c3b404bf85702670658c49530400872ea2"},
        {"http://h?a", "POST", "b", "e94ef0c51e1c1ad909ff5516776bd408807d6071c0b6857c4512b9c13461748a"},
    };
    char path[] = "/tmp/assent-key-XXXXXX", other[] = "/tmp/assent-key-XXXXXX", rule[2][100], err[256];
    char *rules[2] = {rule[0], rule[1]};
    (void)state;
    make_key(path, "http://h", rule[0]);
    make_key(other, "https://h:1/x", rule[1]);
    struct signature_keys *keys;
    assert_true(signature_open(&keys, rules, 2, err, sizeof(err)));
    struct signature_call call = {.headers = {bytes_of("order-17"),
                                              {0},
                                              {0},
                                              bytes_of("debit"),
                                              bytes_of("confirm"),
                                              bytes_of("184320"),
                                              bytes_of("09cmn1j3f5fjh500")}};
    char value[SIGNATURE_BYTES_MAX], expected[SIGNATURE_BYTES_MAX];
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        snprintf(expected, sizeof(expected), "t=1700000000123,v3=%s", rows[i].v3);
        call.url = bytes_of(rows[i].url);
        call.method = rows[i].method;
        call.body = bytes_of(rows[i].body);
        assert_true(signature_make(keys, &call, 1700000000123, value));
        assert_string_equal(value, expected);
    }
    static const char *const elsewhere[] = {"http://h.evil/p", "http://h:81/p", "https://h:1/xy",
                                            "http://H/p", "http:"};
    for (size_t i = 0; i < sizeof(elsewhere) / sizeof(elsewhere[0]); i++) {
        call.url = bytes_of(elsewhere[i]);
        assert_false(signature_make(keys, &call, 1, value));
    }
    signature_close(keys);
    unlink(path);
    unlink(other);
}

static void the_published_signatures_hold(void **state)
{
    enum { METHOD = 1, TARGET, HEADERS, BODY = HEADERS + SIGNATURE_HEADERS, SIGNATURE };
    char path[] = "/tmp/assent-key-XXXXXX", rule[100], err[256], url[256], value[SIGNATURE_BYTES_MAX];
    char *rules[1] = {rule};
    (void)state;
    make_key(path, "http://h", rule);
    struct signature_keys *keys;
    assert_true(signature_open(&keys, rules, 1, err, sizeof(err)));
    struct vectors v = {.file = NULL};
    int checked = 0;
    while (vectors_next(&v)) {
        if (!vectors_is(&v, "signature"))
            continue;
        snprintf(url, sizeof(url), "http://h%s", v.column[TARGET]);
        struct signature_call call = {
            .url = bytes_of(url), .method = v.column[METHOD], .body = bytes_of(v.column[BODY])};
        for (int i = 0; i < SIGNATURE_HEADERS; i++)
            call.headers[i] = bytes_of(v.column[HEADERS + i]);
        assert_true(signature_make(keys, &call, 1700000000123, value));
        assert_string_equal(value, v.column[SIGNATURE]);
        checked++;
    }
    assert_true(checked >= 4);
    signature_close(keys);
    unlink(path);
}

/* Each header that it covers changes it. */
static void no_signature_fits_another_call(void **state)
{
    char path[] = "/tmp/assent-key-XXXXXX", rule[100], err[256];
    char *rules[1] = {rule}, first[SIGNATURE_BYTES_MAX], value[SIGNATURE_BYTES_MAX];
    (void)state;
    make_key(path, "http://h", rule);
    struct signature_keys *keys;
    assert_true(signature_open(&keys, rules, 1, err, sizeof(err)));
    struct signature_call call = {.url = bytes_of("http://h/p"), .method = "POST"};
    assert_true(signature_make(keys, &call, 1, first));
    for (int i = 0; i < SIGNATURE_HEADERS; i++) {
        struct signature_call another = call;
        another.headers[i] = bytes_of("x");
        assert_true(signature_make(keys, &another, 1, value));
        assert_string_not_equal(value, first);
        snprintf(first, sizeof(first), "%s", value);
    }
    signature_close(keys);
    unlink(path);
}

static void a_call_is_signed_as_it_is_sent(void **state)
{
    struct executor *ex = *state;
    char path[] = "/tmp/assent-key-XXXXXX", rule[100], err[256], expected[SIGNATURE_BYTES_MAX];
    char *rules[1] = {rule};
    make_key(path, "http://h/", rule);
    assert_true(signature_open(&ex->config.keys, rules, 1, err, sizeof(err)));
    struct sm_harness h;
    sm_harness_open(&h); /* its log's time is part of the clock */
    ex->config.sm = h.sm;
    struct sm_work w = work(SM_STYLE_DTM, "SAGA", SM_OP_ACTION);
    struct call_form f;
    const char *why = NULL;
    assert_int_equal(open_form(&f, ex, &w, &why), ASSENT_OK);
    struct signature_call call = {
        .url = bytes_of("http://h/p?branch_id=01&gid=g+1%2F%C3%A9&op=action&trans_type=saga"),
        .method = "GET",
        .headers = {bytes_of("g%201%2F%C3%A9"),
                    {0},
                    bytes_of("percent"),
                    bytes_of("01"),
                    bytes_of("action"),
                    bytes_of("77")}};
    assert_true(signature_make(ex->config.keys, &call, executor_now_us(ex) / 1000, expected));
    assert_string_equal(header(&f, "Assent-Signature"), expected);
    call_form_close(&f);
    sm_harness_close(&h);
    unlink(path);
}

static void only_http_calls_have_the_signature_of_their_sender(void **state)
{
    static const struct {
        const char *url;
        bool is_signed;
    } rows[] = {{"https://h/p", true}, {"grpc://h:1/a.B/C", false}, {"kafka://events/orders", false}};
    const struct call_form_options options = {.signed_ms = 1, .timeout_ms = 1000};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct sm_work w = work(SM_STYLE_NATIVE, "MESSAGE", SM_OP_ACTION);
        struct call_form f;
        const char *why = NULL;
        w.url = bytes_of(rows[i].url);
        w.sender_key = bytes_of("0123456789abcdef0123456789abcdef");
        assert_int_equal(call_form_open(&f, &options, &w, &why), ASSENT_OK);
        assert_int_equal(header(&f, "Assent-Sender-Signature") != NULL, rows[i].is_signed);
        assert_null(header(&f, "Assent-Signature"));
        call_form_close(&f);
    }
}

static void keys_are_checked(void **state)
{
    static const struct {
        const char *key; /* of the file; NULL: none */
        const char *rule, *part;
    } rows[] = {
        {"0123456789abcde", "http://h=%s", "a key has 16 to 4096 bytes"},
        {NULL, "http://h=/nonexistent/key", "/nonexistent/key: No such file"},
        {NULL, "http://h=", "takes <namespace>@<beginning of the URL"},
        {NULL, "=/etc/hostname", "takes <namespace>@<beginning of the URL"},
        {NULL, "h=/etc/hostname", "takes <namespace>@<beginning of the URL"},
        {NULL, "http://h", "takes <namespace>@<beginning of the URL"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char path[] = "/tmp/assent-key-XXXXXX", rule[100], err[256] = "";
        char *rules[1] = {rule};
        struct signature_keys *keys;
        text_file(path, "%s\n", rows[i].key != NULL ? rows[i].key : "");
        snprintf(rule, sizeof(rule), "%s", rows[i].rule);
        if (rows[i].key != NULL)
            snprintf(rule, sizeof(rule), "http://h=%s", path);
        assert_false(signature_open(&keys, rules, 1, err, sizeof(err)));
        assert_non_null(strstr(err, rows[i].part));
        assert_null(keys);
        unlink(path);
    }
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    static const struct CMUnitTest tests[] = {
        T(dtm_calls_are_what_dtm_sends),
        T(a_malformed_trace_is_not_passed_on),
        T(native_calls_carry_everything_in_headers),
        T(ids_reach_participants_unchanged),
        T(json_rpc_branches_get_one_object),
        T(json_rpc_needs_a_method_and_an_object),
        T(the_longest_url_still_takes_its_parameters),
        T(a_signature_is_over_what_is_sent),
        T(the_published_signatures_hold),
        T(no_signature_fits_another_call),
        T(a_call_is_signed_as_it_is_sent),
        T(only_http_calls_have_the_signature_of_their_sender),
        T(keys_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
