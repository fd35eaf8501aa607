/* The request for a piece of work, in each protocol.  Knows nothing of the scheduler and does no I/O. */
#ifndef NODE_EXECUTOR_FORM_H
#define NODE_EXECUTOR_FORM_H

#include "common/call/call_headers.h"
#include "common/codec/commands/transactions.h"
#include "node/base/json.h"
#include "node/executor/transport/caller.h"
#include "statemachine/statemachine.h"

struct seal;

/* ---- executor_form.c: what a call looks like ---- */

/* What a request depends on, besides its work. */
struct call_form_options {
    const struct seal *seal;           /* decrypts headers and results; may be NULL */
    const struct signature_keys *keys; /* may be NULL */
    int64_t signed_ms;                 /* wall time for the signature */
    uint32_t timeout_ms;
};

/* Large; on the stack while a call starts. */
struct call_form {
    struct caller_request request; /* borrows from here and from the work */
    struct caller_header headers[CALLER_HEADERS_MAX];
    struct call_headers own;
    char grpc_timeout[16], signature[SIGNATURE_BYTES_MAX], sender_signature[SIGNATURE_BYTES_MAX];
    size_t url_size;
    char url[CALLER_URL_BYTES_MAX];
    char *secrets; /* values of headers that were sealed; NULL: none */
    size_t secrets_size;
    char why[80];
    struct text envelope;    /* the payload with step results; empty: the call has none */
    char *body;              /* NULL: the payload is the body */
    uint8_t *decoded;        /* the memory of a message's value and key, if they were in base64 */
    struct assent_bytes key; /* of a message; base NULL: it has none */
    char escaped_key[3 * MESSAGE_KEY_BASE64_BYTES_MAX];
    bool jsonrpc; /* the answer must be a JSON-RPC one */
};
/* ASSENT_INVALID with a sentence in `why` (static, or the form's): the call cannot be made.  Close it
 * after any outcome. */
int call_form_open(struct call_form *f, const struct call_form_options *options, const struct sm_work *work,
                   const char **why);
void call_form_close(struct call_form *f);
/* Is it the step of a saga, and goes to a broker? */
bool call_is_broker_step(const struct sm_work *work);
/* Add a header that is not there yet. */
void call_form_header(struct call_form *f, struct assent_bytes name, struct assent_bytes value);
/* Open `text` if it is sealed; `out` has room for it.  False: a sentence in `why`, whose size may be 0. */
bool call_unseal(const struct seal *seal, struct assent_bytes ns, struct assent_bytes *text, uint8_t *out,
                 char *why, size_t why_size);

/* ---- executor_grpc.c: calls to methods of services, grpc://HOST:PORT/package.Service/Method ---- */

bool grpc_url(struct assent_bytes url);
/* URL, body and headers of the protocol; as call_form_open(). */
int grpc_form(struct call_form *f, const struct sm_work *work, const char **why);
/* The message in such a body. */
struct assent_bytes grpc_message_of(struct assent_bytes body);
/* What the answer means; `status`: of HTTP; `decided`: the call knows only success and error.
 * Unless it is SUCCESS, `error` gets a sentence. */
enum sm_outcome grpc_outcome(const struct caller_call *http, int status, bool decided,
                             char error[CALLER_ERROR_BYTES_MAX]);

#endif /* NODE_EXECUTOR_FORM_H */
