/* The loop of every HTTP load: one thread, epoll, and clients that each have one keep-alive connection with
 * at most one request under way.  A load decides what to send, and when. */
#ifndef TESTS_ASSENT_BENCH_LOOP_H
#define TESTS_ASSENT_BENCH_LOOP_H

#include "assent_bench.h"

struct bench_loop;

/* Clients are numbered from 0.  The loop calls these only from bench_loop_turn(). */
struct bench_loop_calls {
    void (*wake)(void *load, uint32_t client);
    /* Once for each request.  The status is 0, with an empty body, if the connection has failed. */
    void (*take_response)(void *load, uint32_t client, int status, const char *body);
};

/* The clients take the `addresses_n` addresses in turn, and connect when they send. */
struct bench_loop *bench_loop_open(const struct bench_address *addresses, uint32_t addresses_n,
                                   uint32_t clients, struct bench_loop_calls calls, void *load);
void bench_loop_close(struct bench_loop *loop);
/* The client must not be busy for these two. */
void bench_loop_send(struct bench_loop *loop, uint32_t client, const char *request, size_t size);
void bench_loop_wake_at(struct bench_loop *loop, uint32_t client, uint64_t due_ns);
/* Wake the clients that are due, and take the responses that arrive within `wait_ms` or by the next one. */
void bench_loop_turn(struct bench_loop *loop, int wait_ms);
/* The clients that wait for a response, or to be woken. */
uint32_t bench_loop_count_busy(const struct bench_loop *loop);

/* Returns the request's size, or dies.  Each of the further `headers` has its line's end. */
size_t bench_format_request(char *out, size_t room, const char *method, const char *path, const char *headers,
                            const char *body);

struct bench_message {
    size_t size; /* 0: it is not complete */
    const char *body;
    bool closes; /* its connection */
};
/* The first HTTP message in the terminated `text`. */
struct bench_message bench_parse_message(const char *text, size_t have);

#endif /* TESTS_ASSENT_BENCH_LOOP_H */
