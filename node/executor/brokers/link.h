/* What the driver of a client library sees of its link.  A driver runs on the link's thread and may block
 * there, for a bounded time. */
#ifndef NODE_BROKER_LINK_H
#define NODE_BROKER_LINK_H

#include <sys/queue.h>

#include "node/databases/conn.h"
#include "node/executor/brokers/brokers.h"

/* A driver gives up on a message that the broker has not acknowledged for so long. */
#define LINK_PATIENCE_MS   30000
#define LINK_PASSWORD_SIZE 512

struct link;

struct broker_request {
    struct broker_message message; /* its texts follow the request in memory, and are never NULL */
    /* The driver's, between link_take() and link_finish(). */
    TAILQ_ENTRY(broker_request) queue;
    uint64_t tag, sent_ms;
    int error; /* of the client library */
    enum broker_outcome outcome;
    char *text, *warning; /* from malloc, or NULL */
    /* private */
    struct link *link;
    TAILQ_ENTRY(broker_request) active;
    bool queued;    /* in the link's inbox */
    bool abandoned; /* the driver has it, and nobody waits for it */
    uint32_t timeout_ms;
    uint64_t deadline_ms;
    brokers_cb cb; /* NULL: nobody waits any more */
    void *data;
};
TAILQ_HEAD(broker_queue, broker_request);

/* Constant while the link lives. */
struct link_target {
    struct conn_target conn; /* `database` is the virtual host */
    char sasl[16];
    char transactional_id[RESOURCE_NAME_BYTES_MAX + 48]; /* of Kafka; "": no transactions */
    const char *cert_file, *key_file;
    const struct networks *networks;
    int wake_fd; /* an eventfd; writing to it ends link_wait() */
};

struct broker_driver {
    /* Connect, and publish what link_take() gives until the connection fails or link_wait() returns false.
     * Finishes every request that it took.  After a failure, link_note_error() has the cause. */
    void (*serve)(struct link *link, const struct link_target *target);
    /* Connect, and finish `request` with a description of the broker.  False: the request is not finished,
     * and link_note_error() has the cause. */
    bool (*test)(struct link *link, const struct link_target *target, struct broker_request *request);
};
extern const struct broker_driver kafka_driver, rabbitmq_driver;

/* The oldest waiting request, or NULL. */
struct broker_request *link_take(struct link *link);
/* Give a request back to the loop.  Copies `text`; NULL stands for the latest error. */
void link_finish(struct broker_request *request, enum broker_outcome outcome, const char *text);
/* Wait up to a second for a request, or until `fd` (unless -1) is readable.  False: the link ends. */
bool link_wait(struct link *link, int fd);
bool link_is_stopping(struct link *link);
/* Does nobody wait for the request?  A driver that has not sent it yet finishes it instead. */
bool link_is_abandoned(const struct broker_request *request);
/* Wait until a majority confirms that this node leads.  False: the error is noted. */
bool link_confirm_leadership(struct link *link);
/* ANY THREAD: the latest trouble with the connection, which explains failures and timeouts. */
void link_note_error(struct link *link, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* That trouble continues. */
void link_refresh_error(struct link *link);
/* The socket to shut down when the link ends, so that a blocked write returns.  Set -1 before closing it. */
void link_set_socket(struct link *link, int fd);
/* ANY THREAD: keep the kernel from sending what the socket still holds when it is closed. */
void link_discard_on_close(int fd);
/* False: the error is noted. */
bool link_read_password(struct link *link, char out[LINK_PASSWORD_SIZE]);

static inline uint64_t link_now_ms(void)
{
    return uv_hrtime() / 1000000;
}

#endif /* NODE_BROKER_LINK_H */
