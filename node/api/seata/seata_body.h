/* Messages of Seata's protocol: what stands in the body of a frame, by its codec `seata`.
 *
 * A body is the type of the message as an i16 and the fields of that type, in the order of one table in
 * seata_body.c.  Requests and answers of both sides have the same struct; fields that a type does not
 * have are 0 or empty. */
#ifndef NODE_SEATA_BODY_H
#define NODE_SEATA_BODY_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"
#include "node/base/json.h"

/* An answer has the number of its request and one more. */
enum seata_type {
    SEATA_BEGIN = 1,
    SEATA_BRANCH_COMMIT = 3,
    SEATA_BRANCH_ROLLBACK = 5,
    SEATA_COMMIT = 7,
    SEATA_ROLLBACK = 9,
    SEATA_BRANCH_REGISTER = 11,
    SEATA_BRANCH_REPORT = 13,
    SEATA_STATUS = 15,
    SEATA_REPORT = 17,
    SEATA_LOCK_QUERY = 21,
    SEATA_MERGED = 59,
    SEATA_REGISTER_TM = 101,
    SEATA_REGISTER_RM = 103,
    SEATA_UNREGISTER_RM = 105,
    SEATA_UNDO_LOG_DELETE = 111,
    SEATA_BATCH_RESULT = 121
};

enum seata_branch_type { SEATA_AT, SEATA_TCC, SEATA_SAGA, SEATA_XA, SEATA_SAGA_ANNOTATION };

enum seata_global_status {
    SEATA_GLOBAL_UNKNOWN,
    SEATA_GLOBAL_BEGIN,
    SEATA_GLOBAL_COMMITTING,
    SEATA_GLOBAL_COMMIT_RETRYING,
    SEATA_GLOBAL_ROLLBACKING,
    SEATA_GLOBAL_ROLLBACK_RETRYING,
    SEATA_GLOBAL_TIMEOUT_ROLLBACKING,
    SEATA_GLOBAL_TIMEOUT_ROLLBACK_RETRYING,
    SEATA_GLOBAL_ASYNC_COMMITTING,
    SEATA_GLOBAL_COMMITTED,
    SEATA_GLOBAL_COMMIT_FAILED,
    SEATA_GLOBAL_ROLLBACKED,
    SEATA_GLOBAL_ROLLBACK_FAILED,
    SEATA_GLOBAL_TIMEOUT_ROLLBACKED,
    SEATA_GLOBAL_TIMEOUT_ROLLBACK_FAILED,
    SEATA_GLOBAL_FINISHED,
    SEATA_GLOBAL_COMMIT_RETRY_TIMEOUT,  /* written as COMMIT_FAILED for clients before 1.5 */
    SEATA_GLOBAL_ROLLBACK_RETRY_TIMEOUT /* as ROLLBACK_FAILED */
};

enum seata_branch_status {
    SEATA_BRANCH_UNKNOWN,
    SEATA_BRANCH_REGISTERED,
    SEATA_BRANCH_ONE_DONE,
    SEATA_BRANCH_ONE_FAILED,
    SEATA_BRANCH_ONE_TIMEOUT,
    SEATA_BRANCH_COMMITTED,
    SEATA_BRANCH_COMMIT_RETRY,
    SEATA_BRANCH_COMMIT_FAILED,
    SEATA_BRANCH_ROLLBACKED,
    SEATA_BRANCH_ROLLBACK_RETRY,
    SEATA_BRANCH_ROLLBACK_FAILED,
    SEATA_BRANCH_COMMIT_NO_XID, /* XAER_NOTA */
    SEATA_BRANCH_ROLLBACK_NO_XID,
    SEATA_BRANCH_ONE_READ_ONLY,
    SEATA_BRANCH_STOP_RETRY,
    SEATA_BRANCH_ONE_PREPARE_FAILED
};

/* Why a request failed.  These numbers are the same for all clients, but for the last one, which has a
 * number of its own in each line of versions and none before 1.5: then LOCK_CONFLICT is written. */
enum seata_failure {
    SEATA_FAILURE_UNKNOWN,
    SEATA_FAILURE_BEGIN,
    SEATA_FAILURE_LOCK_CONFLICT,
    SEATA_FAILURE_BRANCH_REGISTER = 6,
    SEATA_FAILURE_BRANCH_REPORT = 7,
    SEATA_FAILURE_LOCK_QUERY = 8,
    SEATA_FAILURE_NO_BRANCH = 9,
    SEATA_FAILURE_NO_TRANSACTION = 10,
    SEATA_FAILURE_NOT_ACTIVE = 11,
    SEATA_FAILURE_STATUS = 12,
    SEATA_FAILURE_LOCK_CONFLICT_FAST = 256
};

enum { SEATA_FAILED, SEATA_SUCCESS };

struct seata_message {
    uint32_t type;      /* enum seata_type, or one more */
    int64_t result;     /* of answers: SEATA_SUCCESS or SEATA_FAILED */
    int64_t failure;    /* enum seata_failure */
    int64_t identified; /* of registrations: accepted */
    int64_t timeout_ms; /* BEGIN */
    int64_t status;     /* enum seata_global_status; 255: none */
    int64_t branch_id;
    int64_t branch_type; /* enum seata_branch_type; do not trust that of BRANCH_REPORT */
    int64_t branch_status;
    int64_t lockable;
    int64_t save_days;
    struct assent_bytes message; /* of a failure */
    struct assent_bytes version, application, group;
    struct assent_bytes resources; /* separated by commas */
    struct assent_bytes xid, name, extra, resource, lock_key, application_data;
};

/* The name of a type, for people; NULL: there is no such type. */
const char *seata_type_name(uint32_t type);
/* "1.8.0" as 10800; 10000 for what is no version. */
uint32_t seata_version(struct assent_bytes text);

/* The type of the message in a body; 0: it has none. */
uint32_t seata_body_type(struct assent_bytes body);
/* Read one that is not merged.  `out` borrows from `body`.  False: not a message that is known, or cut. */
bool seata_body_read(struct assent_bytes body, struct seata_message *out);
/* Write it for a client of `version`.  Texts that are too long for their field are cut. */
void seata_body_write(struct text *out, const struct seata_message *m, uint32_t version);

/* ---- several messages in one body: MERGED, its answer, and BATCH_RESULT ---- */

struct seata_merge {
    struct assent_bytes rest; /* after the last member: an i32 for each, its id; or nothing */
    uint32_t count;           /* members; then take as many */
};
/* False: not such a body. */
bool seata_merge_read(struct assent_bytes body, struct seata_merge *out);
bool seata_merge_take(struct seata_merge *merge, struct seata_message *out);

/* Then write `count` members, their ids where the type has them, and the end. */
size_t seata_merge_begin(struct text *out, uint32_t type, uint32_t count);
void seata_merge_end(struct text *out, size_t mark);

#endif /* NODE_SEATA_BODY_H */
