/* Commands and queries for sessions, settings, resources, identities, the archive and the audit log.
 * command.h explains the columns. */
#ifndef CODEC_COMMANDS_ADMIN_H
#define CODEC_COMMANDS_ADMIN_H

#include "common/codec/command.h"

/* clang-format off */
#define ADMIN_COMMANDS(X) \
    X(COMMAND_TICK, 1, tick, INTERNAL, 0, EFFECT_FREES) /* nothing but its time: expires what is due */ \
    /* the C library decides within one */ \
    X(COMMAND_SESSION_OPEN, 2, session_open, FOR_ANY(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_SESSION_CLOSE, 3, session_close, FOR_ANY(CLIENT), 0, EFFECT_FREES) \
    /* of the whole cluster; a shorter retention makes room */ \
    X(COMMAND_SETTINGS_PUT, 73, settings_put, FOR_ALL(OPERATOR), 0, EFFECT_FREES) \
    /* test builds propose these two, no other does: hooks.c */ \
    X(COMMAND_TEST_WIPE, 74, test_wipe, INTERNAL, 0, EFFECT_BEGINS) \
    X(COMMAND_TEST_POLLING, 75, test_polling, INTERNAL, 0, EFFECT_BEGINS) \
    /* what an operator did to the cluster and not to its state */ \
    X(COMMAND_AUDIT, 76, audit, INTERNAL, 0, EFFECT_FREES) \
    /* all members support a newer level: level.h */ \
    X(COMMAND_FEATURE_LEVEL, 77, feature_level, INTERNAL, 0, EFFECT_FREES) \
    /* a database whose branches the cluster finishes itself */ \
    X(COMMAND_RESOURCE_PUT, 79, resource_put, FOR_ALL(ADMIN), 0, EFFECT_BEGINS) \
    X(COMMAND_RESOURCE_REMOVE, 80, resource_remove, FOR_ALL(ADMIN), 0, EFFECT_FREES) \
    X(COMMAND_RESOURCE_ASSIGN, 92, resource_assign, FOR_ALL(ADMIN), 0, EFFECT_DECIDES) \
    /* the leader has identified the database behind a resource: statemachine/binding.h */ \
    X(COMMAND_RESOURCE_BIND, 99, resource_bind, INTERNAL, 0, EFFECT_FREES) \
    /* a finding of the check after a failover, or its end: statemachine/failover.h */ \
    X(COMMAND_RESOURCE_CHECKED, 93, resource_checked, INTERNAL, 0, EFFECT_FREES) \
    /* who may log in, and what they may do then; also what lowers a role, and lets in who makes room */ \
    X(COMMAND_IDENTITY_PUT, 82, identity_put, FOR_ALL(ADMIN), 0, EFFECT_DECIDES) \
    /* a stolen token has to go at once */ \
    X(COMMAND_IDENTITY_REMOVE, 83, identity_remove, FOR_ALL(ADMIN), 0, EFFECT_FREES) \
    /* concurrency and rate of the calls to a URL prefix; calls have to go on for room to be made */ \
    X(COMMAND_CALL_LIMIT_PUT, 87, call_limit_put, FOR_ALL(OPERATOR), 0, EFFECT_DECIDES) \
    X(COMMAND_CALL_LIMIT_REMOVE, 88, call_limit_remove, FOR_ALL(OPERATOR), 0, EFFECT_FREES) \
    /* statemachine/pause.h */ \
    X(COMMAND_CALL_PAUSE, 111, call_pause, FOR_ALL(OPERATOR), 0, EFFECT_FREES) \
    X(COMMAND_CALL_RESUME, 112, call_resume, FOR_ALL(OPERATOR), 0, EFFECT_FREES) \
    X(COMMAND_BUSINESS_PAUSE, 113, business_pause, FOR(OPERATOR), 0, EFFECT_FREES) \
    X(COMMAND_BUSINESS_RESUME, 114, business_resume, FOR(OPERATOR), 0, EFFECT_FREES) \
    /* statemachine/quota.h; of the request's namespace, whose own administrator must not lift it */ \
    X(COMMAND_QUOTA_PUT, 115, quota_put, FOR_ALL(ADMIN), 0, EFFECT_FREES) \
    X(COMMAND_QUOTA_REMOVE, 116, quota_remove, FOR_ALL(ADMIN), 0, EFFECT_FREES) \
    /* statemachine/archive.h; what is archived shrinks */ \
    X(COMMAND_ARCHIVE_PUT, 89, archive_put, FOR_ALL(ADMIN), 0, EFFECT_FREES) \
    X(COMMAND_ARCHIVE_REMOVE, 90, archive_remove, FOR_ALL(ADMIN), 0, EFFECT_FREES) \
    /* the leader has written a batch to the archive, or has failed to */ \
    X(COMMAND_ARCHIVE_ADVANCE, 91, archive_advance, INTERNAL, 0, EFFECT_FREES)

#define ADMIN_QUERIES(X) \
    X(QUERY_AUDIT, 65, audit, FOR(VIEWER)) /* what operators did */ \
    X(QUERY_SETTINGS, 69, settings, FOR_ANY(VIEWER)) \
    X(QUERY_RESOURCES, 70, resources, FOR_ALL(OPERATOR)) /* one registered database or a page of them */ \
    X(QUERY_IDENTITIES, 72, identities, FOR_ALL(ADMIN)) \
    X(QUERY_CALL_LIMITS, 74, call_limits, FOR_ALL(VIEWER)) \
    X(QUERY_PAUSES, 111, pauses, FOR(VIEWER)) \
    X(QUERY_QUOTA, 112, quota, FOR(VIEWER)) /* quotas and usage of the request's namespace */ \
    X(QUERY_QUOTAS, 113, quotas, FOR_ALL(VIEWER)) \
    /* what an application needs to know about a resource */ \
    X(QUERY_RESOURCE_KIND, 77, resource_kind, FOR(CLIENT)) \
    X(QUERY_ARCHIVE, 78, archive, FOR_ALL(VIEWER))
/* clang-format on */

enum { ADMIN_COMMANDS(ROW_NUMBER) };
enum { ADMIN_QUERIES(ROW_NUMBER) };

/* ---- field positions ---- */

enum { SESSION_OPEN_TTL_MS, SESSION_OPEN_BY /* whose it is */ };
enum {
    SETTINGS_PUT_BY,
    SETTINGS_PUT_REASON,
    SETTINGS_PUT_RETENTION_MS,
    SETTINGS_PUT_AUDIT_RETENTION_MS,
    SETTINGS_PUT_PRESUME_ABORT
};
#define CALL_LIMIT_PREFIX_BYTES_MAX 512
enum { CALL_LIMIT_PREFIX, CALL_LIMIT_PUT_CONCURRENCY, CALL_LIMIT_PUT_RATE, CALL_LIMIT_PUT_BY };
enum { CALL_LIMIT_REMOVE_BY = 1 };
enum { PAUSE_TARGET /* a prefix or a business type */, PAUSE_BY, PAUSE_REASON };
enum { QUOTA_PUT_OPEN_TRANSACTIONS, QUOTA_PUT_STORED_BYTES, QUOTA_PUT_REQUESTS_PER_SECOND, QUOTA_PUT_BY };
enum { QUOTA_REMOVE_BY };
enum { QUERY_QUOTAS_AFTER, QUERY_QUOTAS_LIMIT, QUERY_QUOTAS_LIMITED /* only those with a quota */ };
#define ARCHIVE_SCHEMA_BYTES_MAX 63
enum {
    ARCHIVE_PUT_RESOURCE,
    ARCHIVE_PUT_SCHEMA,
    ARCHIVE_PUT_RETENTION_DAYS,
    ARCHIVE_PUT_KEEP_MS,
    ARCHIVE_PUT_BY
};
enum { ARCHIVE_REMOVE_BY };
enum {
    ARCHIVE_ADVANCE_STREAM,
    ARCHIVE_ADVANCE_FIRST,
    ARCHIVE_ADVANCE_END,
    ARCHIVE_ADVANCE_POSITION,        /* the first record that the archive lacked before this batch */
    ARCHIVE_ADVANCE_MISSING,         /* records that the archive has lost, in all */
    ARCHIVE_ADVANCE_ERROR,           /* the batch failed; the other fields are ignored */
    ARCHIVE_ADVANCE_RETENTION_ERROR, /* if present, the report is only about retention; empty: it succeeded */
    ARCHIVE_ADVANCE_HOLD /* settle nothing, because a check after a failover may need the branches */
};
enum { TEST_POLLING_ON };
enum { AUDIT_ACT, AUDIT_SUBJECT, AUDIT_BY, AUDIT_REASON };
/* With it a cluster gets what its names are made of (names.h): all four, or the level alone. */
enum {
    FEATURE_LEVEL_LEVEL,
    FEATURE_LEVEL_DRAW,        /* a random number, not 0 */
    FEATURE_LEVEL_CLUSTER,     /* what the number was drawn for: the cluster's id without its top bit, */
    FEATURE_LEVEL_INCARNATION, /* and its incarnation */
    FEATURE_LEVEL_WALL_US,     /* the leader's wall clock, microseconds since 1970 */
    FEATURE_LEVEL_MEMBERS      /* statemachine/restore_state.h */
};
#define MEMBERS_BYTES_MAX (ASSENT_NODES_MAX * 152) /* an id, an address and two separators for each */
#define RESOURCE_POOL_MAX 256                      /* connections of one node to one database */
enum {
    RESOURCE_PUT_RESOURCE,
    RESOURCE_PUT_KIND,
    RESOURCE_PUT_ADDRESS,
    RESOURCE_PUT_DATABASE,
    RESOURCE_PUT_USER,
    RESOURCE_PUT_PASSWORD_FILE,
    RESOURCE_PUT_PASSWORD_VARIABLE,
    RESOURCE_PUT_TLS,
    RESOURCE_PUT_POOL,
    RESOURCE_PUT_BY,
    RESOURCE_PUT_REASON,
    RESOURCE_PUT_FORCE, /* although open branches may be in another database */
    RESOURCE_PUT_SASL,
    RESOURCE_PUT_VIRTUAL_HOST,
    RESOURCE_PUT_FENCING,
    RESOURCE_PUT_SHARED_WITH,
    RESOURCE_PUT_AUTHENTICATED /* the caller has logged in */
};
#define SHARED_WITH_BYTES_MAX 2048 /* namespaces with commas between them, or "*" */
enum { RESOURCE_ASSIGN_RESOURCE, RESOURCE_ASSIGN_SHARED_WITH, RESOURCE_ASSIGN_BY, RESOURCE_ASSIGN_REASON };
#define BINDING_TEXT_BYTES_MAX 255
enum {
    RESOURCE_BIND_RESOURCE,
    RESOURCE_BIND_REVISION, /* of the resource when the connection was opened */
    RESOURCE_BIND_IDENTITY,
    RESOURCE_BIND_LOCATION,
    RESOURCE_BIND_ROLE,
    RESOURCE_BIND_DATABASE,
    RESOURCE_BIND_SYNCHRONOUS,
    RESOURCE_BIND_INSTANCE
};
enum {
    RESOURCE_CHECKED_RESOURCE,
    RESOURCE_CHECKED_TOKEN, /* of the transaction's decision; without an xid, of the check that has ended */
    RESOURCE_CHECKED_XID,
    RESOURCE_CHECKED_BRANCH,
    RESOURCE_CHECKED_LOST /* otherwise it is only unverified */
};
enum {
    RESOURCE_REMOVE_RESOURCE,
    RESOURCE_REMOVE_BY,
    RESOURCE_REMOVE_REASON,
    RESOURCE_REMOVE_FORCE /* although something still names it */
};
enum { QUERY_RESOURCES_RESOURCE, QUERY_RESOURCES_AFTER, QUERY_RESOURCES_LIMIT };
/* An identity: letters, digits, dots, _, - and @. */
#define IDENTITY_NAME_BYTES_MAX    64
#define IDENTITY_SUBJECT_BYTES_MAX 384 /* a distinguished name; it is part of a key */
enum {
    IDENTITY_PUT_IDENTITY,
    IDENTITY_PUT_ROLE,       /* for all namespaces */
    IDENTITY_PUT_GRANTS,     /* for one each */
    IDENTITY_PUT_TOKEN_HASH, /* one more token */
    IDENTITY_PUT_SUBJECT,    /* of a certificate */
    IDENTITY_PUT_BY,
    IDENTITY_PUT_REASON
};
enum { IDENTITY_GRANT_NAMESPACE, IDENTITY_GRANT_ROLE };
enum { IDENTITY_REMOVE_IDENTITY, IDENTITY_REMOVE_TOKEN, IDENTITY_REMOVE_BY, IDENTITY_REMOVE_REASON };
enum { QUERY_IDENTITIES_IDENTITY, QUERY_IDENTITIES_AFTER, QUERY_IDENTITIES_LIMIT };
enum { QUERY_RESOURCE_KIND_RESOURCE };
enum { QUERY_AUDIT_XID, QUERY_AUDIT_AFTER, QUERY_AUDIT_LIMIT, QUERY_AUDIT_ARCHIVE, QUERY_AUDIT_ARCHIVE_ONLY };
enum { QUERY_ARCHIVE_KEYS }; /* count its sealed values */

#endif /* CODEC_COMMANDS_ADMIN_H */
