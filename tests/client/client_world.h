/* The fixture of the asynchronous client's tests. */
#ifndef TESTS_CLIENT_WORLD_H
#define TESTS_CLIENT_WORLD_H

#include "client/lib/internal.h"
#include "stub.h"

/* One loop, two nodes with one state, a client; answers are collected. */
struct world {
    uv_loop_t loop;
    struct stub_model model;
    struct stub a, b;
    struct assent_options options;
    char endpoints[80];
    struct assent_async *c;
    struct assent_request *tick, *look;
    int answers;
    int codes[4096];
    uint64_t values[4096];
    struct assent_async *extra;
    int warnings;
    int more; /* calls to make from callbacks */
};

void open_client(struct world *w);
int set_up(void **state);
void gone(void *data);
void close_client(struct world *w);
int tear_down(void **state);
void collect(void *data, const struct assent_reply *reply);
void call(struct world *w, const struct assent_request *r, uint32_t timeout_ms);
void run_until(struct world *w, int answers);
int one(struct world *w, const struct assent_request *r, uint32_t timeout_ms);

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

#endif /* TESTS_CLIENT_WORLD_H */
