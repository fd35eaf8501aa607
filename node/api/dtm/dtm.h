/* The DTM door: DTM's HTTP paths, JSON-RPC methods and gRPC service, for unmodified DTM clients.
 *
 * A door translates and holds no rules.  dtm_routes.c knows the paths, dtm_json.c what clients
 * send, dtm_commands.c which command that is, event_watch.h waits for its result, dtm_answer.c
 * and dtm_view.c write what clients read, dtm_rpc.c the same as JSON-RPC, dtm_grpc.c by gRPC,
 * dtm_read.c and dtm.c lead each conversation. docs/migrate/dtm.md says what is different
 * from DTM on purpose. */
#ifndef NODE_DTM_H
#define NODE_DTM_H

#include "node/api/http/request_http.h"
#include "node/replica/events.h"

/* What a node keeps for the door. */
struct dtm {
    struct node *node;
    struct event_listener listener;
    struct dtm_metrics *metrics; /* owned */
    struct dtm_call *spare;      /* that ended, to be used again; on the loop's thread */
    uint32_t n_spare;
    struct dtm_rounds *rounds; /* owned; NULL but in test builds */
};
void dtm_init(struct dtm *dtm, struct node *node);
void dtm_close(struct dtm *dtm);

/* For struct http_requests. */
extern const struct request_door dtm_door;
/* For grpc_open(): the same calls as the service dtmgimp.Dtm (dtm_grpc.c). */
extern const struct request_door dtm_grpc_door;
/* Is it one of the door's paths (without the query), served or not? */
bool dtm_owns(struct assent_bytes path);
/* Does a GET of it change something? */
bool dtm_changes(struct assent_bytes path);
/* May it be asked without a login? */
bool dtm_open(struct assent_bytes path);
/* Is its body read? */
bool dtm_takes_body(const char *method, struct assent_bytes path);
/* Take a request of such a path: r->response is complete (ANSWERED), or its first step is
 * named (AGAIN). */
enum request_next dtm_read(struct request *r, const struct request_input *input, struct assent_bytes path,
                           struct assent_bytes query);

/* The door's paths as an OpenAPI 3 document. */
void dtm_openapi(struct text *out, const char *version);

/* The door's requests as a part of /metrics; /api/metrics has more, by DTM's names. */
void dtm_metrics_put(const struct dtm *dtm, struct text *out);

#endif /* NODE_DTM_H */
