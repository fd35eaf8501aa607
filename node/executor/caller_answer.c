/* What comes of a call, whichever way it goes: the pieces of its answer, the words in them, and its end. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "node/base/grpc_wire.h"
#include "node/executor/caller_private.h"

static const char *const words[CALLER_WORD_NR] = {
    [CALLER_WORD_ONGOING] = "ONGOING",
    [CALLER_WORD_FAILURE] = "FAILURE",
};

/* ---- while it comes ---- */

/* Look for the words in the bytes that have come, and where they meet those before. */
static void find_words(struct caller_call *call, const char *data, size_t size)
{
    size_t front = size < CALLER_WORD_BYTES_MAX - 1 ? size : CALLER_WORD_BYTES_MAX - 1;
    memcpy(call->seam + call->seam_size, data, front);
    call->seam_size += (uint32_t)front;
    for (int i = 0; i < CALLER_WORD_NR; i++)
        call->has[i] = call->has[i] ||
                       memmem(call->seam, call->seam_size, words[i], CALLER_WORD_BYTES_MAX) != NULL ||
                       memmem(data, size, words[i], CALLER_WORD_BYTES_MAX) != NULL;
    if (size > front) { /* the seam's end is not the end of what has come */
        memcpy(call->seam, data + size - front, front);
        call->seam_size = (uint32_t)front;
    } else if (call->seam_size > CALLER_WORD_BYTES_MAX - 1) {
        uint32_t drop = call->seam_size - (CALLER_WORD_BYTES_MAX - 1);
        memmove(call->seam, call->seam + drop, CALLER_WORD_BYTES_MAX - 1);
        call->seam_size = CALLER_WORD_BYTES_MAX - 1;
    }
}

static bool keep_whole(struct caller_call *call, const char *data, size_t size)
{
    size_t need = (size_t)call->total + size;
    if (need > call->whole_room) {
        size_t room = call->whole_room > 0 ? call->whole_room : 4096;
        while (room < need)
            room *= 2;
        char *larger = realloc(call->whole, room);
        if (larger == NULL)
            return false;
        call->whole = larger;
        call->whole_room = room;
    }
    memcpy(call->whole + call->total, data, size);
    return true;
}

bool caller_piece(struct caller_call *call, const char *data, size_t bytes)
{
    size_t counts = CALLER_BODY_MAX - (size_t)call->total; /* what lies behind the bound is not looked at */
    if (counts > bytes)
        counts = bytes;
    size_t keep = sizeof(call->body) - call->kept;
    if (keep > counts)
        keep = counts;
    memcpy(call->body + call->kept, data, keep);
    call->kept += (uint32_t)keep;
    if (call->total + bytes <= call->keep_max && !keep_whole(call, data, bytes))
        return false;
    find_words(call, data, counts);
    call->total += bytes;
    return call->total <= CALLER_BODY_MAX;
}

/* Without white space; empty: it is another line. */
static struct assent_bytes line_value(const char *line, size_t size, const char *name)
{
    const size_t name_size = strlen(name);
    struct assent_bytes value = {NULL, 0};
    if (size <= name_size || line[name_size] != ':' || strncasecmp(line, name, name_size) != 0)
        return value;
    return bytes_trimmed((struct assent_bytes){(const uint8_t *)line + name_size + 1, size - name_size - 1});
}

void caller_line(struct caller_call *call, const char *line, size_t size)
{
    struct assent_bytes status = line_value(line, size, "grpc-status"),
                        message = line_value(line, size, "grpc-message");
    if (status.size > 0 && !grpc_status_read(status, &call->grpc_status))
        call->grpc_status = -1;
    if (message.size > 0)
        (void)grpc_message_read(message, call->grpc_message, sizeof(call->grpc_message));
}

/* ---- what it was ---- */

/* A sentence in printable ASCII: what a participant answered may hold anything. */
static void describe(char *out, size_t size, const char *prefix, const char *text, size_t text_size)
{
    int used = snprintf(out, size, "%s", prefix);
    size_t n = used < 0 ? 0 : (size_t)used;
    for (size_t i = 0; i < text_size && n + 1 < size; i++) {
        char b = text[i];
        out[n++] = b >= ' ' && b < 0x7f ? b : b == '\n' || b == '\r' || b == '\t' ? ' ' : '?';
    }
    while (n > 0 && out[n - 1] == ' ')
        n--;
    out[n] = 0;
}

bool caller_answer_has(const struct caller_call *call, enum caller_word word)
{
    return call->has[word];
}

struct assent_bytes caller_answer(const struct caller_call *call)
{
    bool all = call->total <= call->keep_max;
    return (struct assent_bytes){(const uint8_t *)call->whole, all ? (size_t)call->total : 0};
}

bool caller_unreachable(const struct caller_call *call)
{
    return call->unreachable;
}

bool caller_sent(const struct caller_call *call)
{
    return call->sent;
}

int caller_grpc_status(const struct caller_call *call, const char **message)
{
    *message = call->grpc_message;
    return call->grpc_status;
}

uint64_t caller_retry_after_s(const struct caller_call *call)
{
    return call->retry_after_s;
}

void caller_answer_text(const struct caller_call *call, int status, char *out, size_t size)
{
    char prefix[32];
    snprintf(prefix, sizeof(prefix), "HTTP %d%s", status, call->kept > 0 ? ": " : "");
    describe(out, size, prefix, call->body, call->kept);
}

void caller_finish(struct caller_call *call, int status, const char *failure, bool of_request)
{
    char error[CALLER_ERROR_BYTES_MAX] = "";
    if (call->head > CALLER_HEAD_MAX) {
        snprintf(error, sizeof(error), "the head of the answer is larger than %d bytes", CALLER_HEAD_MAX);
        status = 0;
    } else if (failure != NULL) {
        describe(error, sizeof(error), "", failure, strlen(failure));
        status = 0;
        call->unreachable = !of_request;
    } else if (status < 200 || status > 299) {
        caller_answer_text(call, status, error, sizeof(error));
    }
    char *whole = call->whole;
    call->cb(call, status, error); /* may free the call */
    free(whole);
}
