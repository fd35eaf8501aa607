/* Claims about resource managers of Seata's clients: who is asked to end a branch, and what comes of it. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/api/seata/managers.h"
#include "node/api/seata/seata.h"
#include "node/api/seata/seata_private.h"
#include "node/base/address.h"
#include "nodes.h"
#include "peer.h"
#include "virtual_clock.h"

#define XID "127.0.0.1:8091:1"

const struct nodes nodes = {.n = 1, .options = {"--seata", "127.0.0.1:0", "--drain-ms", "200"}};

/* What came of a call. */
struct outcome {
    int calls, status;
    uint8_t branch_status;
    char error[128];
};

static void on_answer(void *data, int status, uint8_t branch_status, const char *error)
{
    struct outcome *o = data;
    o->calls++;
    o->status = status;
    o->branch_status = branch_status;
    snprintf(o->error, sizeof o->error, "%s", error != NULL ? error : "");
}

static struct manager_branch branch(const char *app, uint8_t type, const char *client)
{
    return (struct manager_branch){.xid = bytes_of(XID),
                                   .application = bytes_of(app),
                                   .resource = bytes_of("jdbc:a"),
                                   .data = bytes_of("{\"x\": 1 }"),
                                   .client = bytes_of(client),
                                   .branch = 42,
                                   .type = type,
                                   .commit = true,
                                   .timeout_ms = 10000};
}

/* "127.0.0.1:41234" of a peer. */
static void own_address(const struct peer *p, char out[ADDRESS_TEXT_MAX])
{
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof address;
    assert_int_equal(getsockname(p->c.fd, (struct sockaddr *)&address, &size), 0);
    address_text(&address, out, ADDRESS_TEXT_MAX);
}

static bool is_asked(struct peer *p)
{
    harness_settle(&h);
    return p->c.size > p->taken || (client_more(&p->c) && p->c.size > p->taken);
}

/* Take the request of `p` and answer it with a status. */
static void answer(struct peer *p, uint8_t branch_status, const char *message)
{
    assert_true(peer_next(p));
    assert_int_equal(p->frame.kind, SEATA_REQUEST);
    assert_int_equal(p->m.type, SEATA_BRANCH_COMMIT);
    assert_int_equal(p->m.branch_id, 42);
    assert_true(bytes_equal(p->m.xid, bytes_of(XID)));
    assert_true(bytes_equal(p->m.application_data, bytes_of("{\"x\": 1 }")));
    assert_true(p->frame.id > 0);
    p->id = p->frame.id - 1;
    peer_send(p, SEATA_RESPONSE,
              &(struct seata_message){.type = SEATA_BRANCH_COMMIT + 1,
                                      .result = message != NULL ? SEATA_FAILED : SEATA_SUCCESS,
                                      .message = bytes_of(message != NULL ? message : ""),
                                      .xid = bytes_of(XID),
                                      .branch_id = 42,
                                      .branch_status = branch_status});
}

static void wait_for(const struct outcome *o)
{
    harness_until(&h, o->calls > 0);
    assert_int_equal(o->calls, 1);
}

static void an_answer_comes_back(void **state)
{
    (void)state;
    struct peer p;
    struct outcome o[2] = {{0}};
    const struct manager_branch b = branch("stock", SEATA_TCC, "");
    peer_open(&p, &h, 0, "stock", "jdbc:b,jdbc:a");
    assert_non_null(managers_call(&h.node[0], &b, on_answer, &o[0]));
    answer(&p, SEATA_BRANCH_COMMITTED, NULL);
    wait_for(&o[0]);
    assert_int_equal(o[0].status, ASSENT_OK);
    assert_int_equal(o[0].branch_status, SEATA_BRANCH_COMMITTED);
    assert_non_null(managers_call(&h.node[0], &b, on_answer, &o[1]));
    answer(&p, SEATA_BRANCH_COMMIT_RETRY, "the stock is locked");
    wait_for(&o[1]);
    assert_int_equal(o[1].branch_status, SEATA_BRANCH_COMMIT_RETRY);
    assert_string_equal(o[1].error, "the stock is locked");
    peer_close(&p);
    harness_settle(&h);
}

static void the_best_one_is_asked(void **state)
{
    (void)state;
    struct peer a, b, other;
    char address[ADDRESS_TEXT_MAX];
    struct outcome o = {0};
    peer_open(&a, &h, 0, "stock", "jdbc:a");
    peer_open(&b, &h, 0, "stock", "jdbc:a");
    peer_open(&other, &h, 0, "till", "jdbc:a");
    struct peer *const both[] = {&a, &b};
    for (int i = 0; i < 2; i++) { /* the very connection */
        own_address(both[i], address);
        const struct manager_branch one = branch("stock", SEATA_XA, address);
        struct managers_call *call = managers_call(&h.node[0], &one, on_answer, &o);
        assert_non_null(call);
        assert_true(is_asked(both[i]));
        assert_true(peer_next(both[i]));
        managers_drop(call);
    }
    /* a process of another machine: anybody of the application, but for what only that process knows */
    struct manager_branch far = branch("stock", SEATA_TCC, "10.1.2.3:4");
    struct managers_call *call = managers_call(&h.node[0], &far, on_answer, &o);
    assert_non_null(call);
    managers_drop(call);
    far.near = true;
    assert_null(managers_call(&h.node[0], &far, on_answer, &o));
    far.client = bytes_of("127.0.0.1:4"); /* another process of this machine */
    call = managers_call(&h.node[0], &far, on_answer, &o);
    assert_non_null(call);
    managers_drop(call);
    far.exact = true;
    assert_null(managers_call(&h.node[0], &far, on_answer, &o));
    /* another application ends a branch of AT alone */
    const struct manager_branch at = branch("gone", SEATA_AT, ""), tcc = branch("gone", SEATA_TCC, "");
    call = managers_call(&h.node[0], &at, on_answer, &o);
    assert_non_null(call);
    managers_drop(call);
    assert_null(managers_call(&h.node[0], &tcc, on_answer, &o));
    assert_int_equal(o.calls, 0);
    peer_close(&a);
    peer_close(&b);
    peer_close(&other);
    harness_settle(&h);
    assert_null(managers_call(&h.node[0], &at, on_answer, &o)); /* nobody is left */
}

static void the_instances_of_an_application_can_be_asked_in_turn(void **state)
{
    (void)state;
    struct peer p[2], other;
    struct outcome o = {0};
    struct manager_branch b = branch("stock", SEATA_XA, "127.0.0.1:4");
    peer_open(&p[0], &h, 0, "stock", "jdbc:a");
    peer_open(&other, &h, 0, "till", "jdbc:a");
    peer_open(&p[1], &h, 0, "stock", "jdbc:a");
    for (b.nth = 1; b.nth <= 2; b.nth++) {
        struct managers_call *call = managers_call(&h.node[0], &b, on_answer, &o);
        assert_non_null(call);
        managers_drop(call);
    }
    assert_null(managers_call(&h.node[0], &b, on_answer, &o));
    for (int i = 0; i < 2; i++) {
        assert_true(peer_next(&p[i]));
        assert_int_equal(p[i].m.type, SEATA_BRANCH_COMMIT);
        peer_close(&p[i]);
    }
    peer_close(&other);
    harness_settle(&h);
}

/* Which of the peers is asked for the branch? */
static size_t find_asked(struct peer *p, size_t n, const struct manager_branch *b)
{
    struct outcome o = {0};
    size_t asked = n;
    struct managers_call *call = managers_call(&h.node[0], b, on_answer, &o);
    assert_non_null(call);
    managers_drop(call);
    for (size_t i = 0; i < n; i++) {
        peer_send(&p[i], SEATA_PING, NULL);
        while (peer_next(&p[i]) && p[i].frame.kind != SEATA_PONG)
            asked = i;
    }
    return asked;
}

static void retries_go_to_the_instances_in_turn(void **state)
{
    (void)state;
    static const char *const applications[] = {"till", "stock", "stock", "stock", "till"};
    struct peer p[5];
    char address[ADDRESS_TEXT_MAX];
    for (size_t i = 0; i < 5; i++)
        peer_open(&p[i], &h, 0, applications[i], "jdbc:a");
    own_address(&p[2], address);
    struct manager_branch b = branch("stock", SEATA_AT, address);
    static const size_t turns[] = {2, 1, 3, 2, 1};
    for (b.retry = 0; b.retry < 5; b.retry++)
        assert_int_equal(find_asked(p, 5, &b), turns[b.retry]);
    b = branch("gone", SEATA_AT, "");
    uint32_t seen = 0;
    for (b.retry = 1; b.retry <= 5; b.retry++)
        seen |= 1u << find_asked(p, 5, &b);
    assert_int_equal(seen, 31);
    b.type = SEATA_TCC;
    assert_null(managers_call(&h.node[0], &b, on_answer, NULL));
    for (size_t i = 0; i < 5; i++)
        peer_close(&p[i]);
    harness_settle(&h);
}

static void a_url_with_two_hosts_is_one_resource(void **state)
{
    (void)state;
    struct peer p[2];
    peer_open(&p[0], &h, 0, "stock", "deduct,jdbc:mysql://db1:3306,db2:3306/a,jdbc:b");
    peer_open(&p[1], &h, 0, "stock", "jdbc:mysql://db1:3306,db2:3306/b");
    struct manager_branch b = branch("stock", SEATA_AT, "");
    b.resource = bytes_of("jdbc:mysql://db1:3306,db2:3306/a");
    assert_int_equal(find_asked(p, 2, &b), 0);
    b.resource = bytes_of("jdbc:mysql://db1:3306,db2:3306/b");
    assert_int_equal(find_asked(p, 2, &b), 1);
    b.resource = bytes_of("jdbc:mysql://db1:3306,db2:3306/c");
    assert_null(managers_call(&h.node[0], &b, on_answer, NULL));
    peer_close(&p[0]);
    peer_close(&p[1]);
    harness_settle(&h);
}

/* A client names each further resource by itself, and expects no answer. */
static void resources_may_come_later(void **state)
{
    (void)state;
    struct peer p;
    struct outcome o = {0};
    struct manager_branch b = branch("stock", SEATA_TCC, "");
    peer_open(&p, &h, 0, "stock", "jdbc:b");
    assert_null(managers_call(&h.node[0], &b, on_answer, &o));
    peer_send(&p, SEATA_ONE_WAY,
              &(struct seata_message){.type = SEATA_REGISTER_RM,
                                      .version = bytes_of("2.6.0"),
                                      .application = bytes_of("stock"),
                                      .resources = bytes_of("jdbc:a")});
    assert_true(peer_next(&p));
    assert_int_equal(p.m.identified, 1);
    const char *const both[] = {"jdbc:a", "jdbc:b"}; /* the first one stays */
    for (int i = 0; i < 2; i++) {
        b.resource = bytes_of(both[i]);
        struct managers_call *call = managers_call(&h.node[0], &b, on_answer, &o);
        assert_non_null(call);
        managers_drop(call);
    }
    peer_close(&p);
    harness_settle(&h);
}

static void who_goes_or_is_silent_is_told_so(void **state)
{
    (void)state;
    struct peer p;
    struct outcome o[2] = {{0}};
    struct manager_branch b = branch("stock", SEATA_AT, "");
    peer_open(&p, &h, 0, "stock", "jdbc:a");
    b.timeout_ms = 1;
    assert_non_null(managers_call(&h.node[0], &b, on_answer, &o[0]));
    wait_for(&o[0]);
    assert_int_equal(o[0].status, ASSENT_TIMEOUT);
    b.timeout_ms = 60000;
    assert_non_null(managers_call(&h.node[0], &b, on_answer, &o[1]));
    peer_close(&p);
    wait_for(&o[1]);
    assert_int_equal(o[1].status, ASSENT_UNREACHABLE);
}

static void an_answer_may_come_over_another_connection(void **state)
{
    (void)state;
    struct peer p, q;
    struct outcome o = {0};
    const struct manager_branch b = branch("stock", SEATA_AT, "");
    peer_open(&p, &h, 0, "stock", "jdbc:a");
    assert_non_null(managers_call(&h.node[0], &b, on_answer, &o));
    assert_true(peer_next(&p));
    peer_open(&q, &h, 0, "stock", NULL);
    q.id = p.frame.id - 1;
    const struct seata_message m = {
        .type = SEATA_BRANCH_COMMIT + 1, .result = SEATA_SUCCESS, .branch_status = SEATA_BRANCH_COMMITTED};
    peer_send(&q, SEATA_RESPONSE, &m);
    wait_for(&o);
    assert_int_equal(o.branch_status, SEATA_BRANCH_COMMITTED);
    q.id--;
    peer_send(&q, SEATA_RESPONSE, &m); /* nobody waits for it any more */
    harness_settle(&h);
    assert_int_equal(o.calls, 1);
    peer_close(&p);
    peer_close(&q);
}

/* Runs the daily clean-up, and returns the days to keep that each of the two resources was told; 0: none. */
static int64_t clean_undo_rows(struct peer *p)
{
    static uint64_t days;
    const uint64_t now_ms = uv_now(&h.loop) + ++days * 24 * 3600 * 1000;
    managers_clean(h.node[0].seata, now_ms);
    managers_clean(h.node[0].seata, now_ms + 1000); /* once a day */
    peer_send(p, SEATA_PING, NULL);
    uint32_t seen = 0, orders = 0;
    int64_t kept = 0;
    for (; peer_next(p) && p->frame.kind != SEATA_PONG; orders++) {
        assert_int_equal(p->frame.kind, SEATA_ONE_WAY);
        assert_int_equal(p->m.type, SEATA_UNDO_LOG_DELETE);
        assert_int_equal(p->m.branch_type, SEATA_AT);
        kept = p->m.save_days;
        seen |= 1u << (p->m.resource.base[p->m.resource.size - 1] - 'a');
    }
    assert_true(orders == 0 || (orders == 2 && seen == 3));
    return kept;
}

static void undo_rows_are_cleared_on_request_and_never_while_they_are_needed(void **state)
{
    (void)state;
    struct peer p;
    char xid[128], other[128];
    struct config *config = (struct config *)h.node[0].config;
    peer_open(&p, &h, 0, "stock", "jdbc:a,jdbc:b");
    peer_begin(&p, INT32_MAX, xid);
    assert_int_equal(clean_undo_rows(&p), 0);
    config->seata_undo_days = 7;
    assert_int_equal(clean_undo_rows(&p), 7);
    peer_close(&p);
    virtual_clock_advance_us(10ull * 24 * 3600 * 1000000);
    harness_settle(&h);
    peer_open(&p, &h, 0, "stock", "jdbc:a,jdbc:b");
    peer_begin(&p, 60000, other);
    assert_int_equal(peer_status(&p, SEATA_COMMIT, other), SEATA_GLOBAL_COMMITTED);
    assert_int_equal(clean_undo_rows(&p), 12);
    assert_int_equal(peer_status(&p, SEATA_ROLLBACK, xid), SEATA_GLOBAL_ROLLBACKED);
    assert_int_equal(clean_undo_rows(&p), 7);
    config->seata_undo_days = 0;
    peer_close(&p);
}

/* seata-go announces a resource over one of its connections, and registers branches over all of them. */
static void a_connection_that_registers_a_branch_serves_its_resource(void **state)
{
    (void)state;
    struct peer p;
    char xid[128];
    peer_open(&p, &h, 0, "stock", NULL);
    peer_begin(&p, 60000, xid);
    const struct seata_message m = {.type = SEATA_BRANCH_REGISTER,
                                    .xid = bytes_of(xid),
                                    .branch_type = SEATA_TCC,
                                    .resource = bytes_of("deduct")};
    assert_int_equal(peer_ask(&p, &m)->result, SEATA_SUCCESS);
    struct outcome o = {0};
    struct manager_branch b = branch("stock", SEATA_TCC, "");
    b.resource = m.resource;
    assert_non_null(managers_call(&h.node[0], &b, on_answer, &o));
    answer(&p, SEATA_BRANCH_COMMITTED, "");
    harness_until(&h, o.calls == 1);
    assert_int_equal(o.branch_status, SEATA_BRANCH_COMMITTED);
    peer_close(&p);
}

/* seata-go, which registers without asking for a response, does not reconnect after an orderly close. */
static void a_connection_of_seata_go_ends_with_a_reset(void **state)
{
    (void)state;
    struct peer p;
    char byte;
    peer_connect(&p, &h, 0);
    peer_send(&p, SEATA_ONE_WAY,
              &(struct seata_message){
                  .type = SEATA_REGISTER_TM, .version = bytes_of("1.1.0"), .application = bytes_of("go")});
    assert_true(peer_next(&p));
    tcp_connection_close(h.node[0].seata->door.connections);
    harness_until(&h, recv(p.c.fd, &byte, 1, MSG_DONTWAIT) < 0 && errno == ECONNRESET);
    peer_close(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_answer_comes_back),
        cmocka_unit_test(the_best_one_is_asked),
        cmocka_unit_test(the_instances_of_an_application_can_be_asked_in_turn),
        cmocka_unit_test(retries_go_to_the_instances_in_turn),
        cmocka_unit_test(a_url_with_two_hosts_is_one_resource),
        cmocka_unit_test(resources_may_come_later),
        cmocka_unit_test(who_goes_or_is_silent_is_told_so),
        cmocka_unit_test(an_answer_may_come_over_another_connection),
        cmocka_unit_test(undo_rows_are_cleared_on_request_and_never_while_they_are_needed),
        cmocka_unit_test(a_connection_that_registers_a_branch_serves_its_resource),
        cmocka_unit_test(a_connection_of_seata_go_ends_with_a_reset),
    };
    return cmocka_run_group_tests(tests, nodes_start, nodes_stop);
}
