/* Claims about the server of the native protocol. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "common/codec/frame.h"
#include "node/api/rpc/rpc.h"
#include "node/seal/seal.h"
#include "nodes.h"
#include "sm_harness.h"
#include "text_file.h"

#define TOKEN "a token that only the test knows"

static char token_file[] = "/tmp/assent-token-XXXXXX";

const struct nodes nodes = {.n = 2,
                            .options = {"--rpc-inflight", "64", "--rpc-connections", "8", "--http-read-s",
                                        "1", "--admin-token-file", token_file}};

static int start(void **state)
{
    text_file(token_file, TOKEN);
    nodes_start(state);
    return 0;
}

static int stop(void **state)
{
    unlink(token_file);
    return nodes_stop(state);
}

/* ---- a client of frames ---- */

struct native {
    struct client c;
    struct codec_writer w;
    struct codec_arena arena;
    size_t taken; /* bytes of the last frame, dropped by the next */
    enum frame_kind kind;
    uint64_t id;
    const struct codec_node *list;
};

static void flush(struct native *n)
{
    struct assent_bytes b = codec_written(&n->w);
    client_send(&n->c, b.base, b.size);
    codec_writer_reset(&n->w);
}

/* Wait for a frame; false when the connection closes first. */
static bool next(struct native *n)
{
    if (n->taken > 0) {
        n->c.size -= n->taken;
        memmove(n->c.in, n->c.in + n->taken, n->c.size);
        n->taken = 0;
    }
    for (;;) {
        struct assent_bytes body;
        int64_t size = frame_next((struct assent_bytes){(uint8_t *)n->c.in, n->c.size}, &body);
        assert_true(size >= 0);
        if (size > 0) {
            n->taken = (size_t)size;
            assert_true(frame_decode(&n->arena, body, &n->kind, &n->id, &n->list));
            return true;
        }
        if (!client_more(&n->c))
            return false;
    }
}

static void put_hello(struct native *n, const char *magic, uint64_t version)
{
    size_t mark = frame_open(&n->w, FRAME_HELLO, 1, 3);
    codec_cstr(&n->w, magic);
    codec_uint(&n->w, version);
    codec_cstr(&n->w, "test");
    frame_close(&n->w, mark);
}

static void connect_raw(struct native *n, int node)
{
    memset(n, 0, sizeof *n);
    codec_writer_init(&n->w);
    codec_arena_init(&n->arena);
    client_open(&n->c, &h, node, true);
}

static void connect_native(struct native *n, int node)
{
    connect_raw(n, node);
    put_hello(n, "assent", FRAME_VERSION);
    flush(n);
    assert_true(next(n));
    assert_int_equal(n->kind, FRAME_WELCOME);
}

static void disconnect(struct native *n)
{
    client_close(&n->c);
    codec_writer_close(&n->w);
    codec_arena_close(&n->arena);
    harness_settle(&h);
}

static void put_bin(struct native *n, enum frame_kind kind, uint64_t id, struct codec_writer *inner)
{
    size_t mark = frame_open(&n->w, kind, id, kind == FRAME_QUERY ? 2 : 1);
    codec_bin(&n->w, codec_written(inner));
    if (kind == FRAME_QUERY)
        codec_bool(&n->w, false);
    frame_close(&n->w, mark);
    codec_writer_close(inner);
}

static void put_command(struct native *n, uint64_t id, uint32_t type, const char *name)
{
    struct codec_writer inner;
    struct command_session none = {.kind = SESSION_NONE};
    codec_writer_init(&inner);
    command_begin(&inner, type, &none, 1);
    codec_cstr(&inner, name);
    put_bin(n, FRAME_COMMAND, id, &inner);
}

static void put_query(struct native *n, uint64_t id, const char *name)
{
    struct codec_writer inner;
    struct command_session none = {.kind = SESSION_NONE};
    codec_writer_init(&inner);
    command_begin(&inner, QUERY_LAMPORT, &none, 1);
    codec_cstr(&inner, name);
    put_bin(n, FRAME_QUERY, id, &inner);
}

static void put_login(struct native *n, uint64_t id, const char *token)
{
    size_t mark = frame_open(&n->w, FRAME_LOGIN, id, 1);
    codec_cstr(&n->w, token);
    frame_close(&n->w, mark);
}

static void put_tso(struct native *n, uint64_t id, uint64_t count, bool strict)
{
    size_t mark = frame_open(&n->w, FRAME_TSO, id, 2);
    codec_uint(&n->w, count);
    codec_bool(&n->w, strict);
    frame_close(&n->w, mark);
}

/* ---- claims ---- */

static void the_greeting_tells_who_leads(void **state)
{
    (void)state;
    struct native n;
    connect_native(&n, 1);
    assert_int_equal(codec_as_uint(codec_at(n.list, 2)), FRAME_VERSION);
    assert_int_equal(codec_as_uint(codec_at(n.list, 3)), 0xc0ffee);
    assert_int_equal(codec_as_uint(codec_at(n.list, 4)), 2);
    struct assent_bytes leader = codec_as_bytes(codec_at(n.list, 5));
    const char *address = rpc_address(h.node[0].rpc);
    assert_int_equal(leader.size, strlen(address));
    assert_memory_equal(leader.base, address, leader.size);
    assert_false(codec_as_bool(codec_at(n.list, 6)));
    disconnect(&n);
}

static void pipelined_commands_are_all_answered(void **state)
{
    (void)state;
    enum { COMMANDS = 500 }; /* many times what may be under way */
    static bool seen[COMMANDS + 10];
    struct native n;
    connect_native(&n, 0);
    for (uint64_t i = 10; i < COMMANDS + 10; i++)
        put_command(&n, i, COMMAND_LAMPORT_TICK, "pipe");
    flush(&n);
    for (int i = 0; i < COMMANDS; i++) {
        assert_true(next(&n));
        assert_int_equal(n.kind, FRAME_RESULT);
        assert_in_range(n.id, 10, COMMANDS + 9);
        assert_false(seen[n.id]);
        seen[n.id] = true;
        const struct codec_node *result = codec_at(n.list, 4);
        assert_int_equal(codec_as_uint(codec_at(result, 0)), ASSENT_OK);
        assert_true(codec_as_uint(codec_at(n.list, 2)) > 0);
    }
    put_query(&n, 5, "pipe");
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.id, 5);
    assert_int_equal(codec_as_uint(codec_get(codec_at(codec_at(n.list, 4), 1), "value")), COMMANDS);
    disconnect(&n);
}

static void a_follower_names_the_leader_but_answers_queries(void **state)
{
    (void)state;
    struct native n;
    connect_native(&n, 1);
    put_command(&n, 7, COMMAND_LAMPORT_TICK, "x");
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_FAILED);
    assert_int_equal(n.id, 7);
    assert_int_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_NOT_LEADER);
    assert_int_equal(codec_kind(codec_at(n.list, 4)), CODEC_TEXT);
    put_tso(&n, 8, 1, true);
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_NOT_LEADER);
    put_query(&n, 9, "pipe");
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_RESULT);
    disconnect(&n);
}

static void timestamps_never_fall(void **state)
{
    (void)state;
    struct native n;
    uint64_t last = 0;
    connect_native(&n, 0);
    for (uint64_t i = 0; i < 50; i++)
        put_tso(&n, i, 1000, i % 2 == 0);
    flush(&n);
    uint64_t firsts[50];
    for (int i = 0; i < 50; i++) {
        assert_true(next(&n));
        assert_int_equal(n.kind, FRAME_TSO_OK);
        firsts[n.id] = codec_as_uint(codec_at(n.list, 2));
        assert_int_equal(codec_as_uint(codec_at(n.list, 3)), 1000);
    }
    for (int i = 0; i < 50; i += 2) { /* those of one kind come in order */
        assert_true(firsts[i] > last);
        last = firsts[i] + 999;
    }
    put_tso(&n, 99, 0, true);
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_FAILED);
    assert_int_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_INVALID);
    disconnect(&n);
}

static void refusals_and_bad_commands_are_told_apart(void **state)
{
    (void)state;
    struct native n;
    connect_native(&n, 0);
    put_command(&n, 1, COMMAND_TXN_COMMIT, "no-such-xid"); /* a refusal of the state machine */
    put_command(&n, 2, COMMAND_LAMPORT_TICK, "");          /* refused before it is proposed */
    put_command(&n, 3, COMMAND_TSO_WINDOW, "1");           /* internal */
    struct codec_writer inner;
    codec_writer_init(&inner);
    codec_byte(&inner, 0xc1);
    put_bin(&n, FRAME_COMMAND, 4, &inner);
    flush(&n);
    for (int i = 0; i < 4; i++) {
        assert_true(next(&n));
        if (n.id == 1) {
            assert_int_equal(n.kind, FRAME_RESULT);
            assert_int_equal(codec_as_uint(codec_at(codec_at(n.list, 4), 0)), ASSENT_TXN_NOT_FOUND);
        } else {
            assert_int_equal(n.kind, FRAME_FAILED);
            assert_int_not_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_OK);
        }
    }
    disconnect(&n);
}

static int send_natively(struct native *n, uint32_t type, const char *args)
{
    const struct command_session session = {.ns = bytes_of("native")};
    struct codec_writer inner;
    codec_writer_init(&inner);
    sm_encode(&inner, false, type, &session, args);
    put_bin(n, FRAME_COMMAND, 1, &inner);
    flush(n);
    assert_true(next(n));
    return (int)codec_as_uint(n->kind == FRAME_FAILED ? codec_at(n->list, 2)
                                                      : codec_at(codec_at(n->list, 4), 0));
}

/* Each protocol works in a namespace of its own, so both meet the same state. */
static void http_and_the_native_protocol_give_the_same_codes(void **state)
{
    (void)state;
    static const struct {
        uint32_t type;
        const char *path, *args;
        int code;
    } rows[] = {
        {COMMAND_BUSINESS_EXECUTE, "/business/fee/execute", "{'businessType':'fee'}", ASSENT_NOT_FOUND},
        {COMMAND_BUSINESS_PUT, "/business/fee",
         "{'businessType':'fee','mode':'SAGA','steps':[{'branch':'paid','acknowledgeMs':3600000}],"
         "'parameters':[{'name':'amount','type':'integer'}]}",
         ASSENT_OK},
        {COMMAND_BUSINESS_EXECUTE, "/business/fee/execute",
         "{'businessType':'fee','xid':'fee-1','businessData':{'amount':5}}", ASSENT_OK},
        {COMMAND_BUSINESS_EXECUTE, "/business/fee/execute",
         "{'businessType':'fee','businessData':{'amount':'five'}}", ASSENT_INVALID},
        {COMMAND_BUSINESS_EXECUTE, "/business/fee/execute",
         "{'businessType':'fee','xid':'fee-1','businessData':{'amount':6}}", ASSENT_EXISTS},
        {COMMAND_MESSAGE_CANCEL, "/transaction/message/cancel", "{'xid':'fee-1'}", ASSENT_CONFLICT},
        {COMMAND_BRANCH_ACKNOWLEDGE, "/transaction/acknowledge",
         "{'xid':'fee-2','branch':'paid','outcome':'success'}", ASSENT_TXN_NOT_FOUND},
        {COMMAND_TXN_BEGIN, "/transaction/begin", "{'xid':'t'}", ASSENT_OK},
        {COMMAND_TXN_COMMIT, "/transaction/commit", "{'xid':'t'}", ASSENT_OK},
        {COMMAND_TXN_ROLLBACK, "/transaction/rollback", "{'xid':'t'}", ASSENT_TXN_DECIDED},
        {COMMAND_QUOTA_PUT, "/quota", "{'openTransactions':1}", ASSENT_OK},
        {COMMAND_TXN_BEGIN, "/transaction/begin", "{'xid':'u'}", ASSENT_QUOTA_EXCEEDED},
    };
    struct native n;
    connect_native(&n, 0);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char path[64], body[256], expected[64] = "\"success\":true";
        snprintf(path, sizeof path, "/api/v1%s", rows[i].path);
        snprintf(body, sizeof body, "%s", rows[i].args);
        for (char *quote = body; (quote = strchr(quote, '\'')) != NULL;)
            *quote = '"';
        if (rows[i].code != ASSENT_OK)
            snprintf(expected, sizeof expected, "\"code\":\"%s\"", assent_error_name(rows[i].code));
        struct reply reply = http_call(&h, 0, "POST", path, "X-Assent-Namespace: http\r\n", body);
        reply_expect(reply, reply.status, expected);
        assert_string_equal(assent_error_name(send_natively(&n, rows[i].type, rows[i].args)),
                            assent_error_name(rows[i].code));
    }
    disconnect(&n);
}

static void what_is_no_frame_ends_the_connection(void **state)
{
    (void)state;
    static const struct {
        const char *bytes;
        size_t size;
        bool greeted;
    } rows[] = {
        {"GET / HTTP/1.1\r\nHost: x\r\n\r\n", 27, false},
        {"\0\0\0\0", 4, false},
        {"\xff\xff\xff\xff", 4, true},
        {"\0\0\0\1\xc1", 5, false},
        {"\0\0\0\3\x92\x03\x01", 7, true},  /* COMMAND without its value */
        {"\0\0\0\3\x92\x63\x01", 7, true},  /* unknown kind */
        {"\0\0\0\3\x92\x09\x01", 7, false}, /* PING before HELLO */
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct native n;
        if (rows[i].greeted)
            connect_native(&n, 0);
        else
            connect_raw(&n, 0);
        client_send(&n.c, rows[i].bytes, rows[i].size);
        bool failed = next(&n) && n.kind == FRAME_FAILED;
        assert_true(failed);
        assert_int_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_PROTOCOL);
        assert_false(next(&n));
        assert_true(n.c.closed);
        disconnect(&n);
    }
}

static void other_versions_are_refused(void **state)
{
    (void)state;
    static const struct {
        const char *magic;
        uint64_t version;
    } rows[] = {{"assent", 0}, {"other!", 1}, {"", 1}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct native n;
        connect_raw(&n, 0);
        put_hello(&n, rows[i].magic, rows[i].version);
        flush(&n);
        assert_true(next(&n));
        assert_int_equal(n.kind, FRAME_FAILED);
        assert_false(next(&n));
        disconnect(&n);
    }
}

/* A client that speaks newer versions too goes on with the newest of ours. */
static void a_newer_client_is_met_at_our_version(void **state)
{
    (void)state;
    struct native n;
    connect_raw(&n, 0);
    put_hello(&n, "assent", FRAME_VERSION + 3);
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_WELCOME);
    assert_int_equal(codec_as_uint(codec_at(n.list, 2)), FRAME_VERSION);
    disconnect(&n);
}

static void a_connection_for_another_cluster_is_refused(void **state)
{
    (void)state;
    struct native n;
    struct cluster_identity own;
    connect_native(&n, 0);
    frame_write_cluster(&n.w, 2, &(struct cluster_identity){"0123456789abcdef", ""});
    put_command(&n, 3, COMMAND_LAMPORT_TICK, "foreign");
    flush(&n);
    assert_true(next(&n) && n.kind == FRAME_CLUSTER && frame_read_cluster(n.list, &own));
    assert_true(next(&n) && n.kind == FRAME_FAILED);
    assert_int_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_FOREIGN);
    frame_write_cluster(&n.w, 4, &own);
    put_command(&n, 5, COMMAND_LAMPORT_TICK, "foreign");
    flush(&n);
    assert_true(next(&n) && next(&n) && n.kind == FRAME_RESULT);
    assert_int_equal(codec_as_uint(codec_get(codec_at(codec_at(n.list, 4), 1), "value")), 1);
    disconnect(&n);
}

static void connections_are_limited(void **state)
{
    (void)state;
    struct native n[8], more;
    for (int i = 0; i < 8; i++)
        connect_native(&n[i], 0);
    connect_raw(&more, 0);
    assert_false(next(&more));
    disconnect(&more);
    for (int i = 0; i < 8; i++)
        disconnect(&n[i]);
}

static void answers_to_a_gone_client_are_dropped(void **state)
{
    (void)state;
    struct native n;
    fake_hold(h.node[0].log);
    connect_native(&n, 0);
    for (uint64_t i = 0; i < 10; i++)
        put_command(&n, i, COMMAND_LAMPORT_TICK, "gone");
    flush(&n);
    harness_settle(&h);
    disconnect(&n);
    fake_release(h.node[0].log, ASSENT_OK);
    harness_settle(&h);
    struct rpc_metrics m;
    rpc_metrics(h.node[0].rpc, &m);
    assert_int_equal(m.in_flight, 0);
    connect_native(&n, 0);
    size_t mark = frame_open(&n.w, FRAME_PING, 77, 0);
    frame_close(&n.w, mark);
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_PONG);
    assert_true(codec_as_bool(codec_at(n.list, 3)));
    disconnect(&n);
}

static void a_lost_command_is_an_unknown_outcome(void **state)
{
    (void)state;
    struct native n;
    connect_native(&n, 0);
    fake_hold(h.node[0].log);
    put_command(&n, 1, COMMAND_LAMPORT_TICK, "lost");
    flush(&n);
    harness_settle(&h);
    fake_release(h.node[0].log, ASSENT_UNKNOWN_OUTCOME);
    assert_true(next(&n));
    assert_int_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_UNKNOWN_OUTCOME);
    disconnect(&n);
}

static void put_lock_query(struct native *n, uint64_t id, uint64_t wait_ms)
{
    struct codec_writer inner;
    codec_writer_init(&inner);
    command_begin(&inner, QUERY_FREEZE, &(struct command_session){.kind = SESSION_NONE}, 3);
    codec_cstr(&inner, "waiter");
    codec_cstr(&inner, "r");
    codec_uint(&inner, wait_ms);
    put_bin(n, FRAME_QUERY, id, &inner);
}

static void expect_status(struct native *n, uint64_t id, const char *status)
{
    assert_true(next(n));
    assert_int_equal(n->id, id);
    const struct codec_node *data = codec_at(codec_at(n->list, 4), 1);
    assert_true(bytes_equal(codec_as_bytes(codec_get(data, "status")), bytes_of(status)));
}

static void post(const char *path, const char *body)
{
    reply_expect(http_call(&h, 0, "POST", path, NULL, body), 200, NULL);
}

static void a_query_waits_for_a_lock(void **state)
{
    struct native n, gone;
    (void)state;
    post("/api/v1/transaction/begin", "{\"xid\":\"holder\"}");
    post("/api/v1/transaction/begin", "{\"xid\":\"waiter\"}");
    post("/api/v1/freeze", "{\"xid\":\"holder\",\"resource\":\"r\"}");
    post("/api/v1/freeze", "{\"xid\":\"waiter\",\"resource\":\"r\",\"waitMs\":60000}");
    const uint64_t started_ms = uv_now(&h.loop);
    connect_native(&n, 1);
    connect_native(&gone, 1);
    put_lock_query(&gone, 1, 9000);
    flush(&gone);
    put_lock_query(&n, 1, 9000);
    put_lock_query(&n, 2, 50);
    flush(&n);
    expect_status(&n, 2, "WAITING");
    assert_in_range(uv_now(&h.loop) - started_ms, 50, 900); /* virtual time */
    disconnect(&gone);
    post("/api/v1/transaction/commit", "{\"xid\":\"holder\"}");
    expect_status(&n, 1, "GRANTED");
    assert_in_range(uv_now(&h.loop) - started_ms, 50, 900);
    assert_int_equal(h.node[1].watches.n, 0);
    disconnect(&n);
}

static void a_query_waits_for_the_end_of_a_transaction(void **state)
{
    struct native n;
    (void)state;
    post("/api/v1/transaction/begin", "{\"xid\":\"t\"}");
    const uint64_t started_ms = uv_now(&h.loop);
    connect_native(&n, 1);
    for (uint64_t id = 1; id <= 2; id++) {
        struct codec_writer inner;
        codec_writer_init(&inner);
        command_begin(&inner, QUERY_TXN_STATUS, &(struct command_session){.kind = SESSION_NONE}, 3);
        codec_cstr(&inner, "t");
        codec_nil(&inner);
        codec_uint(&inner, id == 1 ? 9000 : 50);
        put_bin(&n, FRAME_QUERY, id, &inner);
    }
    flush(&n);
    expect_status(&n, 2, "ACTIVE");
    post("/api/v1/transaction/rollback", "{\"xid\":\"t\"}");
    expect_status(&n, 1, "ROLLED_BACK");
    assert_in_range(uv_now(&h.loop) - started_ms, 50, 900); /* virtual time */
    assert_int_equal(h.node[1].watches.n, 0);
    disconnect(&n);
}

/* Whoever has not logged in gets no further than a ping, on the same connection. */
static void without_insecure_a_login_comes_first(void **state)
{
    (void)state;
    static const enum frame_kind kinds[] = {FRAME_PONG,   FRAME_FAILED, FRAME_FAILED, FRAME_FAILED,
                                            FRAME_FAILED, FRAME_FAILED, FRAME_PONG,   FRAME_RESULT};
    struct native n;
    h.config[0].insecure = false;
    const uint64_t applied = h.node[0].applied_index;
    connect_native(&n, 0);
    size_t mark = frame_open(&n.w, FRAME_PING, 0, 0);
    frame_close(&n.w, mark);
    put_command(&n, 1, COMMAND_LAMPORT_TICK, "login");
    put_query(&n, 2, "login");
    put_tso(&n, 3, 1, false);
    put_login(&n, 4, "another token of that length....");
    put_command(&n, 5, COMMAND_LAMPORT_TICK, "login");
    flush(&n);
    for (uint64_t id = 0; id < 6; id++) {
        assert_true(next(&n));
        assert_int_equal(n.id, id);
        assert_int_equal(n.kind, kinds[id]);
        if (n.kind == FRAME_FAILED)
            assert_int_equal(codec_as_uint(codec_at(n.list, 2)), ASSENT_UNAUTHENTICATED);
    }
    assert_int_equal(h.node[0].applied_index, applied);
    put_login(&n, 6, TOKEN);
    put_command(&n, 7, COMMAND_LAMPORT_TICK, "login");
    flush(&n);
    for (uint64_t id = 6; id < 8; id++) {
        assert_true(next(&n));
        assert_int_equal(n.kind, kinds[id]);
    }
    put_query(&n, 8, "login");
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_RESULT);
    put_tso(&n, 9, 1, false);
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_TSO_OK);
    put_login(&n, 10, ""); /* who logs in anew is not who was there before */
    put_command(&n, 11, COMMAND_LAMPORT_TICK, "login");
    flush(&n);
    for (uint64_t id = 10; id < 12; id++) {
        assert_true(next(&n));
        assert_int_equal(n.kind, FRAME_FAILED);
    }
    disconnect(&n);
    h.config[0].insecure = true;
}

/* What a query of the transaction "sealed" shows by node `i`. */
static bool shows(int i, const char *text)
{
    struct native n;
    struct codec_writer inner;
    struct command_session none = {.kind = SESSION_NONE};
    connect_native(&n, i);
    codec_writer_init(&inner);
    command_begin(&inner, QUERY_TXN, &none, 1);
    codec_cstr(&inner, "sealed");
    put_bin(&n, FRAME_QUERY, 1, &inner);
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_RESULT);
    bool found = memmem(n.c.in, n.taken, text, strlen(text)) != NULL;
    disconnect(&n);
    return found;
}

/* The second node has no key: what it holds of the first one's commands is sealed. */
static void secrets_are_sealed_and_opened_at_the_door(void **state)
{
    static const char secret[] = "{\"card\":4711}";
    char path[] = "/tmp/assent-seal-XXXXXX", err[400];
    struct native n;
    struct codec_writer inner;
    struct command_session none = {.kind = SESSION_NONE};
    (void)state;
    text_file(path, "1 %0128d\n", 1);
    assert_true(seal_open(&h.node[0].seal, path, err, sizeof err));
    unlink(path);
    connect_native(&n, 0);
    codec_writer_init(&inner);
    command_begin(&inner, COMMAND_TXN_BEGIN, &none, TXN_BEGIN_CUSTOM_DATA + 1);
    codec_cstr(&inner, "sealed");
    for (int i = 1; i < TXN_BEGIN_CUSTOM_DATA; i++)
        codec_nil(&inner);
    codec_json(&inner, (struct assent_bytes){(const uint8_t *)secret, sizeof secret - 1});
    put_bin(&n, FRAME_COMMAND, 1, &inner);
    flush(&n);
    assert_true(next(&n));
    assert_int_equal(n.kind, FRAME_RESULT);
    disconnect(&n);
    assert_true(shows(0, secret));
    assert_false(shows(1, "4711"));
    assert_true(shows(1, "{\"sealedWithKey\":1}"));
    seal_close(h.node[0].seal);
    h.node[0].seal = NULL;
    assert_false(shows(0, "4711"));
}

/* Who never ends a frame holds a connection and its buffer. */
static void a_frame_has_to_arrive_in_time(void **state)
{
    struct native slow, idle;
    (void)state;
    connect_native(&idle, 0);
    connect_native(&slow, 0);
    client_send(&slow.c, "\0\1\0\0\x92", 5);
    for (int i = 0; i < 4000 && !slow.c.closed; i++) {
        if (i % 32 == 0)
            client_send(&slow.c, "a", 1); /* trickles on */
        harness_step(&h);
    }
    assert_true(slow.c.closed);
    disconnect(&slow);
    put_command(&idle, 1, COMMAND_LAMPORT_TICK, "idle"); /* who is silent between frames may stay */
    flush(&idle);
    assert_true(next(&idle));
    assert_int_equal(idle.kind, FRAME_RESULT);
    disconnect(&idle);
}

/* The next command of a session, with the login of a token; the code of a failure, 0: there is a result. */
static uint64_t tick_in_session(const char *token, uint64_t client, uint64_t sequence)
{
    struct native n;
    struct codec_writer inner;
    const struct command_session s = {.kind = SESSION_SEQUENCE, .client = client, .sequence = sequence};
    connect_native(&n, 0);
    put_login(&n, 1, token);
    codec_writer_init(&inner);
    command_begin(&inner, COMMAND_LAMPORT_TICK, &s, 0);
    put_bin(&n, FRAME_COMMAND, 2, &inner);
    flush(&n);
    assert_true(next(&n) && n.kind == FRAME_PONG && next(&n));
    const uint64_t code = n.kind == FRAME_FAILED ? codec_as_uint(codec_at(n.list, 2)) : 0;
    disconnect(&n);
    return code;
}

/* Its number can be guessed, its replies are not for everybody. */
static void a_session_belongs_to_the_login_that_opened_it(void **state)
{
    (void)state;
    static const char other[] = "a token of somebody else here",
                      header[] = "Authorization: Bearer " TOKEN "\r\n";
    static const char hash[] = "29a9a6ae871e15f6e83e53c2eeb416e9"
                               "fa98fa3def9473be1aad49525af74580";
    char body[256];
    h.config[0].insecure = false;
    snprintf(body, sizeof body, "{\"role\":\"admin\",\"tokenHash\":\"%s\"}", hash);
    reply_expect(http_call(&h, 0, "PUT", "/api/v1/identities/other", header, body), 200, NULL);
    struct reply r = http_call(&h, 0, "POST", "/api/v1/session", header, "{}");
    const char *client = strstr(r.body, "\"client\":");
    assert_non_null(client);
    const uint64_t id = strtoull(client + 9, NULL, 10);
    reply_free(&r);
    assert_int_equal(tick_in_session(other, id, 1), ASSENT_FORBIDDEN);
    assert_int_equal(tick_in_session(TOKEN, id, 1), 0);
    assert_int_equal(tick_in_session(other, id, 1), ASSENT_FORBIDDEN);
    assert_int_equal(tick_in_session(other, id + 1, 1), 0); /* there is none: the result says so */
    h.config[0].insecure = true;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_greeting_tells_who_leads),
        cmocka_unit_test(pipelined_commands_are_all_answered),
        cmocka_unit_test(a_follower_names_the_leader_but_answers_queries),
        cmocka_unit_test(timestamps_never_fall),
        cmocka_unit_test(refusals_and_bad_commands_are_told_apart),
        cmocka_unit_test(http_and_the_native_protocol_give_the_same_codes),
        cmocka_unit_test(what_is_no_frame_ends_the_connection),
        cmocka_unit_test(other_versions_are_refused),
        cmocka_unit_test(a_newer_client_is_met_at_our_version),
        cmocka_unit_test(a_connection_for_another_cluster_is_refused),
        cmocka_unit_test(connections_are_limited),
        cmocka_unit_test(answers_to_a_gone_client_are_dropped),
        cmocka_unit_test(a_lost_command_is_an_unknown_outcome),
        cmocka_unit_test(a_query_waits_for_a_lock),
        cmocka_unit_test(a_query_waits_for_the_end_of_a_transaction),
        cmocka_unit_test(without_insecure_a_login_comes_first),
        cmocka_unit_test(a_session_belongs_to_the_login_that_opened_it),
        cmocka_unit_test(secrets_are_sealed_and_opened_at_the_door),
        cmocka_unit_test(a_frame_has_to_arrive_in_time),
    };
    return cmocka_run_group_tests(tests, start, stop);
}
