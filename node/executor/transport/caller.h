/* HTTP and gRPC calls to other services.
 *
 * Every function here is called on the owner's loop, and every callback fires there.  Name resolution,
 * connections, TLS and decompression run on an I/O thread that each caller starts, so the loop pays the same
 * for a call whatever the participant does.  caller_private.h describes that thread.
 *
 * A caller sets no limit on concurrent calls.  It needs one descriptor per HTTP/1 call in flight and one per
 * 100 HTTP/2 calls, and keeps idle connections up to `connections_max`.  Compressed responses are decoded,
 * and every bound applies to decoded bytes.  The certificate and name of an https host are verified unless
 * the configuration says otherwise. */
#ifndef NODE_CALLER_H
#define NODE_CALLER_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "assent/limits.h"
#include "assent/types.h"
#include "common/codec/commands/all.h"
#include "common/codec/commands/reported_work.h"

#define CALLER_ERROR_BYTES_MAX CALL_ERROR_BYTES_MAX
#define CALLER_BODY_KEPT       4100               /* bytes of an answer that are kept for the error text */
#define CALLER_BODY_MAX        (1024 * 1024)      /* most bytes of an answer that are kept */
#define CALLER_READ_MAX        (16 * 1024 * 1024) /* bytes after which the call is cut off; see `read_all` */
#define CALLER_EXPANSION_MAX   100                /* decoded bytes for each received one; see `read_all` */
#define CALLER_HEAD_MAX        (64 * 1024) /* bytes of all status lines and headers after which it fails */
/* Longest URL: a branch's, and what a style appends to it. */
#define CALLER_URL_BYTES_MAX (ASSENT_URL_BYTES_MAX + 2048)
#define CALLER_HEADERS_MAX   160 /* of one call: 64 of the branch, 64 of the transaction, our own */

struct caller;
struct caller_call;
struct caller_response;
struct caller_transfer;

/* `status` is the HTTP status, 0 when there was no complete answer.  `error` is empty when the status is 2xx,
 * otherwise a text as text_clean() makes it; borrowed until return. */
typedef void (*caller_cb)(struct caller_call *call, int status, const char *error);

struct caller_header {
    struct assent_bytes name, value;
};

/* Which redirects are followed, and how far; a loop ends with an error.  Another origin gets neither the
 * user's headers (redirect.h) nor our certificate. */
enum caller_redirects {
    CALLER_REDIRECTS_SAME, /* 307 and 308, which keep method and body, 5 of them; others are the answer */
    CALLER_REDIRECTS_ANY   /* all, 10 of them; 301, 302 and 303 turn a POST into a GET */
};

/* What to send; everything is copied. */
struct caller_request {
    struct assent_bytes url, body;
    const struct caller_header *headers;
    uint32_t n_headers;
    uint32_t timeout_ms; /* of the whole call, redirects included */
    bool get;            /* GET without a body; else POST */
    const char *method;  /* static; sent in place of POST; NULL: POST */
    uint32_t keep_max;   /* bytes of an answer that is kept whole, for caller_answer(); 0: none is */
    /* Read a 2xx response beyond CALLER_READ_MAX, unless it expands by more than CALLER_EXPANSION_MAX.  Then
     * only the timeout ends an endless one. */
    bool read_all;
    enum caller_redirects redirects;
    /* Over HTTP/2, in clear text too, with the values of headers named *-bin in base64.  The reply is read to
     * its end, whatever its size; caller_grpc_status() gives the result. */
    bool grpc;
};

/* Words that are looked for in the whole answer, also across the pieces it arrives in. */
enum caller_word { CALLER_WORD_ONGOING, CALLER_WORD_FAILURE, CALLER_WORD_NR };
#define CALLER_WORD_BYTES_MAX 7

/* One call under way.  Embed it; it must outlive `cb`. */
struct caller_call {
    void *data;                             /* the caller's */
    caller_cb cb;                           /* private from here on */
    struct caller_transfer *transfer;       /* NULL: the call has ended */
    const struct caller_response *response; /* during `cb` */
};

struct networks;

struct caller_config {
    /* PEM; trusted in place of the system's; NULL: the system's.  A change counts within seconds. */
    const char *ca_file;
    /* PEM; what we show to hosts of https that ask for a certificate, and its key; NULL: nothing. */
    const char *cert_file, *key_file;
    /* Where calls may go, and the proxy.  NULL: directly, to all but link-local addresses. */
    const struct networks *networks;
    bool insecure; /* verify no certificate */
    bool libcurl;  /* make all HTTP/1.1 calls by libcurl, none by lean.c */
    /* A connection is not used again when it is older, so that calls follow a name to its new addresses.  0:
     * CALLER_CONNECTION_S. */
    uint32_t connection_s;
    /* With so many connections, busy or idle, each new one replaces an idle one if there is any.  0:
     * CALLER_CONNECTIONS. */
    uint32_t connections_max;
    /* Optional: gives the value of the header Assent-Caller, which every call then carries, also after a
     * redirect.  It runs on the owner's loop. */
    const char *(*get_mark)(void *data);
    void *mark_data;
};
#define CALLER_CONNECTIONS  512
#define CALLER_CONNECTION_S 60

/* Copies `config`, and retains its networks.  ASSENT_NOMEM: libcurl or the thread cannot start. */
int caller_open(struct caller **caller, uv_loop_t *loop, const struct caller_config *config);
/* Calls under way are dropped without their callback.  `cb` fires later, when no handle is left; then the
 * caller is gone. */
void caller_close(struct caller *caller, void (*cb)(void *data), void *data);
/* busy_time_read_ns() of the I/O thread. */
uint64_t caller_read_busy_ns(struct caller *caller);

/* Start a call.  Non-zero (ASSENT_INVALID: a header with a control character, or too many; ASSENT_NOMEM):
 * `cb` never fires.  Zero: it fires exactly once, later, unless the call is dropped. */
int caller_start(struct caller *caller, struct caller_call *call, const struct caller_request *request,
                 caller_cb cb);
/* During `cb`: does the answer, as far as it was read, hold the word? */
bool caller_answer_has(const struct caller_call *call, enum caller_word word);
/* During `cb`: does a word begin the response or closely follow "result"?  Any other word is data. */
bool caller_answer_has_result_word(const struct caller_call *call);
/* During `cb`: was the end of the response left unread? */
bool caller_answer_is_cut_off(const struct caller_call *call);
/* During `cb`: does the response, as far as it was read, have a NUL? */
bool caller_answer_has_nul(const struct caller_call *call);
/* During `cb`: does its Content-Type announce text or JSON? */
bool caller_answer_is_text(const struct caller_call *call);
/* During `cb`: is the response an HTML page? */
bool caller_answer_is_page(const struct caller_call *call);
/* During `cb`: the whole answer; empty when it is larger than `keep_max`. */
struct assent_bytes caller_answer(const struct caller_call *call);
/* During `cb`: the size of the decoded answer, as far as it was read. */
uint64_t caller_answer_size(const struct caller_call *call);
/* During `cb`: there was no answer, or not in time, and the fault is not in what was asked for. */
bool caller_unreachable(const struct caller_call *call);
/* During `cb`: somebody took a request, or a part of it, whether he answered or not. */
bool caller_sent(const struct caller_call *call);
/* During `cb`: seconds after which the answer wants to be asked again (Retry-After, RFC 9110
 * 10.2.3, as a number or a date); 0: it does not say. */
uint64_t caller_retry_after_s(const struct caller_call *call);
/* During `cb`: the header Assent-Work. */
enum reported_work caller_get_work(const struct caller_call *call);
/* During `cb`, of a call by gRPC: its status (grpc_wire.h), and what was said with it; -1: the
 * answer has none. */
int caller_grpc_status(const struct caller_call *call, const char **message);
/* The beginning of the answer as a text, as `error` has it. */
void caller_answer_text(const struct caller_call *call, int status, char *out, size_t size);
/* End a call: its callback never fires, and `call` may be freed.  The request may still be sent, but the I/O
 * thread cancels it before it begins any call that is started later. */
void caller_drop(struct caller_call *call);

#endif /* NODE_CALLER_H */
