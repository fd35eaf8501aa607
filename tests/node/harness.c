/* Nodes over the fake log in one process, and a client whose waiting drives their loop. */
#include "harness.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/directory.h"
#include "node/api/http/http.h"
#include "node/api/rpc/rpc.h"

/* In virtual time. */
#define STEP_MS    5
#define PAUSE_MS   20
#define SETTLE_MS  50
#define SILENCE_MS 20000

static void on_step(uv_timer_t *timer)
{
    (void)timer;
}

/* Processor time of this thread: other processes do not count. */
static uint64_t thread_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static void turn(struct harness *h, uv_run_mode mode)
{
    uint64_t before_us = thread_us();
    uv_run(&h->loop, mode);
    uint64_t took_us = thread_us() - before_us;
    if (took_us > h->longest_us)
        h->longest_us = took_us;
}

void harness_step(struct harness *h)
{
    uv_timer_t timer;
    h->stepped = true;
    uv_timer_init(&h->loop, &timer);
    uv_timer_start(&timer, on_step, STEP_MS, 0);
    turn(h, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&timer, NULL);
    turn(h, UV_RUN_NOWAIT);
}

static void run_for(struct harness *h, uint64_t ms)
{
    const uint64_t end_ns = uv_hrtime() + ms * 1000000;
    step_until(harness_step(h), uv_hrtime() >= end_ns);
}

void harness_settle(struct harness *h)
{
    run_for(h, SETTLE_MS);
}

void harness_pause(struct harness *h)
{
    if (h->stepped)
        run_for(h, PAUSE_MS);
    else
        harness_step(h);
}

static void load(struct harness *h, int i, const char *const *options)
{
    char id[16], cluster[64], err[512];
    snprintf(h->dir[i], sizeof h->dir[i], "/tmp/assent-node-XXXXXX");
    char *made = mkdtemp(h->dir[i]);
    assert(made != NULL);
    snprintf(id, sizeof id, "%d", i + 1);
    snprintf(cluster, sizeof cluster, "1=h:1,2=h:2,3=h:3");
    const char *argv[48] = {
        "assentd",     "--id",        id,      "--data",      h->dir[i],    "--cluster",      cluster,
        "--http",      "127.0.0.1:0", "--rpc", "127.0.0.1:0", "--insecure", "--state-map-gb", "1",
        "--log-level", "error"};
    int argc = 16;
    for (; options != NULL && *options != NULL; options++)
        argv[argc++] = *options;
    /* The machine's cores do not decide whether there is a pool. */
    const char *threads = getenv("ASSENT_HTTP_THREADS");
    char variable[64];
    snprintf(variable, sizeof variable, "ASSENT_HTTP_THREADS=%s", threads != NULL ? threads : "0");
    enum config_answer answer = config_load(&h->config[i], argc, (char **)(uintptr_t)argv,
                                            (char *[]){variable, NULL}, err, sizeof err);
    if (answer != CONFIG_RUN) {
        fprintf(stderr, "%s\n", err);
        abort();
    }
}

void harness_start(struct harness *h, int n, const char *const *options)
{
    char err[512];
    memset(h, 0, sizeof *h);
    uv_loop_init(&h->loop);
    h->n = n;
    for (int i = 0; i < n; i++) {
        load(h, i, options);
        if (node_open(&h->node[i], &h->loop, &h->config[i], err, sizeof err) != ASSENT_OK) {
            fprintf(stderr, "%s\n", err);
            abort();
        }
    }
    fake_lead(h->node[0].log, 1, true);
    harness_settle(h);
}

void harness_stop(struct harness *h)
{
    for (int i = 0; i < h->n; i++)
        node_stop(&h->node[i]);
    uv_run(&h->loop, UV_RUN_DEFAULT);
    for (int i = 0; i < h->n; i++) {
        node_close(&h->node[i]);
        config_close(&h->config[i]);
        (void)directory_remove(h->dir[i]);
    }
    int status = uv_loop_close(&h->loop);
    assert(status == 0);
}

/* ---- client ---- */

void client_open_at(struct client *c, struct harness *h, const char *address)
{
    struct sockaddr_in in = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)atoi(strrchr(address, ':') + 1)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    *c = (struct client){.h = h, .fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    int status = connect(c->fd, (struct sockaddr *)&in, sizeof in);
    assert(status == 0);
    fcntl(c->fd, F_SETFL, O_NONBLOCK);
    /* Otherwise a second small write waits for a delayed acknowledgement, which takes real time. */
    status = setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    assert(status == 0);
}

void client_open(struct client *c, struct harness *h, int i, bool rpc)
{
    client_open_at(c, h, rpc ? rpc_address(h->node[i].rpc) : http_address(h->node[i].http));
}

void client_close(struct client *c)
{
    close(c->fd);
    free(c->in);
    c->in = NULL;
}

static bool client_read(struct client *c)
{
    char chunk[65536];
    ssize_t n = recv(c->fd, chunk, sizeof chunk, 0);
    if (n <= 0) {
        c->closed = c->closed || n == 0 || (errno != EAGAIN && errno != EWOULDBLOCK);
        return false;
    }
    c->in = realloc(c->in, c->size + (size_t)n + 1);
    assert(c->in != NULL);
    memcpy(c->in + c->size, chunk, (size_t)n);
    c->size += (size_t)n;
    c->in[c->size] = 0;
    return true;
}

void client_send(struct client *c, const void *bytes, size_t size)
{
    const char *at = bytes;
    while (size > 0) {
        ssize_t n = send(c->fd, at, size, MSG_NOSIGNAL);
        if (n < 0 && errno != EAGAIN) {
            c->closed = true;
            return;
        }
        if (n > 0) {
            at += n;
            size -= (size_t)n;
        } else {
            harness_step(c->h);
            client_read(c);
        }
    }
}

bool client_more(struct client *c)
{
    for (const uint64_t end_ns = uv_hrtime() + SILENCE_MS * UINT64_C(1000000);
         uv_hrtime() < end_ns && !c->closed;) {
        if (client_read(c))
            return true;
        if (!c->closed)
            harness_step(c->h);
    }
    return false;
}

bool client_hears_nothing(struct client *c, int turns)
{
    bool news = client_read(c);
    for (int i = 0; i < turns && !news && !c->closed; i++) {
        harness_step(c->h);
        news = client_read(c);
    }
    return !news && !c->closed;
}

bool client_reply(struct client *c, struct reply *reply)
{
    char *head_end = c->size > 0 ? strstr(c->in, "\r\n\r\n") : NULL;
    if (head_end == NULL)
        return false;
    size_t head = (size_t)(head_end - c->in) + 4;
    char *length = strcasestr(c->in, "Content-Length:");
    size_t body = length != NULL && length < head_end ? strtoul(length + 15, NULL, 10) : 0;
    if (c->size < head + body)
        return false;
    memset(reply, 0, sizeof *reply);
    memcpy(reply->asked, c->asked, sizeof reply->asked);
    reply->status = atoi(c->in + 9);
    memcpy(reply->head, c->in, head < sizeof reply->head ? head : sizeof reply->head - 1);
    reply->body = strndup(c->in + head, body);
    c->size -= head + body;
    memmove(c->in, c->in + head + body, c->size + 1);
    return true;
}

void client_wait(struct client *c, struct reply *reply)
{
    while (!client_reply(c, reply)) {
        bool news = client_more(c);
        if (!news && !client_reply(c, reply)) {
            fprintf(stderr, "no reply; connection %s; so far: %s\n", c->closed ? "closed" : "open",
                    c->in ? c->in : "");
            abort();
        }
        if (!news)
            return;
    }
}

char *http_text(const char *method, const char *path, const char *headers, const char *body)
{
    char *text;
    int n = asprintf(&text, "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n%s\r\n%s", method,
                     path, strlen(body ? body : ""), headers ? headers : "", body ? body : "");
    assert(n > 0);
    return text;
}

void client_ask(struct client *c, const char *method, const char *path, const char *headers, const char *body)
{
    char *text = http_text(method, path, headers, body);
    snprintf(c->asked, sizeof c->asked, "%s %s", method, path);
    client_send(c, text, strlen(text));
    free(text);
}

struct reply http_call_at(struct harness *h, const char *address, const char *method, const char *path,
                          const char *headers, const char *body)
{
    struct client c;
    struct reply reply = {0};
    client_open_at(&c, h, address);
    client_ask(&c, method, path, headers, body);
    client_wait(&c, &reply);
    client_close(&c);
    return reply;
}

struct reply http_call(struct harness *h, int i, const char *method, const char *path, const char *headers,
                       const char *body)
{
    return http_call_at(h, http_address(h->node[i].http), method, path, headers, body);
}

void reply_free(struct reply *reply)
{
    free(reply->body);
    reply->body = NULL;
}

void reply_expect(struct reply reply, int status, const char *part)
{
    if (reply.status != status || (part != NULL && strstr(reply.body, part) == NULL))
        fail_msg("%s: %d %s, not %d %s", reply.asked, reply.status, reply.body, status,
                 part != NULL ? part : "");
    reply_free(&reply);
}
