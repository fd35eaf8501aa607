/* Publishes messages to registered Kafka and RabbitMQ brokers.
 *
 * Each broker in use has a link (link.h): a thread that owns the connection, so no client library runs on the
 * event loop.  A link begins with the first message, and ends when it is idle or when the registration, the
 * password or a certificate changes.  The files are passwordFile, tls-ca-file, tls-call-cert-file and
 * tls-call-key-file.  After they have changed, a login is tested first, every 10 seconds until it succeeds.
 * Messages that are still in flight on the old link two seconds later are sent again.
 * Kafka's messages with a key have a second link, which publishes in transactions (kafka_fence.h).
 * Nothing is kept for later: a message that the broker has not acknowledged is an error, and the executor
 * repeats the call.
 *
 * All functions and callbacks run on the loop thread. */
#ifndef NODE_BROKERS_H
#define NODE_BROKERS_H

#include <uv.h>

#include "common/codec/broker_url.h"
#include "node/executor/transport/caller.h"
#include "statemachine/statemachine.h"

#define BROKERS_ERROR_BYTES_MAX 512
#define BROKER_ID_SIZE          37 /* a UUID as a C string */

struct brokers;
struct broker_request;

enum broker_outcome {
    BROKER_ACKNOWLEDGED,
    BROKER_REFUSED,    /* the broker works, but did not take this message */
    BROKER_TIMED_OUT,  /* the message may have arrived, as with the next */
    BROKER_UNREACHABLE /* there is no connection, or it was lost */
};

/* Borrowed until the callback returns. */
struct broker_response {
    enum broker_outcome outcome;
    const char *text;    /* the cause of a failure; of a successful test, a description of the broker */
    const char *warning; /* of a successful test; may be "" */
};
typedef void (*brokers_cb)(void *data, const struct broker_response *response);

struct broker_message {
    struct broker_url url;
    char step_id[BROKER_ID_SIZE]; /* equal in the attempts of one step, and only there */
    bool has_key, tombstone;
    bool is_retry; /* an earlier attempt has failed */
    bool is_step;  /* of a saga: its consumer's guard makes a late copy harmless, so it needs no fence */
    struct assent_bytes key;
    struct assent_bytes id; /* the value of its header `id` */
    struct assent_bytes body;
    const struct caller_header *headers;
    uint32_t n_headers;
};

/* The texts are borrowed until the loop ends, and may be NULL. */
struct brokers_config {
    uv_loop_t *loop;
    const char *ca_file;              /* PEM, in place of the system's */
    const char *cert_file, *key_file; /* PEM, shown to brokers that ask */
    const struct networks *networks;  /* where connections may go; retained */
    void *data;
    /* A number that only this cluster has, and that never changes. */
    uint64_t (*get_cluster_tag)(void *data);
    /* Ask a majority whether this node leads.  brokers_report_leadership() takes the response. */
    void (*check_leadership)(void *data, uint64_t check);
    /* The file of a password or certificate has changed, and a login with it has failed. */
    void (*report_login_failure)(void *data, const char *resource, const char *text);
};

/* Does this build have the client library for that kind of broker? */
bool brokers_has_driver(const char *kind);

/* Copies `config`. */
struct brokers *brokers_open(const struct brokers_config *config);
/* Requests under way end without their callbacks.  The loop stays alive until all threads have ended. */
void brokers_close(struct brokers *brokers);
/* This node may publish no longer: close the connections, and discard what they have not sent. */
void brokers_stop_publishing(struct brokers *brokers);
void brokers_report_leadership(struct brokers *brokers, uint64_t check, bool leads);

/* Copies `resource` and `message`.  `cb` fires exactly once, later, unless the request is dropped.  NULL:
 * `*why`, a static text, says why nothing was sent.  If an attempt of this step has timed out but is still
 * under way, nothing is sent again, and `cb` gets the outcome of that attempt. */
struct broker_request *brokers_publish(struct brokers *brokers, const struct sm_resource *resource,
                                       const struct broker_message *message, uint32_t timeout_ms,
                                       brokers_cb cb, void *data, const char **why);
/* Log in on a new connection.  Likewise. */
struct broker_request *brokers_test(struct brokers *brokers, const struct sm_resource *resource,
                                    uint32_t timeout_ms, brokers_cb cb, void *data, const char **why);
/* The callback never fires.  The message may still arrive. */
void brokers_drop(struct broker_request *request);

#endif /* NODE_BROKERS_H */
