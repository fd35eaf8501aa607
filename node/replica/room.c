/* Levels of a filling state, and the table of what each command means for it. */
#include "node/replica/room.h"

#include "node/replica/context.h"

#define LOOK_MS 1000
/* Percent of the limit from which each level holds; a level ends 5 points below. */
#define SCARCE_PERCENT 80
#define NONE_PERCENT   100
#define OVER_PERCENT   200
#define BACK_PERCENT   5

/* What a command does to the size of the state.  Commands that are not named begin something. */
enum effect {
    EFFECT_BEGINS,
    EFFECT_DECIDES, /* carries something on towards its end, and may add rows on the way */
    EFFECT_FREES,   /* removes, or changes next to nothing */
};
static const uint8_t effects[COMMAND_NR] = {
    [COMMAND_TICK] = EFFECT_FREES,
    [COMMAND_SESSION_OPEN] = EFFECT_DECIDES, /* the C library decides within one */
    [COMMAND_SESSION_CLOSE] = EFFECT_FREES,
    [COMMAND_NODE_HEARTBEAT] = EFFECT_FREES,
    [COMMAND_NODE_REMOVE] = EFFECT_FREES,
    [COMMAND_TSO_WINDOW] = EFFECT_FREES,
    [COMMAND_VECTOR_RETIRE] = EFFECT_FREES,
    [COMMAND_VECTOR_OBSERVE] = EFFECT_FREES,
    [COMMAND_TXN_COMMIT] = EFFECT_DECIDES,
    [COMMAND_TXN_RESOLVE] = EFFECT_DECIDES,
    [COMMAND_TXN_ROLLBACK] = EFFECT_DECIDES,
    [COMMAND_BRANCH_REPORT] = EFFECT_FREES,
    [COMMAND_BRANCH_REPORTS] = EFFECT_FREES,
    [COMMAND_BRANCH_ACKNOWLEDGE] = EFFECT_DECIDES,
    [COMMAND_TXN_RESUME] = EFFECT_DECIDES,
    [COMMAND_MESSAGE_SUBMIT] = EFFECT_DECIDES,
    [COMMAND_UNFREEZE] = EFFECT_FREES,
    [COMMAND_WORKFLOW_STEP] = EFFECT_DECIDES,
    [COMMAND_WORKFLOW_END] = EFFECT_DECIDES,
    [COMMAND_TXN_ACT] = EFFECT_FREES,
    [COMMAND_TXN_ACT_MANY] = EFFECT_FREES,
    [COMMAND_TXN_CORRECT] = EFFECT_DECIDES,
    [COMMAND_TOPIC_UNSUBSCRIBE] = EFFECT_FREES,
    [COMMAND_TOPIC_REMOVE] = EFFECT_FREES,
    [COMMAND_BUSINESS_REMOVE] = EFFECT_FREES,
    [COMMAND_RESOURCE_REMOVE] = EFFECT_FREES,
    [COMMAND_IDENTITY_REMOVE] = EFFECT_FREES,  /* a stolen token has to go at once */
    [COMMAND_IDENTITY_PUT] = EFFECT_DECIDES,   /* also what lowers a role, and lets in who makes room */
    [COMMAND_SETTINGS_PUT] = EFFECT_FREES,     /* a shorter retention makes room */
    [COMMAND_CALL_LIMIT_PUT] = EFFECT_DECIDES, /* calls have to go on for room to be made */
    [COMMAND_CALL_LIMIT_REMOVE] = EFFECT_FREES,
    [COMMAND_INVENTORY_REMOVE] = EFFECT_FREES, /* as a clock or a sequence that goes */
    [COMMAND_ARCHIVE_PUT] = EFFECT_FREES,      /* what is archived shrinks */
    [COMMAND_ARCHIVE_REMOVE] = EFFECT_FREES,
    [COMMAND_ARCHIVE_ADVANCE] = EFFECT_FREES,
    [COMMAND_AUDIT] = EFFECT_FREES,
    [COMMAND_FEATURE_LEVEL] = EFFECT_FREES,
    [COMMAND_TXN_FINISHED] = EFFECT_FREES,
    [COMMAND_BRANCH_CHANGE] = EFFECT_DECIDES,
};

static enum room_level level_of(const struct room *room)
{
    static const uint32_t from[] = {
        [ROOM_SCARCE] = SCARCE_PERCENT, [ROOM_NONE] = NONE_PERCENT, [ROOM_OVER] = OVER_PERCENT};
    const uint64_t percent = room->used / (room->limit / 100 + 1);
    enum room_level level = ROOM_FREE;
    for (int i = ROOM_SCARCE; i <= ROOM_OVER; i++)
        if (percent + (room->level >= (enum room_level)i ? BACK_PERCENT : 0) >= from[i])
            level = (enum room_level)i;
    return level;
}

static void tell(struct node *node, enum room_level before)
{
    static const char *const events[] = {"state_has_room", "state_fills_up", "state_full", "state_overfull"};
    static const char *const advice[] = {
        "", "raise state-map-gb or shorten the retention of transactions",
        "new transactions are refused: raise state-map-gb or shorten the retention of transactions",
        "only deletions are accepted: raise state-map-gb or shorten the retention of transactions"};
    const struct room *room = &node->room;
    const enum log_level level = room->level < before         ? LOG_INFO
                                 : room->level == ROOM_SCARCE ? LOG_WARNING
                                                              : LOG_ERROR;
    log_write(&node->logger, level, events[room->level], "used_bytes=%llu limit_bytes=%llu advice=\"%s\"",
              (unsigned long long)room->used, (unsigned long long)room->limit, advice[room->level]);
}

void room_look(struct node *node)
{
    struct room *room = &node->room;
    const uint64_t now_ms = uv_now(node->loop);
    if (now_ms < room->next_ms)
        return;
    room->next_ms = now_ms + LOOK_MS;
    const struct sm_space space = sm_space(node->sm);
    const enum room_level before = room->level;
    room->used = space.used;
    room->limit = space.limit;
    room->level = level_of(room);
    if (room->level != before)
        tell(node, before);
}

int room_check(struct node *node, uint32_t type)
{
    struct room *room = &node->room;
    const enum effect effect = type < COMMAND_NR ? (enum effect)effects[type] : EFFECT_BEGINS;
    const bool refused = (room->level == ROOM_NONE && effect == EFFECT_BEGINS) ||
                         (room->level == ROOM_OVER && effect != EFFECT_FREES);
    room->refused += refused;
    return refused ? ASSENT_NO_SPACE : ASSENT_OK;
}

int room_check_bytes(struct node *node, struct assent_bytes bytes)
{
    struct codec_arena arena;
    struct command command;
    char why[128];
    if (node->room.level < ROOM_NONE)
        return ASSENT_OK;
    codec_arena_init(&arena);
    int status = command_decode(&arena, bytes, false, false, &command, why, sizeof why);
    codec_arena_close(&arena);
    return status != ASSENT_OK ? status : room_check(node, command.type);
}
