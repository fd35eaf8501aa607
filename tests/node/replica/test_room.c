/* A full state refuses the namespace that has filled it, and keeps a reserve for the others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "nodes.h"

const struct nodes nodes = {.n = 1};

static void post(const char *header, const char *path, const char *body, int status)
{
    reply_expect(http_call(&h, 0, "POST", path, header, body), status, NULL);
}

static void a_full_state_admits_only_small_namespaces(void **state)
{
    static const char hog[] = "X-Assent-Namespace: hog\r\n", calm[] = "X-Assent-Namespace: calm\r\n";
    static const char begin[] = "/api/v1/transaction/begin";
    struct room *room = &h.node[0].room;
    (void)state;
    harness_until(&h, sm_level(h.node[0].sm) == LEVEL_NEWEST);
    post(hog, begin, "{\"xid\":\"started\"}", 200);
    for (int i = 0; i < 10; i++)
        post(hog, begin, "{}", 200);
    *room = (struct room){.used = 1000000, .limit = 1000000, .level = ROOM_NONE, .next_ms = UINT64_MAX};
    post(hog, begin, "{}", 507);
    post(hog, "/api/v1/transaction/message", "{\"steps\":[{\"actionUrl\":\"http://127.0.0.1:1/\"}]}", 507);
    post(hog, "/api/v1/transaction/commit", "{\"xid\":\"started\"}", 200);
    post(calm, begin, "{}", 200);
    room->used = 1250000;
    post(calm, begin, "{}", 507);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {nodes_test(a_full_state_admits_only_small_namespaces)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
