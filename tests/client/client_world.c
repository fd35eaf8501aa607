/* See client_world.h. */
#include "client_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

static void count_warning(void *data, const char *message)
{
    (void)message;
    ((struct world *)data)->warnings++;
}

void open_client(struct world *w)
{
    w->options.warn = count_warning;
    w->options.warn_data = w;
    assert_int_equal(assent_async_open(&w->c, &w->loop, &w->options), ASSENT_OK);
    w->c->link.cursor = 0; /* begin with the first endpoint: the scripts count on it */
}

int set_up(void **state)
{
    struct world *w = calloc(1, sizeof *w);
    uv_loop_init(&w->loop);
    stub_open(&w->a, &w->loop, &w->model);
    stub_open(&w->b, &w->loop, &w->model);
    (void)snprintf(w->endpoints, sizeof w->endpoints, "%s,%s", w->a.address, w->b.address);
    assent_options_init(&w->options);
    w->options.endpoints = w->endpoints;
    w->options.timeout_ms = 20000; /* a broken test ends by ctest's limit, not by ours */
    w->options.backoff_min_ms = 1;
    w->options.backoff_max_ms = 5;
    open_client(w);
    w->tick = assent_request_command("lamport_tick");
    w->look = assent_request_query("lamport");
    *state = w;
    return 0;
}

void gone(void *data)
{
    *(bool *)data = true;
}

void close_client(struct world *w)
{
    bool closed = false;
    assent_async_close(w->c, gone, &closed);
    while (!closed)
        uv_run(&w->loop, UV_RUN_ONCE);
    w->c = NULL;
}

int tear_down(void **state)
{
    struct world *w = *state;
    if (w->c != NULL)
        close_client(w);
    stub_close(&w->a);
    stub_close(&w->b);
    uv_run(&w->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&w->loop), 0);
    assent_request_close(w->tick);
    assent_request_close(w->look);
    free(w);
    return 0;
}

void collect(void *data, const struct assent_reply *reply)
{
    struct world *w = data;
    w->codes[w->answers] = reply->code;
    w->values[w->answers++] =
        reply->first != 0 ? reply->first : assent_value_uint(assent_value_get(reply->data, "value"));
}

void call(struct world *w, const struct assent_request *r, uint32_t timeout_ms)
{
    assert_int_equal(assent_async_call(w->c, r, timeout_ms, collect, w), ASSENT_OK);
}

void run_until(struct world *w, int answers)
{
    while (w->answers < answers)
        uv_run(&w->loop, UV_RUN_ONCE);
}

int one(struct world *w, const struct assent_request *r, uint32_t timeout_ms)
{
    int n = w->answers;
    call(w, r, timeout_ms);
    run_until(w, n + 1);
    return w->codes[n];
}
