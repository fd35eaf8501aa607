/* The field tables of the rows in admin.h. */
#include "common/codec/commands/admin.h"
#include "common/codec/commands/test_wipe.h"

#include "common/codec/commands/fields.h"
#include "common/codec/values.h"

/* A wall clock beyond this (the year 2255) would make tokens that JSON readers do not keep. */
#define TIME_US_MAX (UINT64_C(1) << 53)
static const struct field session_open_fields[] = {
    [SESSION_OPEN_TTL_MS] = UINT("ttlMs", 0, TIME_MS_MAX),
    [SESSION_OPEN_BY] = NAME("by", 0),
    END,
};
static const struct field test_polling_fields[] = {
    [TEST_POLLING_ON] = BOOL("on", 0),
    END,
};
static const struct field settings_put_fields[] = {
    [SETTINGS_PUT_BY] = NAME("by", REQ),
    [SETTINGS_PUT_REASON] = TEXT("reason", REQ, TEXT_BYTES_MAX),
    [SETTINGS_PUT_RETENTION_MS] = UINT("retentionMs", 0, TIME_MS_MAX),
    [SETTINGS_PUT_AUDIT_RETENTION_MS] = UINT("auditRetentionMs", 0, 10 * TIME_MS_MAX),
    [SETTINGS_PUT_PRESUME_ABORT] = BOOL("presumeAbort", 0),
    END,
};
static const struct field call_limit_put_fields[] = {
    [CALL_LIMIT_PREFIX] = TEXT("prefix", REQ, CALL_LIMIT_PREFIX_BYTES_MAX),
    [CALL_LIMIT_PUT_CONCURRENCY] = UINT("concurrency", 0, 1000000),
    [CALL_LIMIT_PUT_RATE] = UINT("ratePerSecond", 0, 1000000),
    WHO_AND_WHY(CALL_LIMIT_PUT_BY),
    END,
};
static const struct field call_limit_remove_fields[] = {
    [CALL_LIMIT_PREFIX] = TEXT("prefix", REQ, CALL_LIMIT_PREFIX_BYTES_MAX),
    WHO_AND_WHY(CALL_LIMIT_REMOVE_BY),
    END,
};
static const struct field call_pause_fields[] = {
    [PAUSE_TARGET] = TEXT("prefix", REQ, CALL_LIMIT_PREFIX_BYTES_MAX),
    WHO_AND_WHY(PAUSE_BY),
    END,
};
#define call_resume_fields call_pause_fields
static const struct field business_pause_fields[] = {
    [PAUSE_TARGET] = NAME("businessType", REQ),
    WHO_AND_WHY(PAUSE_BY),
    END,
};
#define business_resume_fields business_pause_fields
static const struct field query_pauses_fields[] = {END};
#define QUOTA_MAX ((UINT64_C(1) << 53) - 1) /* every JSON reader keeps it */
static const struct field quota_put_fields[] = {
    [QUOTA_PUT_OPEN_TRANSACTIONS] = UINT("openTransactions", 0, QUOTA_MAX),
    [QUOTA_PUT_STORED_BYTES] = UINT("storedBytes", 0, QUOTA_MAX),
    [QUOTA_PUT_REQUESTS_PER_SECOND] = UINT("requestsPerSecond", 0, QUOTA_MAX),
    WHO_AND_WHY(QUOTA_PUT_BY),
    END,
};
static const struct field quota_remove_fields[] = {WHO_AND_WHY(QUOTA_REMOVE_BY), END};
static const struct field query_quota_fields[] = {END};
static const struct field query_quotas_fields[] = {
    [QUERY_QUOTAS_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_QUOTAS_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    [QUERY_QUOTAS_LIMITED] = BOOL("limited", 0),
    END,
};
static const struct field archive_put_fields[] = {
    [ARCHIVE_PUT_RESOURCE] = DATABASE(REQ),
    [ARCHIVE_PUT_SCHEMA] = TEXT("schema", 0, ARCHIVE_SCHEMA_BYTES_MAX),
    [ARCHIVE_PUT_RETENTION_DAYS] = UINT("retentionDays", 0, 36600),
    [ARCHIVE_PUT_KEEP_MS] = UINT("keepMs", 0, 3600000),
    WHO_AND_WHY(ARCHIVE_PUT_BY),
    END,
};
static const struct field archive_remove_fields[] = {WHO_AND_WHY(ARCHIVE_REMOVE_BY), END};
static const struct field archive_advance_fields[] = {
    [ARCHIVE_ADVANCE_STREAM] = UINT("stream", 0, INT64_MAX),
    [ARCHIVE_ADVANCE_FIRST] = UINT("first", 0, INT64_MAX),
    [ARCHIVE_ADVANCE_END] = UINT("end", 0, INT64_MAX),
    [ARCHIVE_ADVANCE_POSITION] = UINT("position", 0, INT64_MAX),
    [ARCHIVE_ADVANCE_MISSING] = UINT("missing", 0, INT64_MAX),
    [ARCHIVE_ADVANCE_ERROR] = TEXT("error", 0, CALL_ERROR_BYTES_MAX),
    [ARCHIVE_ADVANCE_RETENTION_ERROR] = TEXT("retentionError", 0, CALL_ERROR_BYTES_MAX),
    [ARCHIVE_ADVANCE_HOLD] = BOOL("hold", 0),
    END,
};
static const struct field audit_fields[] = {
    [AUDIT_ACT] = TEXT("act", REQ, WORD_BYTES_MAX),
    [AUDIT_SUBJECT] = TEXT("subject", 0, AUDIT_SUBJECT_BYTES_MAX),
    WHO_AND_WHY(AUDIT_BY),
    END,
};
/* 128 bytes hold every name of a database or a user; a path may be longer. */
static const struct field resource_put_fields[] = {
    [RESOURCE_PUT_RESOURCE] = DATABASE(REQ),
    [RESOURCE_PUT_KIND] = WORD("kind", REQ, WORDS_DATABASE_KIND),
    [RESOURCE_PUT_ADDRESS] = TEXT("address", FIELD_NAME, NODE_ADDRESS_BYTES_MAX),
    [RESOURCE_PUT_DATABASE] = NAME("database", 0),
    [RESOURCE_PUT_USER] = NAME("user", 0), /* with the address: check_resource() */
    [RESOURCE_PUT_PASSWORD_FILE] = TEXT("passwordFile", FIELD_NAME, 1024),
    [RESOURCE_PUT_PASSWORD_VARIABLE] = NAME("passwordVariable", 0),
    [RESOURCE_PUT_TLS] = WORD("tls", 0, WORDS_DATABASE_TLS),
    [RESOURCE_PUT_POOL] = UINT("pool", 0, RESOURCE_POOL_MAX),
    WHO_AND_WHY(RESOURCE_PUT_BY),
    [RESOURCE_PUT_FORCE] = BOOL("force", 0),
    [RESOURCE_PUT_SASL] = WORD("sasl", 0, WORDS_SASL),
    [RESOURCE_PUT_VIRTUAL_HOST] = NAME("virtualHost", 0),
    [RESOURCE_PUT_FENCING] = WORD("fencing", 0, WORDS_FENCING),
    [RESOURCE_PUT_SHARED_WITH] = TEXT("sharedWith", 0, SHARED_WITH_BYTES_MAX),
    [RESOURCE_PUT_AUTHENTICATED] = BOOL("authenticated", FIELD_INTERNAL | FIELD_VOLATILE),
    END,
};
static const struct field resource_assign_fields[] = {
    [RESOURCE_ASSIGN_RESOURCE] = DATABASE(REQ),
    [RESOURCE_ASSIGN_SHARED_WITH] = TEXT("sharedWith", 0, SHARED_WITH_BYTES_MAX),
    WHO_AND_WHY(RESOURCE_ASSIGN_BY),
    END,
};
static const struct field resource_bind_fields[] = {
    [RESOURCE_BIND_RESOURCE] = DATABASE(REQ),
    [RESOURCE_BIND_REVISION] = UINT("revision", 0, 0),
    [RESOURCE_BIND_IDENTITY] = TEXT("identity", 0, BINDING_TEXT_BYTES_MAX),
    [RESOURCE_BIND_LOCATION] = TEXT("location", 0, BINDING_TEXT_BYTES_MAX),
    [RESOURCE_BIND_ROLE] = TEXT("role", 0, BINDING_TEXT_BYTES_MAX),
    [RESOURCE_BIND_DATABASE] = TEXT("database", 0, BINDING_TEXT_BYTES_MAX),
    [RESOURCE_BIND_SYNCHRONOUS] = BOOL("synchronous", 0),
    [RESOURCE_BIND_INSTANCE] = TEXT("instance", 0, BINDING_TEXT_BYTES_MAX),
    END,
};
static const struct field resource_checked_fields[] = {
    [RESOURCE_CHECKED_RESOURCE] = DATABASE(REQ), [RESOURCE_CHECKED_TOKEN] = UINT("token", 0, 0),
    [RESOURCE_CHECKED_XID] = XID("xid", 0),      [RESOURCE_CHECKED_BRANCH] = NAME("branch", 0),
    [RESOURCE_CHECKED_LOST] = BOOL("lost", 0),   END,
};
static const struct field resource_remove_fields[] = {
    [RESOURCE_REMOVE_RESOURCE] = DATABASE(REQ),
    WHO_AND_WHY(RESOURCE_REMOVE_BY),
    [RESOURCE_REMOVE_FORCE] = BOOL("force", 0),
    END,
};
/* The name of an identity. */
#define IDENTITY(f)                                                                                          \
    {.name = "identity", .kind = FIELD_TEXT, .flags = FIELD_NAME | (f), .max = IDENTITY_NAME_BYTES_MAX}
static const struct field identity_grant_fields[] = {
    [IDENTITY_GRANT_NAMESPACE] = TEXT("namespace", 0, NAMESPACE_BYTES_MAX),
    [IDENTITY_GRANT_ROLE] = WORD("role", REQ, WORDS_ROLE),
    END,
};
static const struct field identity_put_fields[] = {
    [IDENTITY_PUT_IDENTITY] = IDENTITY(REQ),
    [IDENTITY_PUT_ROLE] = WORD("role", 0, WORDS_ROLE),
    [IDENTITY_PUT_GRANTS] = OBJECTS("grants", 0, SM_GRANTS_MAX, identity_grant_fields),
    [IDENTITY_PUT_TOKEN_HASH] = TEXT("tokenHash", 0, 2 * SM_TOKEN_HASH_BYTES),
    [IDENTITY_PUT_SUBJECT] = TEXT("subject", 0, IDENTITY_SUBJECT_BYTES_MAX),
    WHO_AND_WHY(IDENTITY_PUT_BY),
    END,
};
static const struct field identity_remove_fields[] = {
    [IDENTITY_REMOVE_IDENTITY] = IDENTITY(REQ),
    [IDENTITY_REMOVE_TOKEN] = TEXT("token", FIELD_NAME, WORD_BYTES_MAX),
    WHO_AND_WHY(IDENTITY_REMOVE_BY),
    END,
};
static const struct field feature_level_fields[] = {
    [FEATURE_LEVEL_LEVEL] = UINT("level", REQ, LEVEL_NEWEST),
    [FEATURE_LEVEL_DRAW] = UINT("draw", 0, 0),
    [FEATURE_LEVEL_CLUSTER] = UINT("cluster", 0, 0),
    [FEATURE_LEVEL_INCARNATION] = UINT("incarnation", 0, 0),
    [FEATURE_LEVEL_WALL_US] = UINT("wallUs", 0, TIME_US_MAX),
    [FEATURE_LEVEL_MEMBERS] = TEXT("members", 0, MEMBERS_BYTES_MAX),
    END,
};
static const struct field query_audit_fields[] = {
    [QUERY_AUDIT_XID] = XID("xid", 0),
    [QUERY_AUDIT_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_AUDIT_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    [QUERY_AUDIT_ARCHIVE] = BOOL("archive", 0),
    [QUERY_AUDIT_ARCHIVE_ONLY] = BOOL("archiveOnly", 0),
    END,
};
static const struct field query_archive_fields[] = {[QUERY_ARCHIVE_KEYS] = BOOL("keys", 0), END};
static const struct field query_resource_kind_fields[] = {[QUERY_RESOURCE_KIND_RESOURCE] = DATABASE(REQ),
                                                          END};
static const struct field query_resources_fields[] = {
    [QUERY_RESOURCES_RESOURCE] = DATABASE(0),
    [QUERY_RESOURCES_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_RESOURCES_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_identities_fields[] = {
    [QUERY_IDENTITIES_IDENTITY] = IDENTITY(0),
    [QUERY_IDENTITIES_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_IDENTITIES_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field tick_fields[] = {END};
static const struct field session_close_fields[] = {END};
static const struct field test_wipe_fields[] = {[TEST_WIPE_DEVELOPMENT] = BOOL("development", 0), END};
static const struct field query_settings_fields[] = {END};
static const struct field query_call_limits_fields[] = {END};

ADMIN_COMMANDS(DEFINE_COMMAND_SCHEMA)
ADMIN_QUERIES(DEFINE_QUERY_SCHEMA)
