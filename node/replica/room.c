/* Levels of a filling state, and the commands that each level or a quota refuses. */
#include "node/replica/room.h"

#include <sys/param.h>

#include "common/codec/command.h"
#include "common/share.h"
#include "node/replica/context.h"
#include "statemachine/quota.h"

#define LOOK_MS   1000
#define REPORT_MS 10000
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

static bool has_space(struct node *node, struct assent_bytes command)
{
    const struct room *room = &node->room;
    const struct schema *schema = command_schema(command_type(command));
    const enum command_effect effect = schema != NULL ? schema->effect : EFFECT_BEGINS;
    if (room->level < ROOM_NONE || effect == EFFECT_FREES)
        return true;
    if (room->level == ROOM_OVER)
        return false;
    if (!node_sm_enter(node))
        return effect == EFFECT_DECIDES;
    /* Submitting a message that was not prepared begins it.  The level outlasts the limit by a few points. */
    const uint64_t used = MAX(room->used, room->limit);
    const bool admitted =
        (effect == EFFECT_DECIDES && !sm_begins_transaction(node->sm, command)) ||
        share_admits(room->limit, used, used * sm_measure_share(node->sm, command) / SM_SHARE_ALL);
    node_sm_leave(node);
    return admitted;
}

int room_check(struct node *node, struct assent_bytes command, const char **why)
{
    struct room *room = &node->room;
    if (!has_space(node, command)) {
        room->refused++;
        return ASSENT_NO_SPACE;
    }
    if (!node->ready || !node_sm_enter(node)) /* its state may be behind; apply checks again */
        return ASSENT_OK;
    const int status = sm_check_quota(node->sm, command, node_elapsed_us(node), room->why, sizeof room->why);
    node_sm_leave(node);
    if (status == ASSENT_OK)
        return status;
    if (uv_now(node->loop) >= room->next_report_ms) {
        room->next_report_ms = uv_now(node->loop) + REPORT_MS;
        log_write(&node->logger, LOG_WARNING, "quota_reached", "reason=%s", room->why);
    }
    *why = room->why;
    return status;
}
