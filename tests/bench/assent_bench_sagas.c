/* The load of `assent-bench participants`: clients that submit a saga and wait for its end with `waitMs`. */
#include "assent_bench_service.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define TEXT_BYTES_MAX 2048
#define EVENTS_MAX     256

struct client {
    int fd;
    bool waits;
    uint64_t started, due; /* its saga; the next one */
    size_t request_size, have;
    char request[TEXT_BYTES_MAX], answer[TEXT_BYTES_MAX + 1];
};

struct saga_load {
    struct saga_load_options options;
    int epoll;
    uint32_t submitted, ended;
    struct client clients[];
};

static void prepare_request(const struct saga_load_options *o, uint32_t number, struct client *c)
{
    char url[160], body[TEXT_BYTES_MAX / 2];
    const uint32_t path = o->paths > 0 ? number % o->paths : 0;
    snprintf(url, sizeof(url), "%s/bench.%s/Path%u", o->url, o->behaviour, path);
    const int size =
        snprintf(body, sizeof(body),
                 "{\"timeoutMs\":60000,\"steps\":["
                 "{\"actionUrl\":\"%sPay\",\"compensateUrl\":\"%sRefund\",\"payload\":{\"amount\":30}},"
                 "{\"actionUrl\":\"%sShip\",\"compensateUrl\":\"%sRecall\",\"payload\":{\"amount\":30}}]}",
                 url, url, url, url);
    c->request_size = (size_t)snprintf(c->request, sizeof(c->request),
                                       "POST /api/v1/transaction/saga%s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s"
                                       "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
                                       o->no_wait ? "" : "?waitMs=60000", bench_login_header(), size, body);
}

struct saga_load *saga_load_open(const char *leader, const struct saga_load_options *options)
{
    struct saga_load *l = calloc(1, sizeof(*l) + options->clients * sizeof(l->clients[0]));
    if (l == NULL)
        bench_die("out of memory");
    l->options = *options;
    l->epoll = epoll_create1(EPOLL_CLOEXEC);
    for (uint32_t i = 0; i < options->clients; i++) {
        struct client *c = &l->clients[i];
        c->fd = bench_connect(leader);
        if (c->fd < 0)
            bench_die("the leader takes no connection");
        fcntl(c->fd, F_SETFL, O_NONBLOCK);
        epoll_ctl(l->epoll, EPOLL_CTL_ADD, c->fd, &(struct epoll_event){.events = EPOLLIN, .data.ptr = c});
        prepare_request(options, i, c);
    }
    return l;
}

static void drop_client(struct saga_load *l, struct client *c, struct saga_load_result *r)
{
    close(c->fd);
    c->fd = -1;
    l->ended += c->waits;
    r->errors++;
}

static void submit_if_due(struct saga_load *l, struct client *c, uint64_t now, struct saga_load_result *r)
{
    if (c->fd < 0 || c->waits || now < c->due || (l->options.total != 0 && l->submitted == l->options.total))
        return;
    l->submitted++;
    c->waits = true;
    c->started = now;
    c->have = 0;
    if (bench_send(c->fd, c->request, c->request_size) != (ssize_t)c->request_size)
        drop_client(l, c, r);
}

static void read_answer(struct saga_load *l, struct client *c, struct saga_load_result *r)
{
    const ssize_t got = bench_recv(c->fd, c->answer + c->have, TEXT_BYTES_MAX - c->have);
    if (got <= 0) {
        if (got == 0 || errno != EAGAIN)
            drop_client(l, c, r);
        return;
    }
    c->have += (size_t)got;
    c->answer[c->have] = 0;
    if (bench_request_size(c->answer, c->have) == 0)
        return;
    const uint64_t now = bench_now();
    if (strncmp(c->answer, "HTTP/1.1 200", 12) == 0 &&
        (l->options.no_wait || strstr(c->answer, "\"COMMITTED\"") != NULL)) {
        r->done++;
        r->latency_sum_ns += now - c->started;
        histogram_add(&r->latency, now - c->started);
    } else {
        r->errors++;
    }
    l->ended++;
    c->waits = false;
    c->due = now + l->options.pause_ms * UINT64_C(1000000);
    submit_if_due(l, c, now, r);
}

void saga_load_run(struct saga_load *l, double seconds, struct saga_load_result *r)
{
    const uint64_t until = bench_now() + (uint64_t)(seconds * 1e9);
    while (bench_now() < until && !bench_stopped() &&
           (l->options.total == 0 || l->ended < l->options.total)) {
        struct epoll_event events[EVENTS_MAX];
        const uint64_t now = bench_now();
        for (uint32_t i = 0; i < l->options.clients; i++)
            submit_if_due(l, &l->clients[i], now, r);
        const int n = epoll_wait(l->epoll, events, EVENTS_MAX, l->options.pause_ms > 0 ? 1 : 10);
        for (int i = 0; i < n; i++)
            read_answer(l, events[i].data.ptr, r);
    }
}

void saga_load_close(struct saga_load *l)
{
    for (uint32_t i = 0; i < l->options.clients; i++)
        if (l->clients[i].fd >= 0)
            close(l->clients[i].fd);
    close(l->epoll);
    free(l);
}
