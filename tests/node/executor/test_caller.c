/* HTTP calls on the loop, with a resolver that answers when the test says so. */
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "executor_world.h"
#include "node/executor/transport/caller.h"
#include "node/executor/transport/networks.h"
#include "virtual_clock.h"

/* ---- the resolver ---- */

static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    int asked, waiting; /* look-ups of silent names: so far, and without an answer yet */
    bool answers;
    const char *pod; /* the address of pod.test, or "silent", "failing" or "missing" */
} resolver = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, 0, 0, false, NULL};

static void resolver_set_pod(const char *pod)
{
    pthread_mutex_lock(&resolver.lock);
    resolver.pod = pod;
    pthread_mutex_unlock(&resolver.lock);
}

/* Takes the place of the C library's: a name below silent.test waits until resolver_release(), and
 * bank.test is 127.0.0.1. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **list)
{
    static const char silent[] = ".silent.test";
    int (*next)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    if (name != NULL && strcmp(name, "pod.test") == 0) {
        pthread_mutex_lock(&resolver.lock);
        name = resolver.pod;
        pthread_mutex_unlock(&resolver.lock);
        if (strcmp(name, "failing") == 0 || strcmp(name, "missing") == 0)
            return name[0] == 'f' ? EAI_AGAIN : EAI_NONAME;
        name = strcmp(name, "silent") == 0 ? "pod.silent.test" : name;
    }
    size_t size = name != NULL ? strlen(name) : 0;
    if (size < sizeof(silent) || strcmp(name + size - sizeof(silent) + 1, silent) != 0) {
        void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
        memcpy(&next, &symbol, sizeof(next));
        return next(name != NULL && strcmp(name, "bank.test") == 0 ? "127.0.0.1" : name, service, hints,
                    list);
    }
    /* A loop that waits for the answer goes on then, and the test has failed. */
    const struct timespec end = {.tv_sec = (real_time_ms() + PATIENCE_MS) / 1000};
    pthread_mutex_lock(&resolver.lock);
    resolver.asked++;
    resolver.waiting++;
    while (!resolver.answers &&
           pthread_cond_clockwait(&resolver.changed, &resolver.lock, CLOCK_MONOTONIC, &end) == 0)
        continue;
    resolver.waiting--;
    pthread_cond_broadcast(&resolver.changed);
    pthread_mutex_unlock(&resolver.lock);
    return EAI_AGAIN;
}

static int resolver_asked(void)
{
    pthread_mutex_lock(&resolver.lock);
    int asked = resolver.asked;
    pthread_mutex_unlock(&resolver.lock);
    return asked;
}

static int resolver_waiting(void)
{
    pthread_mutex_lock(&resolver.lock);
    int waiting = resolver.waiting;
    pthread_mutex_unlock(&resolver.lock);
    return waiting;
}

/* Answer all, and wait until nobody waits any more. */
static void resolver_release(void)
{
    pthread_mutex_lock(&resolver.lock);
    resolver.answers = true;
    pthread_cond_broadcast(&resolver.changed);
    while (resolver.waiting > 0)
        pthread_cond_wait(&resolver.changed, &resolver.lock);
    resolver.answers = false;
    pthread_mutex_unlock(&resolver.lock);
}

/* ---- a caller in the executor's world ---- */

static struct caller *caller; /* open: the teardown closes it */

struct outcome {
    int status;
    uint32_t calls;
    bool unreachable;
    char error[CALLER_ERROR_BYTES_MAX];
};

static void on_called(struct caller_call *call, int status, const char *error)
{
    struct outcome *o = call->data;
    o->status = status;
    o->calls++;
    o->unreachable = caller_unreachable(call);
    snprintf(o->error, sizeof(o->error), "%s", error);
}

static void open_caller(struct world *w, struct caller_config config)
{
    assert_int_equal(caller_open(&caller, &w->loop, &config), ASSENT_OK);
}

static void start(struct caller_call *call, struct outcome *o, const char *url, uint32_t timeout_ms)
{
    struct caller_request request = {.url = bytes_of(url), .timeout_ms = timeout_ms};
    call->data = o;
    assert_int_equal(caller_start(caller, call, &request, on_called), ASSENT_OK);
}

static void close_caller(struct world *w)
{
    if (caller == NULL)
        return;
    caller_close(caller, world_closed, w);
    caller = NULL;
    until(w, w->closed);
    w->closed = false;
}

static int teardown(void **state)
{
    resolver_release();
    close_caller(*state);
    return world_teardown(state);
}

/* The resolver answers when the test has seen that the loop went on. */
static void a_silent_resolver_does_not_hold_the_loop(void **state)
{
    struct world *w = *state;
    struct caller_call late, dropped, open;
    struct outcome o = {0};
    open_caller(w, (struct caller_config){0});
    start(&late, &o, "http://late.silent.test/", 3000);
    until(w, resolver_asked() == 1);
    until(w, o.calls == 1);
    assert_int_equal(o.status, 0);
    assert_true(o.unreachable);
    assert_non_null(strstr(o.error, "Resolving timed out"));
    assert_int_equal(resolver_waiting(), 1);
    start(&dropped, &o, "http://dropped.silent.test/", 60000);
    until(w, resolver_asked() == 2);
    caller_drop(&dropped);
    assert_int_equal(resolver_waiting(), 2);
    start(&open, &o, "http://open.silent.test/", 60000);
    until(w, resolver_asked() == 3);
    caller_drop(&open);
    close_caller(w);
    assert_int_equal(resolver_waiting(), 3);
    assert_int_equal(o.calls, 1);
}

/* However busy it is kept. */
static void an_old_connection_is_not_used_again(void **state)
{
    struct world *w = *state;
    struct caller_call call;
    struct outcome o = {0};
    char url[60];
    open_caller(w, (struct caller_config){.connection_s = 1});
    snprintf(url, sizeof(url), "http://127.0.0.1:%u/ok", w->p.port);
    for (const int64_t end_ms = real_time_ms() + PATIENCE_MS;
         w->p.connections < 2 && real_time_ms() < end_ms;) {
        uint32_t calls = o.calls;
        start(&call, &o, url, 5000);
        until(w, o.calls > calls);
        assert_int_equal(o.status, 200);
        virtual_clock_advance_us(50000);
    }
    assert_int_equal(w->p.connections, 2);
    assert_true(o.calls > 2);
}

/* The rules are about the address that a name was found to have; with the short way, too, which learns it. */
static void rules_hold_for_the_address_of_a_name(void **state)
{
    struct world *w = *state;
    struct caller_call call;
    char url[60], err[256], text[] = "127.0.0.1", all[] = "all", *one[1] = {text}, *rest[1] = {all};
    snprintf(url, sizeof(url), "http://bank.test:%u/ok", w->p.port);
    for (int allowed = 0; allowed < 2; allowed++) {
        struct outcome o = {0};
        struct networks *n;
        assert_true(networks_open(&n, one, (uint32_t)allowed, allowed ? rest : one, 1, err, sizeof(err)));
        open_caller(w, (struct caller_config){.networks = n});
        for (uint32_t i = 1; i <= 2; i++) {
            start(&call, &o, url, 5000);
            until(w, o.calls == i);
            assert_int_equal(o.status, allowed ? 200 : 0);
            assert_string_equal(o.error,
                                allowed ? "" : "calls to 127.0.0.1 are refused by call-deny 127.0.0.1");
            assert_false(o.unreachable);
        }
        assert_int_equal(w->p.requests, allowed ? 2 : 0);
        close_caller(w);
        networks_close(n);
    }
}

static bool pod_is_proxy; /* the participant then acts as a proxy that responds by itself */

static void open_pod_caller(struct world *w, uint32_t connection_s)
{
    char url[60], err[256];
    struct networks *n;
    snprintf(url, sizeof(url), "http://pod.test:%u", w->p.port);
    assert_true(networks_open(&n, NULL, 0, NULL, 0, err, sizeof(err)));
    assert_true(networks_set_proxy(n, pod_is_proxy ? url : NULL, NULL, 0, err, sizeof(err)));
    open_caller(w, (struct caller_config){.connection_s = connection_s, .networks = n});
    networks_close(n);
}

static void expect_unresolved(struct outcome o)
{
    assert_string_equal(o.error, pod_is_proxy ? "Could not resolve proxy: pod.test"
                                              : "Could not resolve host: pod.test");
}

/* On a new connection: the participant closes each one. */
static struct outcome call_pod(struct world *w, const char *pod)
{
    struct caller_call call;
    struct outcome o = {0};
    char url[60];
    w->p.say.headers = "Connection: close\r\n";
    snprintf(url, sizeof(url), "http://%s:%u/say", pod_is_proxy ? "bank.test" : "pod.test", w->p.port);
    resolver_set_pod(pod);
    start(&call, &o, url, 60000);
    until(w, o.calls == 1);
    return o;
}

static void a_name_is_resolved_again_after_a_refusal(void **state)
{
    struct world *w = *state;
    open_pod_caller(w, 0);
    expect_unresolved(call_pod(w, "failing"));
    assert_non_null(strstr(call_pod(w, "127.0.0.2").error, "Failed to connect to pod.test"));
    assert_int_equal(call_pod(w, "127.0.0.1").status, 200);
}

static void the_last_answer_serves_until_the_name_is_missing(void **state)
{
    struct world *w = *state;
    const int asked = resolver_asked();
    open_pod_caller(w, 1);
    assert_int_equal(call_pod(w, "127.0.0.1").status, 200);
    for (int i = 0; i < 1000 && resolver_asked() == asked; i++) { /* until the answer has expired */
        virtual_clock_advance_us(100000);
        assert_int_equal(call_pod(w, "silent").status, 200);
        virtual_clock_await_threads();
    }
    assert_int_equal(resolver_waiting(), 1);
    resolver_set_pod("failing");
    resolver_release();
    struct outcome o = call_pod(w, "failing");
    assert_int_equal(o.status, 200);
    for (int i = 0; i < 1000 && o.status == 200; i++) {
        virtual_clock_advance_us(100000);
        o = call_pod(w, "missing");
    }
    expect_unresolved(o);
}

static void the_name_of_a_proxy_is_resolved_in_the_same_way(void **state)
{
    pod_is_proxy = true;
    a_name_is_resolved_again_after_a_refusal(state);
    close_caller(*state);
    the_last_answer_serves_until_the_name_is_missing(state);
    pod_is_proxy = false;
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, world_setup, teardown)
    static const struct CMUnitTest tests[] = {
        T(a_silent_resolver_does_not_hold_the_loop), T(an_old_connection_is_not_used_again),
        T(a_name_is_resolved_again_after_a_refusal), T(the_last_answer_serves_until_the_name_is_missing),
        T(rules_hold_for_the_address_of_a_name),     T(the_name_of_a_proxy_is_resolved_in_the_same_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
