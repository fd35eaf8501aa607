/* A request of any protocol, from its encoded command to its result: find the node that performs it,
 * wait, retry, and time out. */
#ifndef NODE_REQUEST_H
#define NODE_REQUEST_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "common/codec/commands/all.h"
#include "node/api/request/query.h"
#include "node/api/request/request_kind.h"
#include "node/archive/reader.h"
#include "node/base/json.h"
#include "node/base/worker.h"
#include "node/leader/forward.h"
#include "node/leader/leader_call.h"
#include "node/leader/reads/read_gate.h"
#include "node/replica/backup.h"
#include "node/security/access/principal.h"

struct arguments;
struct event_watch;
struct node;
struct request;
struct route;

/* A back-up to stream: its cover, then the open file, which may lose its name meanwhile. */
struct response_file {
    int fd;
    struct raftlog_snapshot snapshot;
    uint8_t cover[BACKUP_COVER_BYTES];
};

/* What it gets.  `body` is filled by request.c and owned by the door. */
struct response {
    int http_status;
    const char *content_type;
    bool placed; /* index and term are known */
    uint64_t index, term;
    bool aged; /* a stale read */
    uint64_t age_ms;
    bool plain;                 /* set up by who asks: errors are their sentence alone */
    bool retry_later;           /* Retry-After: 1 */
    char allow[64];             /* of 405 */
    char *location;             /* of 307; from malloc, the door's to free; NULL: none */
    struct stream *stream;      /* of events, the door's to send and close; NULL: none */
    struct response_file *file; /* from malloc, the door's to stream and free; NULL: `body` is all */
    struct text body;
};

/* How the answers of another door than the native one look (dtm.c).  NULL in a request: the
 * native one. */
enum request_next {
    REQUEST_ANSWERED, /* r->response is complete */
    REQUEST_AGAIN,    /* request_step() has named a further command or query */
    REQUEST_WATCH,    /* wait for request_resume(), or until r->watch_until_ms of the loop's time */
    REQUEST_RENDER    /* render() writes the answer, from the same `data` */
};
struct request_face {
    /* A step ended: a result (`data` may be NULL), a refusal, or an operating error, which must
     * be answered.  After WATCH: OK without data.  All borrowed until return. */
    enum request_next (*ended)(struct request *r, int code, const struct codec_node *data,
                               struct assent_bytes detail);
    /* Once, when the response is complete: free what r->door points to. */
    void (*closed)(struct request *r);
    /* After RENDER: complete r->response.  Runs on the worker when there is much to write, so it
     * may use nothing but the request and what never changes.  NULL: RENDER is never said. */
    void (*render)(struct request *r, const struct codec_node *data);
    /* Once, on the loop, before the first step; NULL: there is nothing to do. */
    void (*begun)(struct request *r);
    bool repeatable; /* a command whose outcome is unknown may be sent again: it carries a name of its own */
};

/* How a protocol writes the response of a request that has no face. */
struct request_format {
    /* May run on the worker, as a face's render() does. */
    void (*write_result)(struct request *r, const struct codec_node *data);
    void (*write_error)(struct response *response, int code, struct assent_bytes detail);
    /* Turn the error NOT_LEADER into a redirect to `address`; only with `never_forward`. */
    void (*write_redirect)(struct request *r, const char *address);
    /* Once, when the response is complete. */
    void (*count)(struct request *r);
};

/*   START --> CALLING ----> DONE        START chooses: this node leads (CALLING), another node does
 *     |  \--> FORWARDED --> DONE        (FORWARDED), a query (READING), nobody known (HELD).
 *     |  \--> READING ----> DONE        The answer "not the leader" leads to HELD, and a wake-up, a new
 *     |  \--> HELD -------> DONE        leader or a timer, back to START, until the hold time is over.
 *     \------------------->-DONE        DONE is final; an abandoned call may still be under way below.
 *
 * A query that waits for an outbox table or the archive continues in QUERYING.
 * A door with a face may make another step after each (back to START), or wait (WATCHING). */
enum request_state {
    REQUEST_START,
    REQUEST_CALLING,
    REQUEST_FORWARDED,
    REQUEST_READING,
    REQUEST_QUERYING,
    REQUEST_HELD,
    REQUEST_WATCHING,
    REQUEST_DONE,
    REQUEST_STATE_NR
};

/* The response is complete.  Fires once, maybe inside request_start(). */
typedef void (*request_done_cb)(struct request *r);
/* Nothing refers to the request any more: it may be reused.  Fires once, after `done`. */
typedef void (*request_idle_cb)(struct request *r);

#define REQUEST_SMALL_BYTES 256

/* Bodies for the worker together; what comes on top is asked to come again.  About two seconds of
 * work. */
#define REQUEST_WAITING_BYTES_MAX (32u * 1024 * 1024)
static_assert(REQUEST_WAITING_BYTES_MAX >= 2 * ASSENT_BODY_BYTES_MAX, "one waits while another is decoded");

/* Results above this are rendered by the worker too. */
#define REQUEST_RESULT_BYTES_LARGE (128u * 1024)

/* What decoding needs; the loop's own, or a worker's job's.  All borrowed. */
struct request_tools {
    struct arguments *arguments; /* NULL unless the request came by request_start() */
    char *why;                   /* ARGUMENT_WHY_MAX bytes: the message of a refusal */
    struct codec_writer *writer;
    struct codec_arena *arena;
};

/* Embed it, and set `response` and `principal` up before. */
struct request {
    void *data;
    struct response response;
    struct principal principal;
    const struct route *route;           /* NULL: no such path */
    uint64_t started_us;                 /* loop time, for latency */
    const struct request_format *format; /* NULL: it has a face from the start */
    const struct request_face *face;     /* set while the input is read */
    void *door;                          /* the face's own */
    bool uncertain;                      /* an earlier try of this step may have been committed */
    bool sealed;                         /* the command's secrets are (seal_command.h) */
    bool reads_archive;                  /* although it has a face: its queries are the client's own */
    bool large;                          /* the worker has decoded it */
    struct request_tools tools;          /* for encoding steps */
    uint64_t watch_until_ms;             /* of WATCH */
    struct node *node;
    uint64_t index, term; /* place of the last step in the log; 0: none */
    uint64_t started_ms;  /* loop time */
    /* private */
    enum route_kind kind; /* of the step: COMMAND, QUERY or LEADER */
    uint32_t special;     /* of LEADER */
    uint64_t member;      /* of LEADER: which member does it instead; 0: the leader */
    uint64_t captured;    /* number in the path of a local route */
    enum request_state state;
    uint32_t level;  /* feature level when the request arrived; the worker may read it */
    uint8_t reseals; /* forms that request_reseal() has gone through */
    bool answered;   /* the door has, while it read the input */
    request_done_cb done;
    request_idle_cb idle;
    struct request *next, *prev;                       /* all unanswered, oldest first */
    bool listed, keyed, stale, never_forward, pending; /* pending: a callback will fire */
    bool here;                                         /* the step is one of request_step_here() */
    bool holds_state;                                  /* between node_sm_enter() and node_sm_leave() */
    int status;                                        /* of the last step */
    uint8_t small[REQUEST_SMALL_BYTES];
    uint8_t *bytes; /* command, query or arguments; `small` or from malloc */
    size_t bytes_size;
    struct assent_bytes result; /* valid inside the tick only */
    struct assent_bytes detail;
    struct assent_bytes uri; /* borrowed from the door */
    union {
        struct leader_call call;
        struct forward_wait forward;
        struct read_wait read;
        struct query query;
    } wait;
};

/* What all requests of a node share. */
struct requests {
    struct node *node;
    char why[ARGUMENT_WHY_MAX];
    struct codec_writer writer;
    struct codec_arena arena;
    struct request *first, *last; /* unanswered, oldest first */
    uint32_t active, held, watching;
    uv_timer_t timer;
    struct worker worker;
    struct archive_reader archive;
};

void requests_init(struct requests *rs, struct node *node);
void requests_close(struct requests *rs);

/* A leader may be known now: try the held ones again. */
void requests_wake(struct requests *rs);
/* Answer every request that waits for a leader or for an answer: the node stops. */
void requests_shutdown(struct requests *rs);

/* Make it ready for `face`, which is static, or NULL when `format` is set afterwards.  Name
 * the first step with request_step(), and begin. */
void request_prepare(struct request *r, struct node *node, const struct request_face *face, void *door,
                     request_done_cb done, request_idle_cb idle);
/* The part of request_prepare() that any thread may do: all but `level` and the times. */
void request_reset(struct request *r, struct node *node, request_done_cb done, request_idle_cb idle);
void request_begin(struct request *r);
/* End a request that has not begun: with an error, or with the response that it holds (ASSENT_OK). */
void request_end(struct request *r, int code, struct assent_bytes detail);

/* ---- for faces ---- */

/* Name the next step: a command, a query or the arguments of a leader call, as encoded bytes (copied).
 * ASSENT_NOMEM, and what prepare_command() says, with a message in `tools.why`. */
int request_step(struct request *r, enum route_kind kind, struct assent_bytes bytes);
/* The same for a command that a client has written; the arguments are those of struct prepare_input. */
int request_step_command(struct request *r, struct assent_bytes bytes, const struct command *decoded,
                         const char *application);
/* The same for a query that this node answers from what it has applied, asking no other one: the face knows
 * that what it looks for is there, because an event of this node said so. */
int request_step_here(struct request *r, struct assent_bytes bytes);
/* What a request WATCHes for has come; safe when it does not watch. */
void request_resume(struct request *r);
/* For event_watch_start(), with the request as the watch's data: it resumes when something was
 * seen, and looks by itself soon when events were lost. */
void request_seen(struct event_watch *w, bool lost);

/* Free what decoding left behind, `data`, by `free_it`: for a large request on the worker, since
 * a tree of a million values takes long to free. */
void request_discard(struct request *r, void *data, void (*free_it)(void *data));

#endif /* NODE_REQUEST_H */
