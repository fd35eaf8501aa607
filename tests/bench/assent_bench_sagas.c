#include "assent_bench_sagas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent_bench_loop.h"

#define TEXT_BYTES_MAX 2048

struct client {
    uint64_t started; /* its saga */
    size_t request_size;
    char request[TEXT_BYTES_MAX];
};

struct saga_load {
    struct saga_load_options options;
    struct bench_loop *loop;
    struct saga_load_result *result;
    uint32_t submitted;
    struct client clients[];
};

static void prepare_request(const struct saga_load_options *o, uint32_t number, struct client *c)
{
    char url[160], body[TEXT_BYTES_MAX / 2];
    const uint32_t path = o->paths > 0 ? number % o->paths : 0;
    snprintf(url, sizeof(url), "%s/bench.%s/Path%u", o->url, o->behaviour, path);
    snprintf(body, sizeof(body),
             "{\"timeoutMs\":60000,\"steps\":["
             "{\"actionUrl\":\"%sPay\",\"compensateUrl\":\"%sRefund\",\"payload\":{\"amount\":30}},"
             "{\"actionUrl\":\"%sShip\",\"compensateUrl\":\"%sRecall\",\"payload\":{\"amount\":30}}]}",
             url, url, url, url);
    c->request_size = bench_format_request(
        c->request, sizeof(c->request), "POST",
        o->no_wait ? "/api/v1/transaction/saga" : "/api/v1/transaction/saga?waitMs=60000", "", body);
}

static void submit_saga(void *load, uint32_t client)
{
    struct saga_load *l = load;
    struct client *c = &l->clients[client];
    if (l->options.total != 0 && l->submitted == l->options.total)
        return;
    l->submitted++;
    c->started = bench_now();
    bench_loop_send(l->loop, client, c->request, c->request_size);
}

static void take_response(void *load, uint32_t client, int status, const char *body)
{
    struct saga_load *l = load;
    const uint64_t now = bench_now(), latency_ns = now - l->clients[client].started;
    if (status == 200 && (l->options.no_wait || strstr(body, "\"COMMITTED\"") != NULL)) {
        l->result->done++;
        l->result->latency_sum_ns += latency_ns;
        histogram_add(&l->result->latency, latency_ns);
    } else {
        l->result->errors++;
    }
    if (l->options.pause_ms > 0)
        bench_loop_wake_at(l->loop, client, now + l->options.pause_ms * UINT64_C(1000000));
    else
        submit_saga(l, client);
}

struct saga_load *saga_load_open(const struct bench_address *leader, const struct saga_load_options *options)
{
    struct saga_load *l = calloc(1, sizeof(*l) + options->clients * sizeof(l->clients[0]));
    if (l == NULL)
        bench_die("out of memory");
    l->options = *options;
    l->loop = bench_loop_open(leader, 1, options->clients,
                              (struct bench_loop_calls){submit_saga, take_response}, l);
    for (uint32_t i = 0; i < options->clients; i++) {
        prepare_request(options, i, &l->clients[i]);
        bench_loop_wake_at(l->loop, i, 0);
    }
    return l;
}

void saga_load_run(struct saga_load *l, double seconds, struct saga_load_result *r)
{
    const uint64_t until = bench_now() + (uint64_t)(seconds * 1e9);
    l->result = r;
    while (bench_now() < until && !bench_stopped() && bench_loop_count_busy(l->loop) > 0)
        bench_loop_turn(l->loop, 10);
}

void saga_load_close(struct saga_load *l)
{
    bench_loop_close(l->loop);
    free(l);
}
