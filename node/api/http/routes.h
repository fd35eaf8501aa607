/* Every path of the HTTP interface, as rows: method, pattern, and what it is. */
#ifndef NODE_ROUTES_H
#define NODE_ROUTES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/codec/commands/all.h"
#include "node/api/request/request_kind.h"
#include "node/base/json.h"
#include "node/leader/leader_call.h"

#define ROUTES_BASE         "/api/v1"
#define ROUTES_CAPTURES_MAX 5 /* of the path, and of what the path says by itself */
#define ROUTE_SAYS_MAX      3
#define ROUTES_URI_MAX      4096 /* path and query of one request, as written */

/* What a node answers by itself; the numbers of ROUTE_LEADER are those of leader_call.h. */
enum special_local {
    SPECIAL_CLUSTER = SPECIAL_LIMIT,
    SPECIAL_LIVEZ,
    SPECIAL_READYZ,
    SPECIAL_METRICS,
    SPECIAL_HEALTH,
    SPECIAL_ACTUATOR_METRICS,
    SPECIAL_INFO,
    SPECIAL_OPENAPI,
    SPECIAL_OPENAPI_DTM,
    SPECIAL_BACKUP,
    SPECIAL_EVENTS,
    SPECIAL_WHOAMI,
    SPECIAL_WARNINGS,
    SPECIAL_NEW_BACKUP,
    SPECIAL_BATCH,
};

struct answer;

struct route {
    const char *method;
    const char *pattern; /* below ROUTES_BASE, or absolute when `root`; {name} captures one segment */
    enum route_kind kind;
    uint32_t type;                 /* a command, query, special or special_local */
    const struct answer *response; /* answers.h; NULL: no JSON */
    const char *sentence;
    const char *when;                 /* field of the body that chooses this row among those of its path */
    const char *says[ROUTE_SAYS_MAX]; /* fields that the path sets by itself, "mode=XA" */
    bool root;
    /* What the caller must hold; of COMMAND, QUERY and LEADER their own tables say it: route_needs(). */
    struct need needs;
};

extern const struct route routes[];
extern const uint32_t routes_n;

static inline bool route_is_batch(const struct route *route)
{
    return route != NULL && route->kind == ROUTE_LOCAL && route->type == SPECIAL_BATCH;
}

/* Fields of any route. */
const struct field *route_fields(const struct route *route);

/* What somebody must hold to ask for it. */
struct need route_needs(const struct route *route);

struct route_capture {
    const char *name; /* of the pattern, ends at '}' */
    size_t name_size;
    char value[ASSENT_XID_BYTES_MAX * 2]; /* decoded */
    size_t value_size;
};

struct route_match {
    const struct route *route; /* NULL: none */
    struct route_capture capture[ROUTES_CAPTURES_MAX];
    uint32_t captures;
    char allow[64]; /* of METHOD: the methods the path takes, "GET, POST" */
};

/* Find the row of a path (percent-encoded, without the query).  0, ASSENT_NO_ROUTE or
 * ASSENT_METHOD; INVALID when a captured segment is not decodable or too long. */
int route_find(const char *method, struct assent_bytes path, struct route_match *out);

/* Which set of paths it belongs to (serves.h); 0: to all. */
uint8_t route_serves(const struct route *route);

/* Are its arguments in the body? */
bool route_has_body(const struct route *route);

/* Rows may share method and path: the first is found, and this takes another one in its place
 * when the body has the field that one is told by.  Adds what the path says by itself ("mode":
 * "XA") to the captures.  Borrows `body`, which may be anything. */
void route_choose(struct route_match *m, struct assent_bytes body);

/* Describe every row as an OpenAPI 3 document. */
void routes_openapi(struct text *out, const char *version);

#endif /* NODE_ROUTES_H */
