/* What the files of the door for Seata's clients share. */
#ifndef NODE_SEATA_PRIVATE_H
#define NODE_SEATA_PRIVATE_H

#include <stdbool.h>

#include "node/api/request/request.h"
#include "node/api/seata/seata.h"
#include "node/api/seata/seata_body.h"
#include "node/api/seata/seata_frame.h"
#include "node/api/seata/seata_http.h"
#include "node/api/tcp/tcp_door.h"
#include "node/replica/context.h"
#include "node/replica/event_watch.h"
#include "node/security/access/access.h"

#define SEATA_WHY_BYTES 256
/* What answers say of this server.  Clients from 2.6 on expect more of one that names a later version. */
#define SEATA_SERVER_VERSION "2.2.0"
/* Members of one merged frame.  Clients put into it what their threads ask at one time. */
#define SEATA_MEMBERS_MAX  4096u
#define SEATA_MEMBERS_TURN 256u /* begin in one turn of the loop */

struct managers;
struct nacos;
struct seata_call;
struct seata_logins;
struct seata_parts;

struct seata_connection {
    struct tcp_connection link; /* in_flight: exchanges */
    struct seata *seata;
    struct text out[2]; /* one gathers, the other is on its way */
    unsigned gathering;
    uint32_t members;             /* of all exchanges */
    uint64_t opened_ms, heard_ms; /* loop time; heard: the last bytes */
    char own[ADDRESS_TEXT_MAX];   /* where it reached this node */
    struct principal principal;
    uint32_t version; /* seata_version() of the client */
    uint8_t packing;  /* of its last frame: enum seata_packing */
    char application[ASSENT_NAME_BYTES_MAX + 1];
    char group[ASSENT_NAME_BYTES_MAX + 1]; /* of transactions, as the client calls it; may be empty */
    struct manager_resource *resources;    /* that it serves as a resource manager: managers.c */
    uint32_t asked;                        /* calls to it that wait for their answer */
    bool registered, manager, told;
    bool has_login;   /* it has proved its identity itself, not through a transaction manager */
    bool registering; /* the cluster records its login; nothing more is read meanwhile */
    bool unpacking;   /* a large body; nothing more is read meanwhile */
    bool watching;    /* it is an HTTP request that waits for a change of `watched_term` */
    uint64_t watched_term;
};

/* One frame that waits for its answer, which has the answers of all its members. */
struct seata_exchange {
    struct seata_connection *connection;
    int32_t id;
    uint8_t packing; /* of the request, and of the answer */
    bool merged;
    bool silent;            /* the outcome of a member is not known: better no answer than a wrong one */
    uint32_t members, left; /* left: without an answer */
    struct seata_call *first, **last;
    /* of a large merged frame, whose members begin over several turns */
    struct seata_exchange *next;
    struct seata_merge rest; /* what has not begun */
    uint8_t *body;           /* NULL: everything has */
};

struct seata {
    struct tcp_door door; /* requests under way hold it */
    struct node *node;
    struct seata_exchange *beginning, **last_beginning; /* whose members have not all begun */
    struct seata_call *spare, *resting;                 /* resting: tried again by `again` */
    uint32_t spares;
    uint32_t members; /* of all exchanges */
    uv_timer_t again;
    uv_timer_t watches;        /* of seata_registry.c */
    uint64_t serving_until_ms; /* of seata_members.c */
    uv_timer_t linger;         /* runs while a node that stops keeps its connections */
    uint64_t named_until_ms;   /* clients may not know until then that they should use another node */
    bool dismissing;           /* the node stops, and closes each connection that is idle */
    struct managers *managers;
    struct seata_logins *logins;
    struct nacos *nacos;          /* NULL: not used */
    int64_t last_id;              /* of transactions and branches */
    uint32_t salt;                /* of them, from the start of this process */
    struct seata_metrics metrics; /* without what the door counts */
};

/* ---- seata.c ---- */

/* Where to write; NULL: nobody listens any more. */
struct text *seata_writer(struct seata_connection *c);
/* Nothing more is read; what is to be said is sent, then the connection ends. */
void seata_refuse(struct seata_connection *c, const char *why);

/* ---- seata_messages.c ---- */

void seata_on_frame(struct seata_connection *c, const struct seata_frame *frame);
void seata_on_body(struct seata_connection *c, int32_t id, struct assent_bytes body);
/* Nobody can read what it asks: pass it over.  Who is just connecting would wait for its whole 30 seconds,
 * and is refused at once. */
void seata_unreadable(struct seata_connection *c, int32_t id, const char *what, uint32_t number,
                      const char *why);
/* It stays in memory although it is closed. */
void seata_connection_hold(struct seata_connection *c);
void seata_connection_release(struct seata_connection *c);
/* One message as a frame of its own. */
void seata_send(struct seata_connection *c, enum seata_kind kind, int32_t id, const struct seata_message *m);
/* A member has its answer; the last one sends them all and frees the exchange. */
void seata_exchange_answered(struct seata_exchange *x);
/* Go on with large merged frames.  `over`: what has not begun never will, and gets no answer. */
void seata_exchanges_begin(struct seata *s, bool over);

/* The host of "10.0.0.7:4123"; empty if there is no port. */
static inline struct assent_bytes seata_strip_port(struct assent_bytes address)
{
    while (address.size > 0 && address.base[--address.size] != ':') {
    }
    return address;
}

/* Has its identity the role of a resource manager, at this moment?  (managers.c) */
bool seata_may_manage(struct seata_connection *c);

/* ---- seata_register.c ---- */

/* Authenticate a transaction manager or resource manager, and answer it, maybe later.  Copies `m`. */
void seata_register(struct seata_connection *c, int32_t id, const struct seata_message *m);
/* NULL: `c` serves `resources` from now on.  Otherwise the reason why it may not. */
const char *seata_add_manager(struct seata_connection *c, struct assent_bytes resources);

/* ---- seata_registry.c ---- */

/* Answer a request, maybe later, and end the connection.  False: it is none of the registry. */
bool seata_registry_serve(struct seata_connection *c, enum seata_http_request request, uint64_t term);
/* Answer the watches that are outdated or over. */
void seata_registry_check_watches(struct seata *s);

/* ---- seata_unpack.c ---- */

/* The body is compressed; seata_on_body() follows, maybe later. */
void seata_unpack_frame(struct seata_connection *c, const struct seata_frame *frame);

/* ---- seata_calls.c: one request, as commands and queries of ours ---- */

/* May `type` be asked for? */
bool seata_call_takes(uint32_t type);
/* Ask for it.  Copies `m`.  seata_exchange_answered() follows, maybe before this returns. */
void seata_call_start(struct seata_exchange *x, const struct seata_message *m);
/* Its exchange is over. */
void seata_call_release(struct seata_call *call);
/* Those that rest get no answer any more; free the spare ones. */
void seata_calls_stop(struct seata *s);
void seata_calls_free(struct seata *s);

/* How one type of request is asked for. */
struct seata_operation {
    uint32_t type;
    uint32_t kind;        /* ROUTE_COMMAND or ROUTE_QUERY */
    uint32_t patience_ms; /* so long it may wait for a leader: the client gives up soon after */
    /* When the outcome is not known: false: better no answer than a wrong one.  True: it failed, and the
     * client takes back what it did. */
    bool may_fail;
    int64_t failure;   /* enum seata_failure, unless a refusal has one of its own */
    bool late_is_done; /* it does not matter any more when the transaction is decided */
    /* Write it into `w`.  False: there is nothing to ask for, and call->answer is complete. */
    bool (*write)(struct seata_call *call, const struct seata_message *m, struct codec_writer *w);
    /* It succeeded: fill call->answer. */
    enum request_next (*ended)(struct seata_call *call, const struct codec_node *data);
};

struct seata_call {
    struct request request;
    struct seata *seata;
    struct seata_exchange *exchange;
    struct seata_call *next;  /* in the exchange */
    struct seata_call *other; /* spare, or resting */
    const struct seata_operation *operation;
    struct seata_message answer; /* its texts are those below */
    struct event_watch watch;    /* of a commit or rollback */
    struct client *identity;
    struct request_buffer buffer; /* `bytes` */
    /* STATUS of a transaction in doubt: its search in the archive. */
    struct {
        enum { SEATA_SEARCH_DUE, SEATA_SEARCH_DONE, SEATA_SEARCH_FAILED } state;
        bool logged; /* a failure, which each repetition meets again */
        int64_t created_us;
        struct databases_request *request; /* NULL: none is under way */
    } search;
    uint64_t until_ms;
    int64_t reported; /* REPORT: the status */
    bool under_way;   /* the request is */
    bool released;    /* the exchange is over */
    bool again;       /* it rests as soon as the request is idle */
    bool failing;     /* a call to a branch has failed */
    bool late;        /* whatever its status is now is answered */
    uint8_t small[REQUEST_SMALL_BYTES];
    uint8_t *bytes; /* the command or query; `small` or from malloc */
    size_t bytes_size;
    uint32_t kind;             /* of `bytes`: ROUTE_COMMAND or ROUTE_QUERY */
    struct seata_parts *parts; /* of a request with many rows; from malloc; NULL: it has one step */
    size_t parts_size;
    char xid[ASSENT_XID_BYTES_MAX + ADDRESS_TEXT_MAX], why[SEATA_WHY_BYTES];
};

/* Start an encoded command or query: fields in order, each by its number, up to `last`. */
struct command_fields seata_write(struct codec_writer *w, uint32_t type, uint32_t last);

/* A new one for a transaction or a branch: positive, and not met again. */
int64_t seata_new_id(struct seata *s);
/* May it be the xid of a transaction? */
bool seata_is_xid(struct assent_bytes xid);
/* In an operation's ended(): have its write() make a further step from `m`. */
enum request_next seata_call_continue(struct seata_call *call, const struct seata_message *m);
/* Fail; `why` is a sentence. */
void seata_call_fail(struct seata_call *call, int64_t failure, struct assent_bytes why);
/* May the call be repeated after this error? */
bool seata_call_may_rest(const struct seata_call *call, int code);
/* Repeat the call, fail it or leave it without a response, as its operation demands. */
enum request_next seata_call_handle_error(struct seata_call *call, int code, struct assent_bytes detail);

/* ---- seata_globals.c ---- */

extern const struct seata_operation seata_global_begin, seata_global_commit, seata_global_rollback,
    seata_global_status, seata_global_report;

/* Respond that the transaction is unknown.  Returns false, for an operation's write(). */
bool seata_call_report_unknown(struct seata_call *call);

/* ---- seata_branches.c ---- */

extern const struct seata_operation seata_branch_register, seata_branch_report, seata_lock_query;

/* ---- managers.c ---- */

void managers_open(struct seata *s);
/* Whoever waits is told SHUTDOWN. */
void managers_close(struct seata *s);
/* `c` serves these resources too, separated by commas.  False: they are too many. */
bool managers_add(struct seata_connection *c, struct assent_bytes resources);
void managers_remove(struct seata_connection *c);
/* Once a day, with --seata-undo-days: have old undo rows cleared. */
void managers_clean(struct seata *s, uint64_t now_ms);
/* A resource manager has answered what it was asked under `id`. */
void managers_answered(struct seata_connection *c, int32_t id, const struct seata_message *m);

#endif /* NODE_SEATA_PRIVATE_H */
