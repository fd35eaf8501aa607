/* jansson takes its memory from the room that the thread has open, if there is one. */
#include "node/base/json_room.h"

#include <stdlib.h>

#include "node/base/json_plain.h"

static _Thread_local struct json_room *open_room;
static bool installed;

static void *take(size_t size)
{
    struct json_room *room = open_room;
    size_t whole = (size + 15) / 16 * 16;
    if (room == NULL)
        return malloc(size);
    if (whole < size || whole > sizeof room->bytes - room->used) {
        room->whole = false;
        return malloc(size);
    }
    room->used += (uint32_t)whole;
    return room->bytes + room->used - whole;
}

static void give(void *piece)
{
    const struct json_room *room = open_room;
    uintptr_t at = (uintptr_t)piece;
    if (room == NULL || at < (uintptr_t)room->bytes || at >= (uintptr_t)room->bytes + sizeof room->bytes)
        free(piece);
}

void json_room_install(void)
{
    json_set_alloc_funcs(take, give);
    installed = true;
}

json_t *json_room_load(struct json_room *room, const char *text, size_t size, size_t flags,
                       json_error_t *error)
{
    open_room = room;
    room->used = 0;
    room->whole = installed;
    json_t *document = json_plain_load(text, size, flags);
    if (document == NULL) { /* nothing of it is left */
        room->used = 0;
        room->whole = installed;
        document = json_loadb(text, size, flags, error);
    }
    open_room = NULL;
    return document;
}

void json_room_added(struct json_room *room)
{
    room->whole = false;
}

void json_room_drop(struct json_room *room, json_t *document)
{
    if (room->whole)
        return;
    open_room = room;
    json_decref(document);
    open_room = NULL;
}
