/* Calls to the participant under test, with the headers, signature and retries of a node. */
#ifndef CTL_PARTICIPANT_CALLS_H
#define CTL_PARTICIPANT_CALLS_H

#include "client/ctl/ctl.h"
#include "common/call/call_outcome.h"
#include "common/call/signature.h"
#include "common/codec/incarnation.h"

#define CALLS_CONCURRENT_MAX 8

/* A saga has no confirm. */
enum phase { PHASE_ACTION, PHASE_CONFIRM, PHASE_UNDO, PHASE_NR };

/* The participant under test.  All texts are borrowed. */
struct participant {
    const struct ctl *ctl; /* namespace, timeout and TLS files */
    bool tcc;
    const char *url[PHASE_NR];
    const char *payload;
    const char *refused_payload;         /* one that the action refuses; NULL: none is known */
    struct curl_slist *headers;          /* the user's */
    struct signature_keys *keys;         /* for Assent-Signature, or NULL */
    struct assent_bytes propagation_key; /* for Assent-Sender-Signature in its place, or empty */
    const char *state_url, *state_command;
};

/* One branch of an invented transaction. */
struct branch {
    char xid[32];
    const char *name;
    struct incarnation incarnation;
    bool refused; /* its calls have the refused payload */
};

enum forgery {
    FORGERY_NONE,
    FORGERY_WRONG_KEY,
    FORGERY_UNSIGNED,
    FORGERY_EXPIRED,
    FORGERY_OTHER_BODY,
    FORGERY_OTHER_XID,
    FORGERY_OTHER_INCARNATION,
    FORGERY_NR
};

struct call {
    struct branch branch;
    enum phase phase;
    enum forgery forgery;
    bool once; /* no retries */
    uint32_t attempt;
    int64_t delay_us; /* before the first attempt */
    /* Results, of the last attempt: */
    enum call_outcome outcome;
    int status; /* 0: no response */
    bool lost;  /* some attempt got no response, so its effect may still come */
    int64_t duration_us;
    char response[160]; /* for people: status and the start of the body, or the error */
};

/* A branch of a transaction with a random xid. */
struct branch calls_create_branch(void);
/* The same xid and name in a transaction that begins now. */
struct branch calls_reuse_xid(struct branch branch);
bool calls_are_signed(const struct participant *participant);
/* The value of Assent-Op. */
const char *calls_get_op(const struct participant *participant, enum phase phase);

/* Makes up to CALLS_CONCURRENT_MAX calls concurrently.  Each is retried until it succeeds or fails, or the
 * timeout has passed. */
void calls_run(const struct participant *participant, struct call *calls, size_t count);

/* What was read from a URL or a command.  `text` is from malloc, and NUL-terminated once it is not NULL. */
struct body {
    char *text;
    size_t size;
    bool truncated; /* after 1 MiB */
};
void calls_append_body(struct body *body, const char *bytes, size_t size);
/* Gives a handle for a GET of `url` into `body`, to be freed by curl_easy_cleanup(). */
CURL *calls_open_transfer(const struct participant *participant, const char *url, struct body *body);

#endif /* CTL_PARTICIPANT_CALLS_H */
