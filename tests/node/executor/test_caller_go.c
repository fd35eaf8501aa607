/* Calls to grpc-go and to Go's HTTP server, by every protocol, directly and through a proxy
 * (tests/dtm/go/participant).  ASSENT_CALLS sets how many are in flight at once.
 *
 * 77: Go or its modules are not here. */
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "executor_world.h"
#include "node/base/grpc_wire.h"
#include "node/executor/transport/caller.h"
#include "node/executor/transport/networks.h"
#include "text_file.h"

#define TIMEOUT_MS 40000
#define BANK_ASCII "xn--jn2a72x.test" /* of 银行.test */

enum server { HTTP, HTTPS1, HTTPS2, GRPC, GRPCS, GRPC_NARROW, PROXY, SERVERS };

static unsigned ports[SERVERS];
static char ca_file[] = "/tmp/assent-ca-XXXXXX";
static struct caller *caller, *control; /* under test; for orders to the participant */

/* Takes the place of the C library's: the bank is 127.0.0.1, and no other name is known. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **list)
{
    int (*next)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&next, &symbol, sizeof(next));
    if (strcmp(name, "bank.test") != 0 && strcmp(name, BANK_ASCII) != 0 && strcmp(name, "127.0.0.1") != 0)
        return EAI_NONAME;
    return next("127.0.0.1", service, hints, list);
}

/* ---- calls ---- */

struct order {
    enum server server;
    const char *method;
    struct assent_bytes body;
    const char *host; /* NULL: 127.0.0.1 */
    unsigned port;    /* 0: the server's */
    const struct caller_header *header;
    uint32_t timeout_ms; /* 0: a generous one */
};

struct outcome {
    struct caller_call call;
    struct caller *caller;
    struct order order;
    uint32_t attempts;
    bool over, ok, unreachable;
    int status, grpc_status;
    uint64_t size;
    char text[200]; /* the body or reply; or the error */
};

static uint32_t ended;

static bool is_grpc(enum server server)
{
    return server == GRPC || server == GRPCS || server == GRPC_NARROW;
}

static void send_order(struct outcome *r);

static void on_called(struct caller_call *call, int status, const char *error)
{
    struct outcome *r = call->data;
    struct assent_bytes body = caller_answer(call);
    const size_t frame = is_grpc(r->order.server) && caller_answer_size(call) > 0 ? GRPC_FRAME_BYTES : 0;
    const char *message;
    /* A stalled machine may exceed the connect timeout. */
    if (caller_unreachable(call) && !caller_sent(call) && r->order.timeout_ms == 0 && r->attempts++ < 3) {
        send_order(r);
        return;
    }
    ended++;
    r->over = true;
    r->status = status;
    r->unreachable = caller_unreachable(call);
    r->grpc_status = caller_grpc_status(call, &message);
    r->ok = status == 200 && (!is_grpc(r->order.server) || r->grpc_status == GRPC_OK);
    r->size = caller_answer_size(call) - frame;
    if (r->ok && body.size > frame)
        snprintf(r->text, sizeof(r->text), "%.*s", (int)(body.size - frame), (const char *)body.base + frame);
    else
        snprintf(r->text, sizeof(r->text), "%s%s", error, message);
}

static void send_order(struct outcome *r)
{
    const struct order *o = &r->order;
    const bool grpc = is_grpc(o->server),
               tls = o->server == HTTPS1 || o->server == HTTPS2 || o->server == GRPCS;
    struct caller_header headers[3] = {{bytes_of("Content-Type"), bytes_of("application/grpc")},
                                       {bytes_of("TE"), bytes_of("trailers")}};
    const size_t frame = grpc ? GRPC_FRAME_BYTES : 0;
    uint8_t *body = malloc(GRPC_FRAME_BYTES + o->body.size);
    char url[200];
    assert_non_null(body);
    grpc_frame_write(body, (uint32_t)o->body.size);
    if (o->body.size > 0)
        memcpy(body + frame, o->body.base, o->body.size);
    snprintf(url, sizeof(url), "http%s://%s:%u/t.T/%s", tls ? "s" : "",
             o->host != NULL ? o->host : "127.0.0.1", o->port != 0 ? o->port : ports[o->server], o->method);
    uint32_t n = grpc ? 2 : 0;
    if (o->header != NULL)
        headers[n++] = *o->header;
    const struct caller_request request = {.url = bytes_of(url),
                                           .body = {body, frame + o->body.size},
                                           .headers = headers,
                                           .n_headers = n,
                                           .timeout_ms = o->timeout_ms != 0               ? o->timeout_ms
                                                         : strcmp(o->method, "hold") == 0 ? 10 * TIMEOUT_MS
                                                                                          : TIMEOUT_MS,
                                           .keep_max = sizeof(r->text) - 1,
                                           .grpc = grpc};
    r->call.data = r;
    assert_int_equal(caller_start(r->caller, &r->call, &request, on_called), ASSENT_OK);
    free(body);
}

static void start(struct outcome *r, struct caller *by, struct order order)
{
    *r = (struct outcome){.caller = by, .order = order};
    send_order(r);
}

static struct outcome ask_by(struct world *w, struct caller *by, struct order order)
{
    struct outcome r;
    start(&r, by, order);
    until(w, r.over);
    return r;
}

#define ASK(w, ...)     ask_by(w, caller, (struct order){.server = __VA_ARGS__})
#define CONTROL(w, ...) ask_by(w, control, (struct order){.server = HTTP, .method = __VA_ARGS__})

static void expect_ok(struct outcome r, const char *text)
{
    if (!r.ok || (text != NULL && strcmp(r.text, text) != 0))
        fail_msg("%s of server %d: status %d, gRPC %d, \"%s\"", r.order.method, r.order.server, r.status,
                 r.grpc_status, r.text);
}

/* Fails when the number has not changed for a long time. */
static void wait_held(struct world *w, uint32_t n)
{
    uint64_t end_ms = 0;
    for (unsigned long held, before = 0; (held = strtoul(CONTROL(w, "held").text, NULL, 10)) != n;
         before = held) {
        if (held != before || end_ms == 0)
            end_ms = uv_now(&w->loop) + TIMEOUT_MS;
        if (uv_now(&w->loop) > end_ms)
            fail_msg("%lu calls are held, not %u", held, n);
        usleep(20000);
    }
}

static void close_caller(struct world *w, struct caller **c)
{
    if (*c == NULL)
        return;
    caller_close(*c, world_closed, w);
    *c = NULL;
    until(w, w->closed);
    w->closed = false;
}

static void open_caller(struct world *w, const char *trusted, const struct networks *networks)
{
    const struct caller_config config = {.ca_file = trusted, .networks = networks, .connection_s = 600};
    close_caller(w, &caller);
    assert_int_equal(caller_open(&caller, &w->loop, &config), ASSENT_OK);
}

static int setup(void **state)
{
    const int rv = world_setup(state);
    struct world *w = *state;
    open_caller(w, ca_file, NULL);
    assert_int_equal(caller_open(&control, &w->loop, &(struct caller_config){0}), ASSENT_OK);
    return rv;
}

static int teardown(void **state)
{
    close_caller(*state, &caller);
    close_caller(*state, &control);
    return world_teardown(state);
}

/* ---- tests ---- */

static void responses_of_any_size_arrive(void **state)
{
    static const char *const sizes[] = {"0", "100", "6000", "20000", "70000", "1000000", "3000000"};
    for (enum server s = HTTP; s <= GRPCS; s++) {
        for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
            const struct outcome r = ASK(*state, s, "reply", bytes_of(sizes[i]));
            const uint64_t size = strtoull(sizes[i], NULL, 10);
            expect_ok(r, NULL);
            assert_int_equal(r.size, size);
        }
    }
}

static void large_requests_arrive_or_are_refused_early(void **state)
{
    static uint8_t bytes[3000000];
    const struct assent_bytes body = {bytes, sizeof(bytes)};
    for (enum server s = HTTP; s <= GRPCS; s++) {
        expect_ok(ASK(*state, s, "size", body), "3000000");
        /* By HTTP/1.1 Go resets the connection after half a second, which a stall could let come first. */
        for (int i = 0; i < 3 && s >= HTTPS2; i++) {
            const struct outcome r = ASK(*state, s, "early", body);
            assert_string_equal(r.text, is_grpc(s) ? "库存不足" : "HTTP 409: no stock");
            assert_int_equal(r.grpc_status, is_grpc(s) ? GRPC_ABORTED : -1);
        }
    }
}

static void both_http_versions_send_the_same_request(void **state)
{
    const struct caller_header host = {bytes_of("Host"), bytes_of("shop.test")},
                               connection = {bytes_of("Connection"), bytes_of("keep-alive")};
    for (enum server s = HTTP; s <= HTTPS2; s++) {
        const char *version = s == HTTPS2 ? "HTTP/2.0" : "HTTP/1.1";
        char want[200];
        snprintf(want, sizeof(want), "%s " BANK_ASCII ":%u /t.T/%%E4%%B9%%A6?q=%%E4%%B9%%A6&r=%%2f ", version,
                 ports[s]);
        expect_ok(ASK(*state, s, "x/../书?q=书&r=%2f#part", .host = "银行.test", .header = &connection),
                  want);
        snprintf(want, sizeof(want), "%s shop.test /t.T/a Basic YW5uOnBAc3M=", version);
        expect_ok(ASK(*state, s, "a", .host = "ann:p%40ss@127.0.0.1", .header = &host), want);
        expect_ok(ASK(*state, s, "moved", bytes_of("abc")), "3");
        assert_string_equal(ASK(*state, s, "truncated").text, "the compressed response is truncated");
        assert_int_equal(ASK(*state, s, "reset").status, 0);
    }
}

static void binary_metadata_is_encoded(void **state)
{
    static const char *const wanted[] = {"", "00", "00ff", "00ff0a", "00ff0a20"};
    for (size_t size = 0; size < 5; size++) {
        const struct caller_header h = {bytes_of("X-Bin"), {(const uint8_t *)"\x00\xff\n ", size}};
        expect_ok(ASK(*state, GRPC, "binary", .header = &h), wanted[size]);
    }
}

/* The server waits for the answer to a PING, for a minute, and for the calls that it has accepted. */
static void a_graceful_stop_is_prompt_and_loses_no_result(void **state)
{
    struct world *w = *state;
    unsigned port = (unsigned)strtoul(CONTROL(w, "start").text, NULL, 10);
    expect_ok(ASK(w, GRPC, "size", .port = port), "0");
    expect_ok(CONTROL(w, "stop"), "");
    struct outcome held;
    port = (unsigned)strtoul(CONTROL(w, "start").text, NULL, 10);
    start(&held, caller, (struct order){.server = GRPC, .method = "hold", .port = port});
    wait_held(w, 1);
    expect_ok(CONTROL(w, "stop", bytes_of("release")), "");
    until(w, held.over);
    expect_ok(held, "");
}

static void an_abandoned_stream_is_reset_and_its_connection_stays(void **state)
{
    struct world *w = *state;
    for (enum server s = HTTPS2; s <= GRPCS; s++) {
        struct outcome dropped, kept;
        const struct outcome before = ASK(w, s, "peer");
        start(&kept, caller, (struct order){.server = s, .method = "hold"});
        start(&dropped, caller, (struct order){.server = s, .method = "hold"});
        wait_held(w, 2);
        caller_drop(&dropped.call);
        wait_held(w, 1);
        expect_ok(ASK(w, s, "peer"), before.text);
        CONTROL(w, "release");
        until(w, kept.over);
        expect_ok(kept, "");
        assert_false(dropped.over);
    }
    const struct outcome late = ASK(w, GRPC, "hold", .timeout_ms = 50);
    assert_true(late.unreachable && strstr(late.text, "timed out") != NULL);
    wait_held(w, 0);
}

/* More than may be connecting at once, and more than one HTTP/2 connection carries. */
static void many_calls_are_in_flight_at_once(void **state)
{
    struct world *w = *state;
    const char *text = getenv("ASSENT_CALLS");
    const uint32_t most = text != NULL ? (uint32_t)strtoul(text, NULL, 10) : 250;
    struct outcome *results = calloc(most, sizeof(*results));
    assert_non_null(results);
    for (enum server s = HTTP; s <= GRPC_NARROW; s++) {
        const uint32_t n = s == GRPC_NARROW && most > 150 ? 150 : most;
        for (uint32_t i = 0; i < n; i++)
            start(&results[i], caller, (struct order){.server = s, .method = "hold"});
        wait_held(w, n);
        ended = 0;
        CONTROL(w, "release");
        until(w, ended == n + 1);
        for (uint32_t i = 0; i < n; i++)
            expect_ok(results[i], "");
    }
    free(results);
}

static uint32_t count_opens(int watch)
{
    struct inotify_event event;
    uint32_t n = 0;
    while (read(watch, &event, sizeof(event)) == sizeof(event))
        n += (event.mask & IN_OPEN) != 0;
    return n;
}

static void the_ca_file_is_read_once_and_again_when_it_changes(void **state)
{
    struct world *w = *state;
    char path[] = "/tmp/assent-ca-XXXXXX", pem[4096] = "";
    FILE *file = fopen(ca_file, "re");
    assert_true(file != NULL && fread(pem, 1, sizeof(pem) - 1, file) > 0);
    fclose(file);
    text_file(path, "no certificate\n");
    open_caller(w, path, NULL);
    const struct outcome r = ASK(w, GRPCS, "size");
    assert_true(strstr(r.text, "no CA certificate can be read from /tmp/") != NULL && !r.unreachable);
    assert_true((file = fopen(path, "we")) != NULL && fputs(pem, file) >= 0 && fclose(file) == 0);
    const int watch = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    assert_true(inotify_add_watch(watch, path, IN_OPEN | IN_CLOSE) >= 0); /* equal neighbours would merge */
    expect_ok(ASK(w, HTTPS1, "size"), "0");
    expect_ok(ASK(w, HTTPS2, "size"), "0");
    expect_ok(ASK(w, GRPCS, "size"), "0");
    assert_int_equal(count_opens(watch), 1);
    close(watch);
    unlink(path);
    open_caller(w, NULL, NULL);
    assert_non_null(strstr(ASK(w, GRPCS, "size").text, "certificate"));
    assert_non_null(strstr(ASK(w, HTTPS2, "size").text, "certificate"));
}

static void open_proxied(struct world *w, const char *deny, const char *bypass)
{
    char url[80], err[256], *lists[2] = {(char *)(uintptr_t)deny, (char *)(uintptr_t)bypass};
    struct networks *n;
    snprintf(url, sizeof(url), "http://ann:secret@127.0.0.1:%u", ports[PROXY]);
    assert_true(networks_open(&n, NULL, 0, &lists[0], deny != NULL, err, sizeof(err)));
    assert_true(networks_set_proxy(n, url, &lists[1], bypass != NULL, err, sizeof(err)));
    open_caller(w, ca_file, n);
    networks_close(n);
}

static void calls_go_through_the_proxy_within_the_rules(void **state)
{
    static const struct {
        const char *deny, *bypass, *host;
        const char *target; /* that the proxy is told; NULL: it is not asked */
        const char *error;
    } rows[] = {
        {NULL, NULL, "bank.test", "bank.test", NULL},
        {NULL, NULL, "remote.test", "remote.test", NULL},
        {"127.0.0.2", NULL, "127.0.0.1", "127.0.0.1", NULL},
        {"127.0.0.2", NULL, "bank.test", "127.0.0.1", NULL},
        {"127.0.0.2", NULL, "remote.test", NULL, "Could not resolve host: remote.test"},
        {"127.0.0.1", NULL, "bank.test", NULL, "calls to 127.0.0.1 are refused by call-deny 127.0.0.1"},
        {"127.0.0.1", NULL, "127.1", NULL, "calls to 127.0.0.1 are refused by call-deny 127.0.0.1"},
        {"127.0.0.1", ".test", "bank.test", NULL, "calls to 127.0.0.1 are refused by call-deny 127.0.0.1"},
        {NULL, "test", "bank.test", NULL, NULL},
        {NULL, "127.0.0.0/8", "bank.test", NULL, NULL},
        {NULL, "ank.test", "bank.test", "bank.test", NULL},
    };
    struct world *w = *state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        open_proxied(w, rows[i].deny, rows[i].bypass);
        for (enum server s = HTTP; s <= GRPCS; s++) {
            const struct outcome r = ASK(w, s, "size", .host = rows[i].host);
            const bool tunnel =
                s != HTTP || (rows[i].target != NULL && strcmp(rows[i].target, rows[i].host) != 0);
            char want[200] = "";
            if (rows[i].error != NULL)
                assert_string_equal(r.text, rows[i].error);
            else
                expect_ok(r, NULL);
            if (rows[i].target != NULL)
                snprintf(want, sizeof(want),
                         "%s%s:%u%s Basic YW5uOnNlY3JldA==", tunnel ? "CONNECT " : "POST http://",
                         rows[i].target, ports[s], tunnel ? "" : "/t.T/size");
            expect_ok(CONTROL(w, "proxied"), want);
        }
    }
}

/* ---- the participant ---- */

/* It ends when `*input` is closed. */
static pid_t start_participant(int *input)
{
    int in[2], out[2];
    if (pipe2(in, O_CLOEXEC) != 0 || pipe2(out, O_CLOEXEC) != 0)
        return -1;
    const pid_t pid = fork();
    if (pid == 0) {
        dup2(in[0], STDIN_FILENO);
        dup2(out[1], STDOUT_FILENO);
        execl(PARTICIPANT, PARTICIPANT, ca_file, (char *)NULL);
        _exit(127);
    }
    close(in[0]);
    close(out[1]);
    *input = in[1];
    FILE *said = fdopen(out[0], "r");
    int n = 0;
    while (said != NULL && n < SERVERS && fscanf(said, "%u", &ports[n]) == 1)
        n++;
    if (said != NULL)
        fclose(said);
    return n == SERVERS ? pid : -1;
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    static const struct CMUnitTest tests[] = {
        T(responses_of_any_size_arrive),
        T(large_requests_arrive_or_are_refused_early),
        T(both_http_versions_send_the_same_request),
        T(binary_metadata_is_encoded),
        T(a_graceful_stop_is_prompt_and_loses_no_result),
        T(many_calls_are_in_flight_at_once),
        T(the_ca_file_is_read_once_and_again_when_it_changes),
        T(calls_go_through_the_proxy_within_the_rules),
        T(an_abandoned_stream_is_reset_and_its_connection_stays),
    };
    struct rlimit files;
    int input = -1;
    if (system("command -v go >/dev/null") != 0) {
        fprintf(stderr, "SKIPPED: Go is not installed (golang-go)\n");
        return 77;
    }
    if (system("cd " SOURCE " && go mod download") != 0) {
        fprintf(stderr, "SKIPPED: the modules of grpc-go cannot be downloaded\n");
        return 77;
    }
    if (system("cd " SOURCE " && nice go build -buildvcs=false -o " PARTICIPANT " ./participant") != 0 ||
        getrlimit(RLIMIT_NOFILE, &files) != 0)
        return 1;
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    text_file(ca_file, "\n");
    const pid_t pid = start_participant(&input);
    const int failed = pid > 0 ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
    close(input);
    if (pid > 0)
        waitpid(pid, NULL, 0);
    unlink(ca_file);
    return failed;
}
