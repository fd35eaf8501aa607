/* How commands and queries are described, encoded and decoded.  The protocol adapters, the client library and
 * the state machine share the descriptions; a field's name is its JSON name.
 *
 * Each subject has a header in commands/ with one row for each command and query:
 *
 *     X(type, number, name, access, level, effect)    a command
 *     X(type, number, name, access)                   a query
 *
 *   type, number  the constant and its value.  The log stores the number, so it is never reused.
 *   name          for logs and metrics.  The state machine calls the function `name`, and the field table is
 *                 `name_fields`.  For a query both begin with `query_`.
 *   access        FOR(role), FOR_ALL(role) or FOR_ANY(role); INTERNAL if only nodes propose it
 *   level         the feature level from which nodes understand it; 0 if the previous release does
 *   effect        enum command_effect
 *
 * The same header gives the positions of the fields: arg_bytes(command, TXN_BEGIN_XID).  Old log entries hold
 * their fields by position, so a position never changes.  A new field goes after the last one of its command,
 * even if that one is a #define below the enum. */
#ifndef STATEMACHINE_COMMAND_H
#define STATEMACHINE_COMMAND_H

#include <assert.h>

#include "common/codec/codec.h"
#include "common/codec/level.h"
#include "common/codec/role.h"

/* All numbers are below these. */
enum { COMMAND_NR = 128, QUERY_NR = 128 };
#define ROW_NUMBER(type, number, ...) type = (number),

/* What a command does to the size of the state, and so whether a full state accepts it. */
enum command_effect {
    EFFECT_BEGINS,  /* begins something: refused once the state is full */
    EFFECT_DECIDES, /* moves something towards its end, and may add rows: refused at twice the limit */
    EFFECT_FREES,   /* removes rows, or changes next to nothing: always accepted */
};

enum field_kind {
    FIELD_BOOL,
    FIELD_UINT,     /* max: largest value, 0: 2^63-1 */
    FIELD_TEXT,     /* max: bytes; valid UTF-8, no NUL */
    FIELD_JSON,     /* max: bytes of the JSON text */
    FIELD_COUNTERS, /* map text -> unsigned; max: members */
    FIELD_TEXTS,    /* map text -> text (headers); max: members */
    FIELD_LIST,     /* list of unsigned or names; max: members */
    FIELD_OBJECTS,  /* list of objects with `fields`; each is a list by position; max: members */
};

enum {
    FIELD_REQUIRED = 1,
    FIELD_NAME = 2,     /* TEXT: a name: 1.. bytes, no control characters.  LIST: of such names */
    FIELD_INTERNAL = 4, /* never from a door */
    FIELD_VOLATILE = 8, /* may differ when the same request is repeated: no part of its fingerprint */
    FIELD_SCOPED = 16,  /* TEXT: names something of the command's namespace; decoding puts it in front */
    FIELD_BODY = 32,    /* JSON: a text or bytes are taken too, and sent as they are */
    FIELD_SEVERAL = 64, /* TEXT with `words`: takes several of them, with commas between */
    FIELD_WANTED = 128, /* not REQUIRED, since old entries lack it; refused without: descriptions say so */
    FIELD_SECRET = 256, /* doors may seal it (node/seal/): nothing here looks into it */
    FIELD_BASE64 = 512,    /* TEXT: bytes in base64 with padding (RFC 4648), unless it is sealed */
    FIELD_SINGLE = 1024,   /* OBJECTS: JSON has its one member in the place of the list */
    FIELD_OPAQUE = 2048    /* JSON: only its syntax and its size are checked */
};
/* What a sealed text begins with. */
#define SEALED_MARK "assent-sealed:1:"
/* Follows the number of its key if it is bound to its namespace. */
#define SEALED_BOUND "n"
/* Find the next mark in `rest` that names a key, and advance past it.  Returns where it begins, or NULL. */
const uint8_t *command_find_seal(struct assent_bytes *rest, uint32_t *key);
/* Flag of a field that the previous release lacks: nodes understand it from feature level `n` on. */
#define SINCE(n) ((uint32_t)(n) << 24)

struct field {
    const char *name; /* NULL ends a table */
    enum field_kind kind;
    uint32_t flags;
    uint64_t max;
    const struct field *fields; /* of FIELD_OBJECTS */
    uint32_t unless;            /* REQUIRED unless the field at this position is there; 0: always */
    /* TEXT: what it may say, "TCC XA AT", spelled as in the log; NULL: anything.  Doors take upper and lower
     * case (command_respell), and the functions refuse what is none of them. */
    const char *words;
    const char *alias; /* a second name of the field in HTTP requests, or NULL */
};

/* The feature level from which nodes understand it; 0: every peer does. */
static inline uint32_t field_get_level(const struct field *f)
{
    return f->flags / SINCE(1);
}

/* Name for logs and metrics ("txn_begin") and fields; NULL for a number that is not in use. */
struct schema {
    const char *name;
    const struct field *fields;
    bool internal;              /* proposed by nodes only: the doors refuse it */
    uint32_t since;             /* feature level from which nodes understand it; 0: every peer does */
    struct need needs;          /* of who asks for it; an internal one has none */
    enum command_effect effect; /* of a command */
};
const struct schema *command_schema(uint32_t type);
const struct schema *query_schema(uint32_t type);

/* Limits and words that several subjects share. */
#define NODE_ADDRESS_BYTES_MAX 256 /* "host:port" or a base URL */
/* A registered database: letters, digits, dots, _ and -. */
#define RESOURCE_NAME_BYTES_MAX 64
/* The kind of a resource that no node connects to: applications finish its branches. */
#define RESOURCE_KIND_APPLICATION "application"
#define CALL_ERROR_BYTES_MAX      (4096 + 128) /* 4 KiB of what a participant said, after a status */
/* Longest subject of a row of the record. */
#define AUDIT_SUBJECT_BYTES_MAX 512

/* ---- a command as a whole ---- */

/* How a command that may be sent twice is executed once.
 *
 *   SESSION_SEQUENCE  `client` is what SESSION_OPEN answered; `sequence` counts its commands from 1,
 *                     in any order of arrival.  A repeated sequence gets the stored reply (refusals
 *                     are replies too).  `acknowledged` is smaller than `sequence`: every sequence
 *                     up to it was answered, and its reply may go.
 *                     Refused without execution and without a stored reply: SESSION_EXPIRED when
 *                     the session is gone, or when the sequence was acknowledged before; LIMIT when
 *                     1024 replies are not acknowledged
 *   SESSION_KEY       the key names this one request for 24 hours of log time, or until a million
 *                     younger keys have come.  Another type or other arguments under the same key
 *                     are refused with KEY_REUSED
 *
 * So a door must put nothing into the arguments that would differ in a second try, save in
 * fields marked FIELD_VOLATILE. */
enum session_kind { SESSION_NONE, SESSION_SEQUENCE, SESSION_KEY };

struct command_session {
    enum session_kind kind;
    uint64_t client, sequence; /* of SESSION_SEQUENCE */
    uint64_t acknowledged;     /* of SESSION_SEQUENCE: every sequence up to it was answered */
    struct assent_bytes key;   /* SESSION_KEY; decoded: with the namespace in front */
    struct assent_bytes ns;    /* namespace of what the command names; empty: the default one */
};

/* Between a namespace and a name of it, in decoded commands and in the store.  A name from a door holds no
 * control character, so no namespace can name what is another's. */
#define NAMESPACE_MARK 0x1f
/* Longest namespace: names with it stay below the size of a key. */
#define NAMESPACE_BYTES_MAX 47
/* An xid as the store has it. */
#define STORED_XID_BYTES_MAX (NAMESPACE_BYTES_MAX + 1 + ASSENT_XID_BYTES_MAX)
/* Take a stored name apart; `ns` (may be NULL) is empty for the default namespace. */
struct assent_bytes scoped_name(struct assent_bytes stored, struct assent_bytes *ns);

/* Write format byte, type and session and open the argument list of `n` values, which the caller writes next.
 */
void command_begin(struct codec_writer *w, uint32_t type, const struct command_session *session, uint32_t n);

/* Those values by the numbers of their fields, which rise; what is passed over is absent. */
struct command_fields {
    struct codec_writer *w;
    uint32_t at, n; /* values that were written, and that the list has room for */
};
void command_field(struct command_fields *f, uint32_t field); /* the value follows */
void command_field_text(struct command_fields *f, uint32_t field, struct assent_bytes v);
void command_field_uint(struct command_fields *f, uint32_t field, uint64_t v);
void command_field_bool(struct command_fields *f, uint32_t field, bool v);
/* When the last ones may be absent. */
void command_fields_end(struct command_fields *f);

/* A command or query taken apart; borrows from its bytes and the arena. */
struct command {
    uint32_t type;
    struct command_session session;
    const struct codec_node *args;  /* a LIST; codec_at(args, TXN_BEGIN_XID) */
    struct assent_bytes args_bytes; /* their encoding, for fingerprints */
    uint32_t level;                 /* feature level from which nodes understand it; 0: every peer does */
};

/* Decode and check against the schema of `command_schema` (query false) or `query_schema` (true).  MALFORMED:
 * not a command; INVALID: `why` names the field and what is wrong with it; TOO_LARGE.  `door`: also refuse
 * internal commands and fields. */
int command_decode(struct codec_arena *a, struct assent_bytes bytes, bool query, bool door,
                   struct command *out, char *why, size_t why_size);

/* The same for a command that another node's door took: internal fields may be in it, because DTM's door sets
 * them; all else is refused as a door does. */
int command_decode_forwarded(struct codec_arena *a, struct assent_bytes bytes, struct command *out, char *why,
                             size_t why_size);

/* The same for a command of the log, which passed a door: each value has to be of its kind, and no text is
 * read again. */
int command_decode_committed(struct codec_arena *a, struct assent_bytes bytes, struct command *out, char *why,
                             size_t why_size);

/* The type of the command in `bytes`, whose head alone is read; 0: it is no command. */
uint32_t command_type(struct assent_bytes bytes);

/* What somebody must hold to ask for the command or query in `bytes`, whose head alone is read, and
 * the namespace it works in (borrowed; empty: the default one).  ROLE_UNSET: it is no command, or only
 * nodes propose it. */
struct need command_needs(struct assent_bytes bytes, bool query, struct assent_bytes *ns);

/* Words that clients spell otherwise than the log: "tcc" for "TCC", and a workflow ends COMMITTED or
 * ROLLED_BACK instead of SUCCEEDED or FAILED.  A door proposes the log's own, which nodes of every version
 * take.  If `*bytes`, which `c` was decoded from, has such a word, it becomes a copy without; gives its
 * memory to free(), else NULL. */
void *command_respell(const struct command *c, struct assent_bytes *bytes);
/* The same for a query. */
void *query_respell(const struct command *c, struct assent_bytes *bytes);

/* If `*bytes`, which `c` was decoded from, has a field `by`, it becomes a copy that says `by` there: who
 * asked, known by the login, whatever the client claims.  Gives its memory to free(), else NULL. */
void *command_sign(const struct command *c, const char *by, struct assent_bytes *bytes);
/* `*bytes`, which `c` was decoded from, becomes a copy with this value in field `at`.  Gives its memory to
 * free(). */
void *command_set_field(const struct command *c, uint32_t at, struct assent_bytes encoded,
                        struct assent_bytes *bytes);

/* Arguments with defaults for absent ones. */
uint64_t arg_uint(const struct command *c, uint32_t i, uint64_t absent);
bool arg_bool(const struct command *c, uint32_t i, bool absent);
struct assent_bytes arg_bytes(const struct command *c, uint32_t i); /* TEXT or JSON; empty when absent */
bool arg_present(const struct command *c, uint32_t i);

/* Does a value of the field `sharedWith` include the namespace? */
bool command_shares_with(struct assent_bytes shared_with, struct assent_bytes ns);

/* ---- a result as a whole ---- */

struct result {
    int code;                      /* assent_error */
    const struct codec_node *data; /* MAP or NULL */
    struct assent_bytes detail;    /* a sentence; empty: use assent_error_sentence() */
};
/* False: malformed. */
bool result_decode(struct codec_arena *a, struct assent_bytes bytes, struct result *out);
/* The same of a value that is parsed already (inside a frame). */
bool result_of(const struct codec_node *n, struct result *out);
/* Write a refusal or an error: [code, nil, detail]; `detail` NULL or "": nil. */
void result_refusal(struct codec_writer *w, int code, const char *detail);

#endif /* STATEMACHINE_COMMAND_H */
