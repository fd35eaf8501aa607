/* Claims about the door for Seata's clients: connections, registration and global transactions.  The nodes
 * run over the fake log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <zlib.h>

#include "common/codec/bytes.h"
#include "node/api/seata/seata.h"
#include "node/api/seata/seata_pack.h"
#include "nodes.h"
#include "peer.h"

const struct nodes nodes = {.n = 3,
                            .options = {"--seata", "127.0.0.1:0", "--hold-ms", "100", "--request-timeout-ms",
                                        "1500", "--drain-ms", "200"}};

static struct seata_metrics metrics(int node)
{
    struct seata_metrics m;
    seata_metrics(h.node[node].seata, &m);
    return m;
}

/* ---- connections ---- */

static void a_heartbeat_is_answered_before_anything_else(void **state)
{
    (void)state;
    struct peer p;
    peer_connect(&p, &h, 0);
    p.id = 4710;
    peer_send(&p, SEATA_PING, NULL);
    assert_true(peer_next(&p));
    assert_int_equal(p.frame.kind, SEATA_PONG);
    assert_int_equal(p.frame.id, 4711);
    peer_close(&p);
}

static void who_asks_before_it_registers_is_shut_out(void **state)
{
    (void)state;
    struct peer p;
    peer_connect(&p, &h, 0);
    peer_send(&p, SEATA_REQUEST, &(struct seata_message){.type = SEATA_BEGIN, .timeout_ms = 1000});
    assert_false(peer_next(&p));
    assert_true(p.c.closed);
    peer_close(&p);
}

static void other_protocols_are_shut_out(void **state)
{
    (void)state;
    static const struct {
        const char *bytes;
        size_t size;
    } rows[] = {
        {"GET / HTTP/1.1\r\n\r\n", 18},
        {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24},
        {"\xda\xda\x00\x90\x00\x65", 6},                                          /* before 0.8 */
        {"\xda\xda\x01\x00\x00\x00\x10\x00\x0f\x03\x01\x00\x00\x00\x00\x01", 16}, /* a short head */
        {"\xda\xda\x01\x7f\x00\x00\x10\x00\x10\x00\x01\x00\x00\x00\x00\x01", 16}, /* 2 GB */
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct peer p;
        peer_connect(&p, &h, 0);
        client_send(&p.c, rows[i].bytes, rows[i].size);
        assert_false(client_more(&p.c));
        assert_true(p.c.closed);
        peer_close(&p);
    }
    const uint64_t malformed = metrics(0).malformed;
    struct peer probe; /* of a load balancer */
    peer_connect(&probe, &h, 0);
    peer_close(&probe);
    harness_settle(&h);
    assert_int_equal(metrics(0).malformed, malformed);
}

static void frames_come_in_pieces_and_together(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 0, "shop", NULL);
    const struct seata_message begin = {.type = SEATA_BEGIN, .timeout_ms = 1000, .name = bytes_of("x")};
    text_reset(&p.out);
    for (int i = 0; i < 3; i++) {
        const size_t mark = seata_frame_begin(&p.out, SEATA_REQUEST, 100 + i);
        seata_body_write(&p.out, &begin, 20000);
        seata_frame_end(&p.out, mark);
    }
    for (size_t i = 0; i < p.out.size / 3; i++) {
        client_send(&p.c, p.out.base + i, 1);
        harness_step(&h);
    }
    client_send(&p.c, p.out.base + p.out.size / 3, p.out.size - p.out.size / 3);
    uint32_t seen = 0;
    for (int i = 0; i < 3; i++) {
        assert_true(peer_next(&p));
        assert_int_equal(p.m.type, SEATA_BEGIN + 1);
        assert_int_equal(p.m.result, SEATA_SUCCESS);
        seen |= 1u << (p.frame.id - 100);
    }
    assert_int_equal(seen, 7);
    peer_begin(&p, 1000, xid);
    peer_close(&p);
}

static void what_nobody_can_use_is_passed_over(void **state)
{
    (void)state;
    static const struct {
        size_t at;
        char byte;
    } rows[] = {{10, 2}, {10, 77}, {11, 77}, {16, 3}}; /* protobuf, unknown serializer, compressor, type */
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 0, "shop", NULL);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        text_reset(&p.out);
        const size_t mark = seata_frame_begin(&p.out, SEATA_REQUEST, 1);
        seata_body_write(&p.out, &(struct seata_message){.type = SEATA_BEGIN, .timeout_ms = 9}, 20000);
        seata_frame_end(&p.out, mark);
        p.out.base[rows[i].at] = rows[i].byte;
        client_send(&p.c, p.out.base, p.out.size);
        peer_begin(&p, 1000, xid); /* the next answer is that of the next request */
    }
    peer_close(&p);
}

static void version_2_is_taken_and_answered_by_version_1(void **state)
{
    (void)state;
    struct peer p;
    peer_connect(&p, &h, 0);
    static const char frame[] = "\xda\xda\x02\x00\x00\x00\x26\x00\x10\x00\x01\x00\x00\x00\x00\x01"
                                "\x00\x65\x00\x05"
                                "1.8.0\x00\x03"
                                "app\x00\x01g\x00\x03x=1";
    client_send(&p.c, frame, sizeof frame - 1);
    assert_true(peer_next(&p));
    assert_int_equal(p.frame.version, 1);
    assert_int_equal(p.m.type, SEATA_REGISTER_TM + 1);
    assert_int_equal(p.m.identified, 1);
    assert_memory_equal(p.m.version.base, "2.2.0", 5);
    peer_close(&p);
}

static void one_connection_may_have_both_roles(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    const uint32_t managers = metrics(0).managers;
    peer_open(&p, &h, 0, "shop", NULL);
    const struct seata_message rm = {.type = SEATA_REGISTER_RM,
                                     .version = bytes_of("1.1.0"),
                                     .application = bytes_of("shop"),
                                     .resources = bytes_of("jdbc:a,jdbc:b")};
    peer_send(&p, SEATA_ONE_WAY, &rm); /* also further resources come so, and are answered */
    assert_true(peer_next(&p));
    assert_int_equal(p.m.type, SEATA_REGISTER_RM + 1);
    assert_int_equal(peer_ask(&p, &rm)->identified, 1);
    assert_int_equal(metrics(0).managers, managers + 1);
    peer_begin(&p, 1000, xid);
    assert_int_equal(peer_ask(&p, &(struct seata_message){.type = SEATA_UNREGISTER_RM,
                                                          .version = bytes_of("2.7.0"),
                                                          .application = bytes_of("shop")})
                         ->identified,
                     1);
    assert_int_equal(metrics(0).managers, managers);
    peer_close(&p);
}

/* ---- global transactions ---- */

static void a_commit_without_branches_is_done_at_once(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    const char *address = seata_address_at(h.node[0].seata, 0);
    peer_open(&p, &h, 0, "shop", NULL);
    peer_begin(&p, 60000, xid);
    assert_memory_equal(xid, address, strlen(address)); /* clients come back to this node */
    assert_int_equal(xid[strlen(address)], ':');
    assert_true(strtoll(xid + strlen(address) + 1, NULL, 10) > 0);
    assert_int_equal(peer_status(&p, SEATA_STATUS, xid), SEATA_GLOBAL_BEGIN);
    assert_int_equal(peer_status(&p, SEATA_COMMIT, xid), SEATA_GLOBAL_COMMITTED);
    /* whoever lost the answer asks again, and gets the outcome */
    assert_int_equal(peer_status(&p, SEATA_COMMIT, xid), SEATA_GLOBAL_COMMITTED);
    assert_int_equal(peer_status(&p, SEATA_ROLLBACK, xid), SEATA_GLOBAL_COMMITTED);
    assert_int_equal(peer_status(&p, SEATA_STATUS, xid), SEATA_GLOBAL_COMMITTED);
    peer_begin(&p, 60000, xid);
    assert_int_equal(peer_status(&p, SEATA_ROLLBACK, xid), SEATA_GLOBAL_ROLLBACKED);
    assert_int_equal(peer_status(&p, SEATA_COMMIT, xid), SEATA_GLOBAL_FINISHED); /* which clients reject */
    peer_close(&p);
}

static void an_unknown_transaction_is_finished(void **state)
{
    (void)state;
    static const uint32_t types[] = {SEATA_COMMIT, SEATA_ROLLBACK, SEATA_STATUS};
    struct peer p;
    peer_open(&p, &h, 1, "shop", NULL);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(peer_status(&p, types[i], "127.0.0.1:8091:4711"), SEATA_GLOBAL_FINISHED);
        assert_int_equal(p.m.result, SEATA_SUCCESS);
        assert_int_equal(peer_status(&p, types[i], ""), SEATA_GLOBAL_FINISHED);
        assert_int_equal(peer_status(&p, types[i], "a\nb"), SEATA_GLOBAL_FINISHED);
    }
    peer_close(&p);
}

static void a_client_that_would_report_success_gets_no_response_to_an_unknown_commit(void **state)
{
    (void)state;
    struct peer p;
    struct seata_metrics before, now;
    peer_connect(&p, &h, 1);
    peer_ask(&p, &(struct seata_message){.type = SEATA_REGISTER_TM,
                                         .version = bytes_of("1.6.1"),
                                         .application = bytes_of("shop")});
    seata_metrics(h.node[1].seata, &before);
    peer_send(&p, SEATA_REQUEST,
              &(struct seata_message){.type = SEATA_COMMIT, .xid = bytes_of("10.0.0.9:8091:4711")});
    harness_until(&h, (seata_metrics(h.node[1].seata, &now), now.unanswered > before.unanswered));
    assert_int_equal(peer_status(&p, SEATA_ROLLBACK, "10.0.0.9:8091:4711"), SEATA_GLOBAL_FINISHED);
    assert_int_equal(p.m.type, SEATA_ROLLBACK + 1);
    peer_close(&p);
}

static void every_node_takes_every_request(void **state)
{
    (void)state;
    struct peer p[3];
    char xid[128];
    for (int i = 0; i < 3; i++)
        peer_open(&p[i], &h, i, "shop", NULL);
    for (int i = 0; i < 3; i++) {
        peer_begin(&p[i], 60000, xid);
        assert_int_equal(peer_status(&p[(i + 1) % 3], SEATA_STATUS, xid), SEATA_GLOBAL_BEGIN);
        assert_int_equal(peer_status(&p[(i + 1) % 3], SEATA_COMMIT, xid), SEATA_GLOBAL_COMMITTED);
        assert_int_equal(peer_status(&p[(i + 2) % 3], SEATA_STATUS, xid), SEATA_GLOBAL_COMMITTED);
    }
    for (int i = 0; i < 3; i++)
        peer_close(&p[i]);
}

static void operators_see_an_ordinary_transaction(void **state)
{
    (void)state;
    struct peer p;
    char xid[128], path[200];
    peer_open(&p, &h, 2, "shop", NULL);
    peer_begin(&p, 60000, xid);
    snprintf(path, sizeof path, "/api/v1/transaction/%s", xid);
    struct reply r = http_call(&h, 0, "GET", path, NULL, NULL);
    assert_int_equal(r.status, 200);
    assert_has(r.body, "\"status\":\"ACTIVE\"");
    assert_has(r.body, "\"businessType\":\"buy(int)\"");
    assert_has(r.body, "\"owner\":\"shop\"");
    reply_free(&r);
    peer_close(&p);
}

static void a_commit_that_cannot_be_yet_is_not_answered(void **state)
{
    (void)state;
    struct peer p;
    char xid[128], body[200];
    peer_open(&p, &h, 0, "shop", NULL);
    peer_begin(&p, 60000, xid);
    snprintf(body, sizeof body, "{\"xid\":\"inner\",\"parent\":\"%s\"}", xid);
    reply_expect(http_call(&h, 0, "POST", "/api/v1/transaction/begin", NULL, body), 200, NULL);
    peer_send(&p, SEATA_REQUEST, &(struct seata_message){.type = SEATA_COMMIT, .xid = bytes_of(xid)});
    assert_true(client_hears_nothing(&p.c, 40));
    reply_expect(http_call(&h, 0, "POST", "/api/v1/transaction/commit", NULL, "{\"xid\":\"inner\"}"), 200,
                 NULL);
    assert_true(peer_next(&p));
    assert_int_equal(p.m.status, SEATA_GLOBAL_COMMITTED);
    peer_close(&p);
}

static void past_its_time_it_is_rolled_back(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 0, "shop", NULL);
    peer_begin(&p, 1, xid);
    harness_until(&h, peer_status(&p, SEATA_STATUS, xid) != SEATA_GLOBAL_BEGIN);
    assert_int_equal(peer_status(&p, SEATA_STATUS, xid), SEATA_GLOBAL_TIMEOUT_ROLLBACKED);
    assert_int_equal(peer_status(&p, SEATA_COMMIT, xid), SEATA_GLOBAL_TIMEOUT_ROLLBACKED);
    peer_close(&p);
}

static void a_saga_reports_its_end(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 0, "shop", NULL);
    static const struct {
        int64_t reported, status;
    } rows[] = {
        {SEATA_GLOBAL_COMMITTED, SEATA_GLOBAL_COMMITTED},
        {SEATA_GLOBAL_ROLLBACKED, SEATA_GLOBAL_ROLLBACKED},
        {SEATA_GLOBAL_FINISHED, SEATA_GLOBAL_ROLLBACKED},
        /* it wants to be asked to turn back, or to go on: nobody has to be asked here */
        {SEATA_GLOBAL_ROLLBACK_RETRYING, SEATA_GLOBAL_ROLLBACKED},
        {SEATA_GLOBAL_TIMEOUT_ROLLBACK_RETRYING, SEATA_GLOBAL_ROLLBACKED},
        {SEATA_GLOBAL_UNKNOWN, SEATA_GLOBAL_ROLLBACKED},
        {SEATA_GLOBAL_COMMIT_RETRYING, SEATA_GLOBAL_COMMITTED},
        {SEATA_GLOBAL_COMMITTING, SEATA_GLOBAL_BEGIN}, /* says nothing */
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        peer_begin(&p, 60000, xid);
        const struct seata_message *m = peer_ask(
            &p,
            &(struct seata_message){.type = SEATA_REPORT, .xid = bytes_of(xid), .status = rows[i].reported});
        assert_int_equal(m->type, SEATA_REPORT + 1);
        assert_int_equal(m->status, rows[i].reported);
        assert_int_equal(peer_status(&p, SEATA_STATUS, xid), rows[i].status);
    }
    const struct seata_message *m =
        peer_ask(&p, &(struct seata_message){.type = SEATA_REPORT, .xid = bytes_of("x:1:2"), .status = 5});
    assert_int_equal(m->status, 5); /* an unknown one is what the client says */
    peer_close(&p);
}

/* ---- merged requests ---- */

static void put_merged(struct peer *p, const struct seata_message *m, uint32_t n, bool ids)
{
    text_reset(&p->out);
    const size_t frame = seata_frame_begin(&p->out, SEATA_ONE_WAY, ++p->id);
    const size_t merge = seata_merge_begin(&p->out, SEATA_MERGED, n);
    for (uint32_t i = 0; i < n; i++)
        seata_body_write(&p->out, &m[i], 20000);
    for (uint32_t i = 0; ids && i < n; i++)
        text_put(&p->out, "\0\0\0\7", 4);
    seata_merge_end(&p->out, merge);
    seata_frame_end(&p->out, frame);
}

static void send_merged(struct peer *p, const struct seata_message *m, uint32_t n, bool ids)
{
    put_merged(p, m, n, ids);
    client_send(&p->c, p->out.base, p->out.size);
}

/* A frame with a body that is compressed already. */
static void send_packed(struct peer *p, uint8_t number, const uint8_t *body, size_t size)
{
    text_reset(&p->out);
    const size_t frame = seata_frame_begin(&p->out, SEATA_REQUEST, ++p->id);
    text_put(&p->out, (const char *)body, size);
    seata_frame_end(&p->out, frame);
    p->out.base[11] = (char)number;
    client_send(&p->c, p->out.base, p->out.size);
}

static void merged_requests_are_answered_together(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 1, "shop", NULL);
    for (int ids = 0; ids < 2; ids++) {
        peer_begin(&p, 60000, xid);
        const struct seata_message m[] = {{.type = SEATA_STATUS, .xid = bytes_of("x:1:2")},
                                          {.type = SEATA_BEGIN, .timeout_ms = 1000},
                                          {.type = SEATA_ROLLBACK, .xid = bytes_of(xid)},
                                          {.type = SEATA_STATUS, .xid = bytes_of("")}};
        struct seata_merge merge;
        struct seata_message a[4];
        send_merged(&p, m, 4, ids == 1);
        assert_true(peer_next(&p));
        assert_int_equal(p.frame.id, p.id);
        assert_true(seata_merge_read(p.frame.body, &merge));
        assert_int_equal(merge.count, 4);
        for (int i = 0; i < 4; i++) {
            assert_true(seata_merge_take(&merge, &a[i]));
            assert_int_equal(a[i].type, m[i].type + 1);
        }
        assert_int_equal(merge.rest.size, 0);
        assert_int_equal(a[0].status, SEATA_GLOBAL_FINISHED);
        assert_true(a[1].xid.size > 0);
        assert_int_equal(a[2].status, SEATA_GLOBAL_ROLLBACKED);
    }
    peer_close(&p);
}

static void a_large_merged_frame_does_not_hold_the_others(void **state)
{
    (void)state;
    enum { MEMBERS = 3000 };
    static struct seata_message m[MEMBERS];
    struct seata_merge merge;
    struct seata_message a;
    struct peer p, other;
    char xid[128];
    peer_open(&p, &h, 0, "shop", NULL);
    peer_open(&other, &h, 0, "shop", NULL);
    for (int i = 0; i < MEMBERS; i++)
        m[i] = (struct seata_message){.type = SEATA_STATUS, .xid = bytes_of("x:1:2")};
    send_merged(&p, m, MEMBERS, true);
    peer_begin(&other, 1000, xid);
    assert_true(peer_next(&p));
    assert_true(seata_merge_read(p.frame.body, &merge));
    assert_int_equal(merge.count, MEMBERS);
    for (int i = 0; i < MEMBERS; i++) {
        assert_true(seata_merge_take(&merge, &a));
        assert_int_equal(a.status, SEATA_GLOBAL_FINISHED);
    }
    peer_close(&p);
    peer_close(&other);
}

/* ---- compressed bodies ---- */

static void answers_are_compressed_as_requests_are(void **state)
{
    (void)state;
    static const uint8_t packings[] = {SEATA_GZIP, SEATA_DEFLATER, SEATA_LZ4, SEATA_LZ4_STREAM, SEATA_ZSTD};
    for (size_t i = 0; i < sizeof packings; i++) {
        struct peer p;
        char xid[128];
        peer_connect(&p, &h, 0);
        p.packing = packings[i];
        assert_int_equal(peer_ask(&p, &(struct seata_message){.type = SEATA_REGISTER_TM,
                                                              .version = bytes_of("2.6.0"),
                                                              .application = bytes_of("shop")})
                             ->identified,
                         1);
        assert_int_equal(p.frame.compressor, seata_packing_number(packings[i]));
        peer_begin(&p, 60000, xid);
        assert_int_equal(peer_status(&p, SEATA_COMMIT, xid), SEATA_GLOBAL_COMMITTED);
        assert_int_equal(p.frame.compressor, seata_packing_number(packings[i]));
        peer_send(&p, SEATA_PING, NULL);
        assert_true(peer_next(&p));
        assert_int_equal(p.frame.kind, SEATA_PONG);
        peer_close(&p);
    }
}

static void a_large_compressed_frame_is_served(void **state)
{
    (void)state;
    enum { MEMBERS = 900 };
    static struct seata_message m[MEMBERS];
    static uint8_t packed[SEATA_FRAME_BYTES_MAX];
    struct seata_merge merge;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 0, "shop", NULL);
    for (int i = 0; i < MEMBERS; i++)
        m[i] = (struct seata_message){
            .type = SEATA_STATUS,
            .xid =
                bytes_of("a.name.that.is.as.long.as.a.hundred.bytes.and.which.nobody.has.ever.heard.of.before"
                         ".in.this.test:8091:1")};
    put_merged(&p, m, MEMBERS, true);
    const size_t size = p.out.size - SEATA_HEAD_BYTES;
    assert_true(size > SEATA_PACK_BYTES_MAX);
    uLongf n = sizeof packed;
    assert_int_equal(compress(packed, &n, (const Bytef *)p.out.base + SEATA_HEAD_BYTES, size), Z_OK);
    send_packed(&p, SEATA_DEFLATER, packed, n);
    const int32_t id = p.id;
    peer_send(&p, SEATA_REQUEST, &(struct seata_message){.type = SEATA_BEGIN, .timeout_ms = 1000});
    for (int i = 0; i < 2; i++) { /* in any order, each as it was asked for */
        assert_true(peer_next(&p));
        assert_int_equal(p.frame.compressor, p.frame.id == id ? SEATA_DEFLATER : SEATA_PLAIN);
        assert_int_equal(seata_merge_read(p.frame.body, &merge), p.frame.id == id);
    }
    assert_int_equal(merge.count, MEMBERS);
    peer_begin(&p, 1000, xid);
    peer_close(&p);
}

/* A few kilobytes that would be many megabytes. */
static void what_grows_too_large_is_passed_over(void **state)
{
    (void)state;
    static uint8_t zeros[SEATA_FRAME_BYTES_MAX + 1], packed[64 * 1024];
    struct peer p;
    char xid[128];
    uLongf n = sizeof packed;
    assert_int_equal(compress(packed, &n, zeros, sizeof zeros), Z_OK);
    const uint64_t ignored = metrics(0).ignored;
    peer_open(&p, &h, 0, "shop", NULL);
    send_packed(&p, SEATA_DEFLATER, packed, n);
    peer_begin(&p, 1000, xid);
    assert_int_equal(metrics(0).ignored, ignored + 1);
    peer_close(&p);
}

/* It would wait for its whole 30 seconds otherwise. */
static void who_cannot_be_understood_is_told_when_it_connects(void **state)
{
    (void)state;
    static uint8_t zeros[SEATA_PACK_BYTES_MAX + 1], packed[1024]; /* too much for who is not known yet */
    uLongf n = sizeof packed;
    assert_int_equal(compress(packed, &n, zeros, sizeof zeros), Z_OK);
    const struct {
        uint8_t number;
        struct assent_bytes body;
    } rows[] = {
        {SEATA_BZIP2, bytes_of("h91AY&SY")}, {SEATA_GZIP, bytes_of("\x1f\x8b damaged")},
        {SEATA_DEFLATER, {packed, n}},       {77, bytes_of("x")},
        {SEATA_LZ4_STREAM, bytes_of("x")},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct peer p;
        peer_connect(&p, &h, 0);
        send_packed(&p, rows[i].number, rows[i].body.base, rows[i].body.size);
        assert_true(peer_next(&p));
        assert_int_equal(p.frame.id, p.id);
        assert_int_equal(p.m.type, SEATA_REGISTER_TM + 1);
        assert_int_equal(p.m.identified, 0);
        assert_false(peer_next(&p));
        assert_true(p.c.closed);
        peer_close(&p);
    }
}

/* ---- while nobody leads ---- */

static void requests_wait_for_a_leader(void **state)
{
    (void)state;
    struct peer p[2];
    char xid[128];
    for (int i = 0; i < 2; i++)
        peer_open(&p[i], &h, i, "shop", NULL);
    peer_begin(&p[0], 60000, xid);
    fake_lose();
    harness_settle(&h);
    for (int i = 0; i < 2; i++)
        peer_send(&p[i], SEATA_REQUEST, &(struct seata_message){.type = SEATA_COMMIT, .xid = bytes_of(xid)});
    for (int i = 0; i < 2; i++) /* several times --hold-ms; what came would be a guess */
        assert_true(client_hears_nothing(&p[i].c, 50));
    fake_lead(h.node[2].log, 2, true);
    for (int i = 0; i < 2; i++) {
        assert_true(peer_next(&p[i]));
        assert_int_equal(p[i].m.type, SEATA_COMMIT + 1);
        assert_int_equal(p[i].m.status, SEATA_GLOBAL_COMMITTED);
        peer_close(&p[i]);
    }
    fake_lead(h.node[0].log, 3, true);
    harness_settle(&h);
}

static void a_lost_outcome_is_asked_for_again(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 0, "shop", NULL);
    peer_begin(&p, 60000, xid);
    fake_hold(h.node[0].log);
    peer_send(&p, SEATA_REQUEST, &(struct seata_message){.type = SEATA_COMMIT, .xid = bytes_of(xid)});
    peer_send(&p, SEATA_REQUEST, &(struct seata_message){.type = SEATA_BEGIN, .timeout_ms = 60000});
    harness_settle(&h);
    fake_release(h.node[0].log, ASSENT_UNKNOWN_OUTCOME);
    for (int i = 0; i < 2; i++) {
        assert_true(peer_next(&p));
        if (p.m.type == SEATA_COMMIT + 1)
            assert_int_equal(p.m.status, SEATA_GLOBAL_COMMITTED);
        else
            assert_int_equal(p.m.result, SEATA_SUCCESS);
    }
    peer_close(&p);
}

/* The last test: the nodes stop while somebody waits. */
static void a_stopping_node_tells_no_tales(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 1, "shop", NULL);
    peer_begin(&p, 60000, xid);
    fake_lose();
    harness_settle(&h);
    peer_send(&p, SEATA_REQUEST, &(struct seata_message){.type = SEATA_COMMIT, .xid = bytes_of(xid)});
    harness_settle(&h);
    const uint64_t unanswered = metrics(1).unanswered;
    node_stop(&h.node[1]);
    harness_until(&h, metrics(1).unanswered != unanswered || h.node[1].state >= NODE_DRAINING);
    assert_false(peer_next(&p));
    peer_close(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_heartbeat_is_answered_before_anything_else),
        cmocka_unit_test(who_asks_before_it_registers_is_shut_out),
        cmocka_unit_test(other_protocols_are_shut_out),
        cmocka_unit_test(frames_come_in_pieces_and_together),
        cmocka_unit_test(what_nobody_can_use_is_passed_over),
        cmocka_unit_test(version_2_is_taken_and_answered_by_version_1),
        cmocka_unit_test(one_connection_may_have_both_roles),
        cmocka_unit_test(a_commit_without_branches_is_done_at_once),
        cmocka_unit_test(an_unknown_transaction_is_finished),
        cmocka_unit_test(a_client_that_would_report_success_gets_no_response_to_an_unknown_commit),
        cmocka_unit_test(every_node_takes_every_request),
        cmocka_unit_test(operators_see_an_ordinary_transaction),
        cmocka_unit_test(a_commit_that_cannot_be_yet_is_not_answered),
        cmocka_unit_test(past_its_time_it_is_rolled_back),
        cmocka_unit_test(a_saga_reports_its_end),
        cmocka_unit_test(merged_requests_are_answered_together),
        cmocka_unit_test(a_large_merged_frame_does_not_hold_the_others),
        cmocka_unit_test(answers_are_compressed_as_requests_are),
        cmocka_unit_test(a_large_compressed_frame_is_served),
        cmocka_unit_test(what_grows_too_large_is_passed_over),
        cmocka_unit_test(who_cannot_be_understood_is_told_when_it_connects),
        cmocka_unit_test(requests_wait_for_a_leader),
        cmocka_unit_test(a_lost_outcome_is_asked_for_again),
        cmocka_unit_test(a_stopping_node_tells_no_tales),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
