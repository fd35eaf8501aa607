/* HTTP load: N connections that each repeat one request. */
#include "assent_bench_loop.h"

#include <string.h>

static const struct {
    const char *name, *method, *path, *body;
} ops[] = {
    {"tick", "POST", "/api/v1/lamport/tick", "{\"clock\":\"bench\"}"},
    {"current", "GET", "/api/v1/lamport/current?clock=bench", ""},
    {"sync", "POST", "/api/v1/lamport/sync", "{\"clock\":\"bench\",\"received\":1}"},
    {"sequence", "POST", "/api/v1/sequence/bench", "{}"},
    {"vector", "POST", "/api/v1/vector-clock/tick", "{\"clock\":\"bench\",\"node\":\"n1\"}"},
    {"tso", "POST", "/api/v1/tso", "{\"count\":1}"},
    {"begin", "POST", "/api/v1/transaction/begin", "{}"},
    {"livez", "GET", "/livez", ""},
    {"etcd-put", "POST", "/v3/kv/put", "{\"key\":\"YmVuY2g=\",\"value\":\"dmFsdWU=\"}"},
};

struct load {
    struct bench_loop *loop;
    struct bench_result *r;
    bool measuring;
    size_t request_size;
    char request[512];
    uint64_t started[BENCH_CONNECTIONS_MAX]; /* when each client sent its request */
};

static void send_request(void *load, uint32_t client)
{
    struct load *l = load;
    l->started[client] = bench_now();
    bench_loop_send(l->loop, client, l->request, l->request_size);
}

static void take_response(void *load, uint32_t client, int status, const char *body)
{
    struct load *l = load;
    (void)body;
    if (l->measuring && status == 200) {
        l->r->done++;
        histogram_add(&l->r->latency, bench_now() - l->started[client]);
    } else if (l->measuring) {
        l->r->errors++;
    }
    send_request(l, client);
}

static void prepare(struct load *l, const struct bench_options *o)
{
    struct bench_address endpoints[BENCH_ENDPOINTS_MAX];
    size_t op = 0;
    while (op < sizeof ops / sizeof ops[0] && strcmp(ops[op].name, o->op) != 0)
        op++;
    if (op == sizeof ops / sizeof ops[0])
        bench_die("no operation '%s'", o->op);
    uint32_t n = bench_addresses(o->endpoints, endpoints);
    if (n == 0)
        bench_die("--endpoints names nobody");
    if (!o->spread) {
        struct bench_address leader;
        uint64_t id;
        if (!bench_leader(endpoints, n, 10000, &id, &leader))
            bench_die("no endpoint knows a leader");
        endpoints[0] = leader;
        n = 1;
    }
    l->request_size =
        bench_format_request(l->request, sizeof l->request, ops[op].method, ops[op].path, "", ops[op].body);
    l->loop = bench_loop_open(endpoints, n, o->connections,
                              (struct bench_loop_calls){send_request, take_response}, l);
    for (uint32_t i = 0; i < o->connections; i++)
        bench_loop_wake_at(l->loop, i, 0);
}

static void loop(struct load *l, uint64_t until)
{
    while (bench_now() < until && !bench_stopped())
        bench_loop_turn(l->loop, 20);
}

void bench_http(const struct bench_options *o, struct bench_result *r)
{
    struct load l = {.r = r};
    memset(r, 0, sizeof *r);
    prepare(&l, o);
    loop(&l, bench_now() + (uint64_t)(o->warmup_seconds * 1e9));
    uint64_t start = bench_now();
    l.measuring = true;
    loop(&l, start + (uint64_t)(o->seconds * 1e9));
    r->seconds = (double)(bench_now() - start) / 1e9;
    r->units = r->done;
    r->per_second = r->seconds > 0 ? (double)r->done / r->seconds : 0;
    bench_loop_close(l.loop);
}
