/* Nodes that are transports only, on loopback and one loop: what the tests of the transport share.
 * Ports are picked by the kernel; time only bounds how long a claim may take to come true. */
#ifndef TEST_TRANSPORT_NODES_H
#define TEST_TRANSPORT_NODES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>
/* after the headers it needs */
#include <cmocka.h>

#include "raftlog/transport/transport.h"

#define CLUSTER 0xc0ffee

struct node {
    uint64_t id;
    struct transport *t;
    char address[64];
    uint32_t received, posts, chunks, chunks_at_last_post;
    uint64_t from, next_index, bytes;
    char sender[128];
    struct entry *kept; /* last entry received */
    bool linked, leads, removed;
    uint32_t links, refusals;
    uint64_t adopted_cluster, adopted_incarnation;
    int adopt_result;
    char refused[256]; /* details of the newest peer_refused */
    char unreachable[256];
    bool closed;
};

extern uv_loop_t loop;
/* What config_of() gives to each node; NULL: plain text. */
extern struct tls_identity *nodes_tls;
extern bool nodes_tls_only;

struct transport_callbacks callbacks_of(struct node *n);
struct transport_config config_of(uint64_t id);
void node_open(struct node *n, struct transport_config config);
void node_close(struct node *n);
/* Of each claim: the loop. */
int set_up(void **state);
int tear_down(void **state);
#define CLAIM(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int post(struct node *n, uint64_t to, const char *text);
/* Entries `first` .. first + n - 1 of `size` bytes in one AppendEntries. */
int append(struct node *from, uint64_t to, uint64_t first, uint32_t n, uint32_t size);

/* One turn of the loop; false: it takes absurdly long. */
bool turn(void);
void turned(void);
/* Turn the loop until `condition` holds. */
#define until(condition)                                                                                     \
    do {                                                                                                     \
        while (!(condition) && turn()) {                                                                     \
        }                                                                                                    \
        turned();                                                                                            \
        assert_true(condition);                                                                              \
    } while (0)

#endif /* TEST_TRANSPORT_NODES_H */
