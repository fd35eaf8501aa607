/* A Redis of the test's own, with two connections and a balance of 100. */
#ifndef TESTS_OWN_REDIS_H
#define TESTS_OWN_REDIS_H

#include <hiredis/hiredis.h>

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "assent/guard.h"
#include "client/servers/guard_server.h"

#define CLAIM(name) cmocka_unit_test_setup_teardown(name, fresh, done)
#define DEBIT       "local left = redis.call('DECRBY', key, arg) "

static struct guard_server server;
static redisContext *a, *b;

static inline redisContext *connect_redis(void)
{
    for (;;) {
        redisContext *c = redisConnectUnix(server.socket);
        assert_non_null(c);
        if (c->err == 0)
            return c;
        redisFree(c);
        guard_server_wait(&server);
    }
}

static inline long long number(redisContext *c, const char *command)
{
    redisReply *reply = redisCommand(c, command);
    assert_non_null(reply);
    assert_int_not_equal(reply->type, REDIS_REPLY_ERROR);
    long long n = reply->type == REDIS_REPLY_INTEGER ? reply->integer
                  : reply->str != NULL               ? strtoll(reply->str, NULL, 10)
                                                     : -1;
    freeReplyObject(reply);
    return n;
}

static inline int fresh(void **state)
{
    (void)state;
    a = connect_redis();
    b = connect_redis();
    number(a, "FLUSHALL");
    number(a, "SET balance 100");
    return 0;
}

static inline int done(void **state)
{
    (void)state;
    redisFree(a);
    redisFree(b);
    return 0;
}

static inline int run_on_redis(const struct CMUnitTest *tests, size_t count)
{
    signal(SIGPIPE, SIG_IGN); /* hiredis writes to connections the server has closed */
    guard_server_start(&server, GUARD_SERVER_REDIS);
    int failures = _cmocka_run_group_tests("tests", tests, count, NULL, NULL);
    guard_server_stop(&server);
    return failures;
}

#endif /* TESTS_OWN_REDIS_H */
