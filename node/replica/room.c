/* Levels of a filling state, and the commands that each level refuses. */
#include "node/replica/room.h"

#include "node/replica/context.h"

#define LOOK_MS 1000
/* Percent of the limit from which each level holds; a level ends 5 points below. */
#define SCARCE_PERCENT 80
#define NONE_PERCENT   100
#define OVER_PERCENT   200
#define BACK_PERCENT   5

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
    const struct schema *schema = command_schema(type);
    const enum command_effect effect = schema != NULL ? schema->effect : EFFECT_BEGINS;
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
