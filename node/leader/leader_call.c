/* One thing only the leader does: a command of the log, timestamps, a change of the cluster. */
#include "node/leader/leader_call.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/command.h"
#include "node/databases/prune.h"
#include "node/executor/simulate.h"
#include "node/leader/development/development.h"
#include "node/leader/leader_call_private.h"
#include "node/leader/outbox/call.h"
#include "node/replica/context.h"
#include "node/security/access/principal.h"
#include "statemachine/move.h"

/* ---- the table of calls ---- */

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* columns left out are empty */

/* clang-format off */
#define NAME(name, max) {name, FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, max}
#define RESOURCE        NAME("resource", RESOURCE_NAME_BYTES_MAX)
#define NODE            {"node", FIELD_UINT}
#define BY              {"by", FIELD_TEXT, 0, ASSENT_NAME_BYTES_MAX}
#define WHO_AND_WHY     BY, {"reason", FIELD_TEXT, 0, 1024}

static const struct field no_fields[] = {{0}};
static const struct field tso_fields[] = {{"count", FIELD_UINT, 0, ASSENT_COUNT_MAX}, {0}};
static const struct field add_fields[] = {
    {"id", FIELD_UINT, FIELD_REQUIRED}, NAME("address", 127), WHO_AND_WHY, {0}};
static const struct field member_fields[] = {{"id", FIELD_UINT, FIELD_REQUIRED}, WHO_AND_WHY, {0}};
static const struct field transfer_fields[] = {{"id", FIELD_UINT}, WHO_AND_WHY, {0}};
static const struct field snapshot_fields[] = {WHO_AND_WHY, {"atLeast", FIELD_UINT}, {0}};
static const struct field download_fields[] = {{"subject", FIELD_TEXT, FIELD_REQUIRED, 127}, BY, {0}};
static const struct field evidence_fields[] = {NAME("xid", ASSENT_XID_BYTES_MAX), {0}};
static const struct field waits_fields[] = {
    {"xids", FIELD_LIST, FIELD_REQUIRED | FIELD_NAME, ASSENT_PAGE_ROWS_MAX}, {0}};
static const struct field resource_fields[] = {RESOURCE, {0}};
static const struct field test_fields[] = {RESOURCE, NODE, {0}};
static const struct field schema_fields[] = {
    RESOURCE, {"schema", FIELD_TEXT, 0, RESOURCE_TABLE_BYTES_MAX}, {0}};
static const struct field table_fields[] = {
    RESOURCE, NAME("table", RESOURCE_TABLE_BYTES_MAX), WHO_AND_WHY, {0}};
static const struct field release_fields[] = {
    RESOURCE, NAME("preparedId", PREPARED_BYTES_MAX), BY, {"reason", FIELD_TEXT, FIELD_REQUIRED, 1024}, {0}};
static const struct field prune_fields[] = {
    RESOURCE,
    [RESOURCE_PRUNE_OLDER_THAN_MS] = {"olderThanMs", FIELD_UINT},
    [RESOURCE_PRUNE_EXCLUSIVE] = {"exclusive", FIELD_BOOL},
    [RESOURCE_PRUNE_AFTER] = {"after", FIELD_TEXT, 0, PRUNE_CURSOR_BYTES_MAX},
    [RESOURCE_PRUNE_BY] = WHO_AND_WHY,
    {0}};
static const struct field probe_fields[] = {NAME("url", ASSENT_URL_BYTES_MAX), {0}};
static const struct field outbox_admin_fields[] = {RESOURCE, WHO_AND_WHY, {0}};
static const struct field outbox_rows_fields[] = {
    RESOURCE,
    [OUTBOX_ARG_AFTER] = {"after", FIELD_TEXT, 0, 18},
    [OUTBOX_ARG_LIMIT] = {"limit", FIELD_UINT, 0, ASSENT_PAGE_ROWS_MAX},
    {0}};
static const struct field outbox_correct_fields[] = {
    RESOURCE,
    [OUTBOX_ARG_XID] = {"xid", FIELD_TEXT, 0, 4 * ASSENT_XID_BYTES_MAX},
    [OUTBOX_ARG_FIRST_COLUMN] = {"url", FIELD_TEXT, 0, ASSENT_URL_BYTES_MAX},
    {"orderingKey", FIELD_TEXT, 0, ASSENT_NAME_BYTES_MAX},
    {"payload", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"headers", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"options", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"stepOptions", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"parent", FIELD_TEXT, 0, ASSENT_XID_BYTES_MAX},
    [OUTBOX_ARG_FIRST_COLUMN + OUTBOX_CORRECTED_COLUMNS] = WHO_AND_WHY,
    {0}};
static const struct field outbox_skip_fields[] = {
    RESOURCE, [OUTBOX_ARG_XID] = NAME("xid", 4 * ASSENT_XID_BYTES_MAX), BY,
    {"reason", FIELD_TEXT, FIELD_REQUIRED, 1024}, {0}};
static const struct field faults_fields[] = {[FAULTS_NODE] = NODE, {0}};
static const struct field rules_fields[] = {
    [FAULTS_NODE] = NODE,
    [FAULTS_RULES] = {"rules", FIELD_LIST, FIELD_REQUIRED | FIELD_NAME, SIMULATE_RULES_MAX},
    {0}};
static const struct field idle_fields[] = {
    {"timeoutMs", FIELD_UINT, 0, DEVELOPMENT_TIMEOUT_MS_MAX}, {"allowFailures", FIELD_BOOL}, {0}};
static const struct field skip_fields[] = {
    {"ms", FIELD_UINT, FIELD_REQUIRED, DEVELOPMENT_SKIP_MS_MAX},
    {"timeoutMs", FIELD_UINT, 0, DEVELOPMENT_TIMEOUT_MS_MAX},
    {"allowFailures", FIELD_BOOL},
    {0}};

#define FOR(role)     {ROLE_##role, REACH_NAMESPACE}
#define FOR_ALL(role) {ROLE_##role, REACH_CLUSTER}
#define FOR_ANY(role) {ROLE_##role, REACH_ANY}
#define INTERNAL      {ROLE_UNSET, REACH_CLUSTER}
#define REPEATABLE    LEADER_CALL_REPEATABLE
#define ANY_NODE      LEADER_CALL_ANY_NODE
#define SCOPED        LEADER_CALL_SCOPED

static const struct leader_call_type types[] = {
    [SPECIAL_TSO] = {call_start_tso, FOR_ANY(CLIENT), tso_fields, REPEATABLE | LEADER_CALL_TERM_BOUND},
    [SPECIAL_MEMBER_ADD] = {call_start_member, FOR_ALL(ADMIN), add_fields, 0, "member_add", RAFTLOG_ADD},
    [SPECIAL_MEMBER_PROMOTE] =
        {call_start_member, FOR_ALL(ADMIN), member_fields, 0, "member_promote", RAFTLOG_PROMOTE},
    [SPECIAL_MEMBER_DEMOTE] =
        {call_start_member, FOR_ALL(ADMIN), member_fields, 0, "member_demote", RAFTLOG_DEMOTE},
    [SPECIAL_MEMBER_REMOVE] =
        {call_start_member, FOR_ALL(ADMIN), member_fields, 0, "member_remove", RAFTLOG_REMOVE},
    [SPECIAL_TRANSFER] =
        {call_start_member, FOR_ALL(OPERATOR), transfer_fields, 0, "transfer", RAFTLOG_TRANSFER},
    [SPECIAL_SNAPSHOT] = {call_start_snapshot, FOR_ALL(OPERATOR), snapshot_fields, 0, "snapshot"},
    [SPECIAL_RESOURCE_TEST] = {call_start_test, FOR_ALL(OPERATOR), test_fields, REPEATABLE | ANY_NODE},
    [SPECIAL_RESOURCE_PREPARED] = {call_start_prepared, FOR_ALL(OPERATOR), resource_fields, REPEATABLE},
    [SPECIAL_AT_ENROL] = {call_start_at_change, FOR_ALL(ADMIN), table_fields, 0, "at_enrol"},
    [SPECIAL_AT_DROP] = {call_start_at_change, FOR_ALL(ADMIN), table_fields, 0, "at_drop"},
    [SPECIAL_AT_VERIFY] = {call_start_verify, FOR_ALL(OPERATOR), resource_fields, REPEATABLE},
    [SPECIAL_PARTICIPANTS] = {call_start_status, FOR_ALL(VIEWER), NULL, REPEATABLE},
    [SPECIAL_OWN_PARTICIPANTS] = {call_start_own_participants, FOR(VIEWER), no_fields, REPEATABLE | SCOPED},
    [SPECIAL_CAPACITY] = {call_start_status, FOR_ALL(VIEWER), NULL, REPEATABLE},
    [SPECIAL_MANAGER] = {call_start_manager, INTERNAL, NULL, ANY_NODE},
    [SPECIAL_MANAGER_ANSWER] = {call_take_manager_answer, INTERNAL, NULL, ANY_NODE},
    [SPECIAL_EVIDENCE] =
        {call_start_evidence, FOR_ALL(OPERATOR), evidence_fields, REPEATABLE | LEADER_CALL_SCOPED},
    [SPECIAL_WAITS] = {call_start_waits, FOR(VIEWER), waits_fields, REPEATABLE | LEADER_CALL_SCOPED},
    [SPECIAL_BACKUP_AUDIT] =
        {call_start_backup_audit, FOR_ALL(OPERATOR), download_fields, REPEATABLE, "backup_download"},
    [SPECIAL_OWN_SNAPSHOT] = {call_start_own_snapshot, FOR_ALL(OPERATOR), NULL, REPEATABLE | ANY_NODE},
    [SPECIAL_FAULTS] = {call_list_faults, FOR_ALL(OPERATOR), faults_fields, REPEATABLE | ANY_NODE},
    [SPECIAL_FAULTS_PUT] = {call_replace_faults, FOR_ALL(ADMIN), rules_fields, ANY_NODE},
    [SPECIAL_PREFLIGHT] = {call_start_preflight, FOR_ALL(ADMIN), faults_fields, REPEATABLE | ANY_NODE},
    [SPECIAL_AT_TABLES] = {call_start_tables, FOR_ALL(OPERATOR), schema_fields, REPEATABLE},
    [SPECIAL_AT_RELEASE] = {call_start_at_change, FOR_ALL(OPERATOR), release_fields, 0, "at_release"},
    [SPECIAL_RESOURCE_PRUNE] = {call_start_prune, FOR_ALL(ADMIN), prune_fields, 0, "resource_prune"},
    [SPECIAL_PRUNE_AGE] = {call_start_prune_age, FOR_ANY(CLIENT), NULL, REPEATABLE},
    [SPECIAL_PROBE] = {call_start_probe, FOR(CLIENT), probe_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_CREATE] = {call_start_outbox_table, FOR(CLIENT), resource_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_CLAIM] =
        {call_start_outbox_table, FOR_ALL(ADMIN), outbox_admin_fields, SCOPED, "outbox_claim"},
    [SPECIAL_OUTBOX_REMOVE] =
        {call_start_outbox_table, FOR_ALL(ADMIN), outbox_admin_fields, SCOPED, "outbox_remove"},
    [SPECIAL_OUTBOX_NOTIFY] = {call_start_outbox_table, FOR(CLIENT), resource_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_LIST] = {call_start_outbox_table, FOR_ALL(VIEWER), NULL, REPEATABLE},
    [SPECIAL_OUTBOX_OWN_LIST] = {call_start_outbox_table, FOR(VIEWER), no_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_ROWS] = {call_start_outbox_table, FOR(VIEWER), outbox_rows_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_CORRECT] =
        {call_start_outbox_table, FOR(OPERATOR), outbox_correct_fields, SCOPED, "outbox_correct"},
    [SPECIAL_OUTBOX_SKIP] =
        {call_start_outbox_table, FOR(OPERATOR), outbox_skip_fields, SCOPED, "outbox_skip"},
    [SPECIAL_DEV_IDLE] = {development_start_job, FOR_ALL(CLIENT), idle_fields, ANY_NODE},
    [SPECIAL_DEV_SKIP] = {development_start_job, FOR_ALL(CLIENT), skip_fields, ANY_NODE},
    [SPECIAL_DEV_MESSAGES] = {development_start_job, FOR_ALL(CLIENT), NULL, REPEATABLE | ANY_NODE},
    [SPECIAL_DEV_RESET] = {development_start_job, FOR_ALL(CLIENT), NULL, ANY_NODE},
};
/* clang-format on */
static_assert(sizeof types / sizeof types[0] <= SPECIAL_LIMIT, "local routes have the higher numbers");

const struct leader_call_type *leader_call_get_type(uint32_t special)
{
    return &types[special < sizeof types / sizeof types[0] ? special : 0];
}

uint64_t leader_call_find_member(uint32_t special, const struct codec_node *args)
{
    const struct leader_call_type *type = leader_call_get_type(special);
    const uint32_t at = (type->flags & LEADER_CALL_ANY_NODE) != 0 ? call_find_field(type, "node") : NO_FIELD;
    return at != NO_FIELD ? codec_as_uint(codec_at(args, at)) : 0;
}

struct need leader_call_needs(uint32_t special)
{
    return leader_call_get_type(special)->needs;
}

/* Of a call with LEADER_CALL_SCOPED. */
static struct assent_bytes get_namespace(const struct leader_call_type *type, const struct codec_node *args)
{
    uint32_t at = 0;
    while (type->fields[at].name != NULL)
        at++;
    return codec_as_bytes(codec_at(args, at));
}

int leader_call_authorize(const struct principal *p, uint32_t special, struct assent_bytes bytes, char *why,
                          size_t why_size)
{
    const struct leader_call_type *type = leader_call_get_type(special);
    struct codec_arena arena;
    if ((type->flags & LEADER_CALL_SCOPED) == 0)
        return principal_may(p, type->needs, (struct assent_bytes){NULL, 0}, why, why_size);
    codec_arena_init(&arena);
    const struct codec_node *args = codec_parse(&arena, bytes);
    const int status = principal_may(p, type->needs, get_namespace(type, args), why, why_size);
    codec_arena_close(&arena);
    return status;
}

bool leader_call_shows_data(const struct principal *p, uint32_t special, struct assent_bytes bytes)
{
    const struct leader_call_type *type = leader_call_get_type(special);
    struct codec_arena arena;
    if (p->anonymous || type->needs.role != ROLE_VIEWER)
        return true;
    codec_arena_init(&arena);
    const struct assent_bytes ns = (type->flags & LEADER_CALL_SCOPED) != 0
                                       ? get_namespace(type, codec_parse(&arena, bytes))
                                       : (struct assent_bytes){NULL, 0};
    const bool shows = principal_sees_data(p, type->needs, ns);
    codec_arena_close(&arena);
    return shows;
}

/* A namespace can always give up its outbox table. */
static int check_resource(struct leader_call *call, const struct codec_node *args)
{
    const struct leader_call_type *type = leader_call_get_type(call->special);
    const uint32_t at = call_find_field(type, "resource");
    if (at == NO_FIELD || call->special == SPECIAL_OUTBOX_REMOVE)
        return ASSENT_OK;
    if (!node_sm_enter(call->node))
        return ASSENT_BUSY;
    const bool allowed =
        sm_may_use_resource(call->node->sm, codec_as_bytes(codec_at(args, at)), get_namespace(type, args));
    node_sm_leave(call->node);
    call->why = allowed ? NULL : SM_FOREIGN_RESOURCE;
    return allowed ? ASSENT_OK : ASSENT_FORBIDDEN;
}

static int start_special(struct leader_call *call, const struct codec_node *args)
{
    const struct leader_call_type *type = leader_call_get_type(call->special);
    if (call->node->role != RAFTLOG_LEADER && (type->flags & LEADER_CALL_ANY_NODE) == 0)
        return ASSENT_NOT_LEADER;
    if (type->start == NULL)
        return ASSENT_UNSUPPORTED; /* asked by a node of a later version */
    int status = ASSENT_OK;
    if ((type->flags & LEADER_CALL_SCOPED) != 0 && call->node->ready &&
        !((call->special == SPECIAL_EVIDENCE || call->special == SPECIAL_WAITS) &&
          sm_has_left_doubts(call->node->sm, get_namespace(type, args))))
        status = sm_check_namespace(call->node->sm, get_namespace(type, args), &call->why);
    if (status == ASSENT_OK && (type->flags & LEADER_CALL_SCOPED) != 0 && type->needs.role == ROLE_CLIENT &&
        call->node->ready && sm_is_namespace_held(call->node->sm, get_namespace(type, args))) {
        status = ASSENT_NAMESPACE_CLOSED;
        call->why = SM_HELD_MESSAGE;
    }
    if (status == ASSENT_OK && (type->flags & LEADER_CALL_SCOPED) != 0)
        status = check_resource(call, args);
    if (status == ASSENT_OK)
        status = type->start(call, args);
    if (status == ASSENT_NOT_FOUND && call->why == NULL && call_find_field(type, "resource") != NO_FIELD)
        call->why = NO_RESOURCE;
    return status;
}

static void on_proposed(struct proposal *p, int status, struct assent_bytes result)
{
    struct leader_call *call = p->data;
    call->index = p->index;
    call->term = p->term;
    call->cb(call, status, result, p->why);
}

int leader_call_start(struct leader_call *call, struct node *node, uint32_t special,
                      struct assent_bytes bytes, leader_call_cb cb)
{
    call->node = node;
    call->cb = cb;
    call->index = call->term = 0;
    call->why = NULL;
    call->special = special;
    call->member = call->at_least = 0;
    memset(call->address, 0, sizeof call->address);
    call->record = call->answer = (struct call_bytes){NULL, 0};
    memset(&call->wait, 0, sizeof call->wait);
    if (special == 0) {
        call->wait.proposal.data = call;
        const int status = proposal_start(&call->wait.proposal, node, 0, bytes, on_proposed);
        call->why = call->wait.proposal.why;
        return status;
    }
    struct codec_arena arena;
    codec_arena_init(&arena);
    const struct codec_node *args = codec_parse(&arena, bytes);
    int status = codec_kind(args) == CODEC_LIST ? start_special(call, args) : ASSENT_MALFORMED;
    codec_arena_close(&arena);
    if (status != ASSENT_OK) {
        free(call->record.base);
        call->record = (struct call_bytes){NULL, 0};
    }
    return status;
}
