/* Room for the JSON that a request brings: a parser asks for a few dozen small pieces of memory and gives
 * each back, which takes longer than to parse.  Here they lie one behind the other and go together. */
#ifndef NODE_JSON_ROOM_H
#define NODE_JSON_ROOM_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define JSON_ROOM_BYTES 8192

/* Embed it; it need not be zeroed.  One document at a time. */
struct json_room {
    uint32_t used;
    bool whole; /* all of the document is in here */
    _Alignas(16) uint8_t bytes[JSON_ROOM_BYTES];
};

/* Once, before any other call of jansson; without it a room stays empty and all else works. */
void json_room_install(void);

/* As json_loadb(), but `error` is written only when NULL is returned; what does not fit lies elsewhere.
 * Values are valid until json_room_drop(). */
json_t *json_room_load(struct json_room *room, const char *text, size_t size, size_t flags,
                       json_error_t *error);
/* Something was added to the document that lies elsewhere. */
void json_room_added(struct json_room *room);
/* Instead of json_decref(), by the document's only owner; NULL is allowed. */
void json_room_drop(struct json_room *room, json_t *document);

#endif /* NODE_JSON_ROOM_H */
