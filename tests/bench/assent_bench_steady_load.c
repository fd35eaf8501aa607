/* The load of `assent-bench steady`: sagas of two steps on a schedule that does not wait for responses. */
#include "assent_bench_steady.h"

#include <gnutls/crypto.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "assent_bench_loop.h"

#define CLIENTS_OPEN_LOOP   900 /* within the usual limit of 1,024 files */
#define CLIENTS_CLOSED_LOOP 256
#define BODY_BYTES_MAX      (2 * BENCH_PAYLOAD_MAX + 1024)
#define ITEM_BYTES_MAX      128
#define RETRY_NS            100000000u
#define PATIENCE_S          120

/* ---- sagas ---- */

struct steady_names steady_name_saga(uint64_t number)
{
    struct steady_names names;
    char decimal[24], hex[33];
    uint8_t digest[16];
    const int size = snprintf(decimal, sizeof decimal, "%" PRIu64, number);
    if (gnutls_hash_fast(GNUTLS_DIG_MD5, decimal, (size_t)size, digest) != 0)
        bench_die("GnuTLS has no MD5");
    for (size_t i = 0; i < sizeof digest; i++)
        snprintf(hex + 2 * i, 3, "%02x", digest[i]);
    snprintf(names.xid, sizeof names.xid, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12, hex + 16,
             hex + 20);
    snprintf(names.business_key, sizeof names.business_key, "order-%.16s", hex);
    return names;
}

static unsigned draw_below(unsigned short random[3], unsigned bound)
{
    return (unsigned)nrand48(random) % bound;
}

static const char *draw_word(unsigned short random[3])
{
    static const char *const words[] = {
        "steel",  "cotton", "wireless", "compact", "organic", "leather", "ceramic", "portable",
        "kettle", "jacket", "keyboard", "lantern", "coffee",  "wallet",  "charger", "notebook",
        "black",  "white",  "large",    "small",   "spare",   "gift",    "express", "fragile",
        "保温杯", "耳机",   "背包",     "台灯",    "茶叶",    "雨伞",    "毛巾",    "电池"};
    return words[draw_below(random, sizeof words / sizeof words[0])];
}

/* An order with random items, filled up to `size` by a random signature.  Returns its end. */
static char *write_payload(char *out, size_t size, unsigned short random[3])
{
    char *at =
        out + sprintf(out, "{\"account\":\"6222%06u%06u\",\"amountCents\":%u", draw_below(random, 1000000),
                      draw_below(random, 1000000), draw_below(random, 1000000));
    if (size >= 2 * (size_t)ITEM_BYTES_MAX) {
        const char *end = out + size;
        at = stpcpy(at, ",\"currency\":\"CNY\",\"items\":[");
        while (end - at > ITEM_BYTES_MAX + 20)
            at +=
                sprintf(at,
                        "{\"sku\":\"%08X\",\"name\":\"%s %s %s\",\"quantity\":%u,\"priceCents\":%u,"
                        "\"warehouse\":\"W%03u\"},",
                        draw_below(random, 1u << 31), draw_word(random), draw_word(random), draw_word(random),
                        1 + draw_below(random, 9), draw_below(random, 100000), draw_below(random, 200));
        at = stpcpy(at - 1, "],\"signature\":\"");
        while (end - at > 2)
            *at++ = "0123456789abcdef"[draw_below(random, 16)];
        *at++ = '"';
    }
    return stpcpy(at, "}");
}

/* The same number gives the same body, as a retry needs. */
static void write_saga(char *out, const struct steady_load_options *o, uint64_t number)
{
    static const char *const steps[] = {"payment", "stock"};
    const struct steady_names names = steady_name_saga(number);
    const uint64_t seed = strtoull(names.business_key + strlen("order-"), NULL, 16);
    unsigned short random[3] = {(unsigned short)seed, (unsigned short)(seed >> 16),
                                (unsigned short)(seed >> 32)};
    if (o->events) {
        out = stpcpy(out, "{\"node\":\"bench\",\"type\":\"order\",\"data\":");
        (void)stpcpy(write_payload(out, o->payload_bytes, random), "}");
        return;
    }
    out += sprintf(out, "{\"xid\":\"%s\",\"businessType\":\"order\",\"businessKey\":\"%s\",\"steps\":[",
                   names.xid, names.business_key);
    for (int i = 0; i < 2; i++) {
        out = stpcpy(out, "{");
        if (o->participant != NULL)
            out += sprintf(
                out, "\"actionUrl\":\"http://%s/%s/action\",\"compensateUrl\":\"http://%s/%s/compensate\",",
                o->participant, steps[i], o->participant, steps[i]);
        out = write_payload(stpcpy(out, "\"payload\":"), o->payload_bytes, random);
        out = stpcpy(out, i == 0 ? "}," : "}]}");
    }
}

/* ---- in the load's process ---- */

struct client {
    bool busy;
    uint64_t saga;
    uint64_t scheduled_ns, submitted_ns;
};

struct generator {
    struct steady_load_options options;
    struct steady_load *load;
    struct bench_loop *loop;
    uint32_t idle_n;
    uint32_t idle[CLIENTS_OPEN_LOOP]; /* a stack, so that few connections are in use */
    struct client clients[CLIENTS_OPEN_LOOP];
};

static void submit_saga(void *generator, uint32_t client)
{
    static char body[BODY_BYTES_MAX], request[BODY_BYTES_MAX + 1024];
    const struct generator *g = generator;
    char key[64] = "";
    const uint64_t number = g->options.first + g->clients[client].saga;
    if (g->options.keys) /* random, and unrelated to the xid */
        snprintf(key, sizeof key, "Idempotency-Key: %s\r\n", steady_name_saga(~number).xid);
    if (g->options.ticks)
        strcpy(body, "{}");
    else
        write_saga(body, &g->options, number);
    const char *path = g->options.ticks      ? "/api/v1/lamport/tick"
                       : g->options.events   ? "/api/v1/timestamp/event"
                       : g->options.detached ? "/api/v1/transaction/saga"
                                             : "/api/v1/transaction/saga?waitMs=60000";
    bench_loop_send(g->loop, client, request,
                    bench_format_request(request, sizeof request, "POST", path, key, body));
}

static void take_response(void *generator, uint32_t client, int status, const char *body)
{
    struct generator *g = generator;
    struct client *c = &g->clients[client];
    if (status / 100 == 4 && status != 429)
        bench_die("a saga was refused: %s", body);
    const bool accepted = status / 100 == 2, is_saga = !g->options.events && !g->options.ticks;
    const bool has_ended = accepted && (!is_saga || strstr(body, "\"COMMITTED\"") != NULL);
    if (g->options.detached ? status == 0 : !has_ended) {
        g->load->retries++;
        bench_loop_wake_at(g->loop, client, bench_now() + RETRY_NS);
        return;
    }
    if (accepted) {
        const uint64_t latency_ns = bench_now() - c->scheduled_ns;
        histogram_add(&g->load->all, latency_ns);
        histogram_add(&g->load->tenths[c->saga * STEADY_TENTHS / g->options.count], latency_ns);
        g->load->acknowledged++;
    } else {
        g->load->retries++;
    }
    c->busy = false;
    g->idle[g->idle_n++] = client;
}

static void check_progress(const struct generator *g, uint64_t now)
{
    for (const struct client *c = g->clients; c < g->clients + CLIENTS_OPEN_LOOP; c++)
        if (c->busy && now > c->submitted_ns + PATIENCE_S * 1000000000ull)
            bench_die("saga %s has not committed %d s after its submission",
                      steady_name_saga(g->options.first + c->saga).xid, PATIENCE_S);
}

static void generate_load(struct generator *g)
{
    const struct steady_load_options *o = &g->options;
    const uint64_t start = bench_now();
    uint64_t submitted = 0, check_ns = 0;
    const uint32_t clients = o->clients > 0 ? o->clients
                             : o->rate > 0  ? CLIENTS_OPEN_LOOP
                                            : CLIENTS_CLOSED_LOOP;
    struct bench_address address;
    snprintf(address.text, sizeof address.text, "%s", o->address);
    g->loop = bench_loop_open(&address, 1, clients, (struct bench_loop_calls){submit_saga, take_response}, g);
    for (; g->idle_n < clients; g->idle_n++)
        g->idle[g->idle_n] = g->idle_n;
    while ((g->idle_n < clients || (submitted < o->count && !g->load->stop)) && !bench_stopped()) {
        const uint64_t now = bench_now();
        while (submitted < o->count && g->idle_n > 0 && !g->load->stop) {
            const uint64_t due = o->rate > 0 ? start + submitted * 1000000000u / o->rate : now;
            if (due > now)
                break;
            const uint32_t client = g->idle[--g->idle_n];
            struct client *c = &g->clients[client];
            c->busy = true;
            c->saga = submitted++;
            c->scheduled_ns = o->detached ? now : due;
            c->submitted_ns = now;
            submit_saga(g, client);
        }
        if (now >= check_ns) {
            check_progress(g, now);
            check_ns = now + RETRY_NS;
        }
        bench_loop_turn(g->loop, 1);
    }
    bench_loop_close(g->loop);
}

/* ---- in the bench ---- */

struct steady_load *steady_load_start(const struct steady_load_options *options)
{
    static struct generator generator;
    struct steady_load *load =
        mmap(NULL, sizeof *load, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    const pid_t pid = load != MAP_FAILED ? fork() : -1;
    if (pid < 0)
        bench_die("the load's process could not be started");
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        generator.options = *options;
        generator.load = load;
        generate_load(&generator);
        _exit(bench_stopped());
    }
    load->pid = pid;
    return load;
}

bool steady_load_is_running(struct steady_load *load)
{
    int status = 0;
    if (load->pid > 0 && waitpid(load->pid, &status, WNOHANG) != 0)
        load->pid = 0;
    if (bench_stopped() || status != 0)
        bench_die(bench_stopped() ? "interrupted" : "the load has failed");
    return load->pid > 0;
}

void steady_load_free(struct steady_load *load)
{
    munmap(load, sizeof *load);
}
