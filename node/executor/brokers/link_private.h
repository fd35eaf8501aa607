/* What the loop (brokers.c) and the thread of a link (link.c) share. */
#ifndef NODE_EXECUTOR_BROKERS_LINK_PRIVATE_H
#define NODE_EXECUTOR_BROKERS_LINK_PRIVATE_H

#include <pthread.h>

#include "node/base/file_stamp.h"
#include "node/executor/brokers/link.h"

enum leadership { LEADERSHIP_UNKNOWN, LEADERSHIP_WANTED, LEADERSHIP_CONFIRMED, LEADERSHIP_DENIED };

struct credentials {
    struct file_stamp password, ca, cert, key;
};

struct link {
    struct brokers *brokers;
    const struct broker_driver *driver;
    struct link_target target;
    bool tests; /* it serves one test, and ends */
    /* the loop's */
    LIST_ENTRY(link) next;
    pthread_t thread;
    char name[RESOURCE_NAME_BYTES_MAX + 1];
    uint64_t revision, used_ms;
    uint32_t requests; /* that have a callback */
    bool retired;      /* it gets no further requests */
    bool joined;
    struct broker_queue abandoned;  /* by their entry `active` */
    uint64_t check;                 /* of the leadership, for which the thread waits; 0: none */
    struct credentials credentials; /* when the link began */
    uint64_t credentials_check_ms;  /* when they are compared next */
    struct credentials tested;      /* newer ones */
    uint64_t retest_ms;             /* they have failed, and are not tested again before */
    struct broker_request *login;   /* their test; NULL: none is under way */
    uint64_t drained_ms;            /* that test has passed, and the link ends by then; 0: it has not */
    /* under the mutex */
    struct broker_queue inbox;
    bool stopping, ended;
    enum leadership leadership;
    int socket;
    uint64_t error_ms;
    char error[BROKERS_ERROR_BYTES_MAX];
};

struct brokers {
    struct brokers_config config;
    struct networks *networks;
    uv_async_t async;
    uv_timer_t timer;
    bool closing;
    uint64_t checks;
    LIST_HEAD(, link) links;
    struct broker_queue active; /* requests that have a callback */
    pthread_mutex_t mutex;
    struct broker_queue finished; /* under the mutex */
};

/* The function of the thread; `data` is its link. */
void *link_run_thread(void *data);
/* Gives a request that has only a copy of the message, which free() frees with it. */
struct broker_request *link_copy_message(const struct broker_message *message);

#endif /* NODE_EXECUTOR_BROKERS_LINK_PRIVATE_H */
