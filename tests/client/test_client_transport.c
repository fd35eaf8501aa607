/* Claims about the client's connection: every address of a name is tried, and nobody is killed.
 * The resolver is ours: libuv finds it in this program before libc's. */
#include <netdb.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/lib/transport.h"

#define ADDRESSES 3

struct seen {
    struct transport *t;
    bool connected, lost, gone;
};

static uv_loop_t loop;
static uint16_t ports[ADDRESSES]; /* of the addresses that the name has, in order */

static struct addrinfo *address(uint16_t port)
{
    struct addrinfo *a = calloc(1, sizeof *a + sizeof(struct sockaddr_in));
    if (a == NULL)
        abort();
    struct sockaddr_in *in = (struct sockaddr_in *)(a + 1);
    *in = (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    a->ai_family = AF_INET;
    a->ai_socktype = SOCK_STREAM;
    a->ai_addrlen = sizeof *in;
    a->ai_addr = (struct sockaddr *)in;
    return a;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **out)
{
    (void)name;
    (void)service;
    (void)hints;
    *out = NULL;
    for (int i = ADDRESSES - 1; i >= 0; i--) {
        struct addrinfo *a = address(ports[i]);
        a->ai_next = *out;
        *out = a;
    }
    return 0;
}

void freeaddrinfo(struct addrinfo *a)
{
    while (a != NULL) {
        struct addrinfo *next = a->ai_next;
        free(a);
        a = next;
    }
}

static void on_connected(void *data)
{
    ((struct seen *)data)->connected = true;
}

static void on_frame(void *data, enum frame_kind kind, uint64_t id, const struct codec_node *list,
                     struct assent_bytes body)
{
    (void)data;
    (void)kind;
    (void)id;
    (void)list;
    (void)body;
}

static void nothing(void *data)
{
    (void)data;
}

static void on_lost(void *data, bool garbage)
{
    (void)garbage;
    ((struct seen *)data)->lost = true;
}

static void on_gone(void *data)
{
    ((struct seen *)data)->gone = true;
}

static void open_to(struct seen *s, const char *where)
{
    struct transport_events events = {s, on_connected, on_frame, nothing, on_lost, nothing, on_gone};
    *s = (struct seen){0};
    s->t = transport_open(&loop, where, NULL, &events);
    assert_non_null(s->t);
}

static void close_it(struct seen *s)
{
    transport_close(s->t);
    assert_false(s->gone); /* never from inside the call */
    while (!s->gone)
        uv_run(&loop, UV_RUN_ONCE);
}

/* A socket that is bound; without listen() every connection to it is refused. */
static int bound(uint16_t *port, bool listens)
{
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof in;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&in, size), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&in, &size), 0);
    if (listens)
        assert_int_equal(listen(fd, 4), 0);
    *port = ntohs(in.sin_port);
    return fd;
}

static void every_address_of_a_name_is_tried(void **state)
{
    (void)state;
    struct seen s;
    int fd[ADDRESSES];
    for (int i = 0; i < ADDRESSES; i++)
        fd[i] = bound(&ports[i], i == ADDRESSES - 1);
    open_to(&s, "node.test:7080");
    while (!s.connected && !s.lost)
        uv_run(&loop, UV_RUN_ONCE);
    assert_true(s.connected);
    close_it(&s);
    ports[ADDRESSES - 1] = ports[0];
    open_to(&s, "node.test:7080"); /* and none of them answers */
    while (!s.connected && !s.lost)
        uv_run(&loop, UV_RUN_ONCE);
    assert_true(s.lost);
    close_it(&s);
    for (int i = 0; i < ADDRESSES; i++)
        close(fd[i]);
}

static volatile sig_atomic_t pipes;

static void on_pipe(int signal)
{
    (void)signal;
    pipes++;
}

static void a_closed_connection_raises_no_signal(void **state)
{
    (void)state;
    struct seen s;
    uint16_t port;
    char where[32];
    int listener = bound(&port, true);
    snprintf(where, sizeof where, "127.0.0.1:%u", port);
    signal(SIGPIPE, on_pipe);
    open_to(&s, where);
    while (!s.connected)
        uv_run(&loop, UV_RUN_ONCE);
    int peer = accept(listener, NULL, NULL);
    struct linger reset = {.l_onoff = 1};
    setsockopt(peer, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    close(peer);
    bool good = true; /* the loop does not turn: the end has not been read */
    for (int i = 0; i < 3; i++) {
        codec_uint(transport_writer(s.t), 7);
        good = transport_flush(s.t) && good;
    }
    assert_false(good);
    assert_int_equal(pipes, 0);
    close_it(&s);
    close(listener);
    signal(SIGPIPE, SIG_DFL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_address_of_a_name_is_tried),
        cmocka_unit_test(a_closed_connection_raises_no_signal),
    };
    uv_loop_init(&loop);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    return uv_loop_close(&loop) != 0 ? 1 : failed;
}
