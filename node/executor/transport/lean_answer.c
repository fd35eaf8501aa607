/* Reading an answer: lines of its head, then a body of a known size, in chunks, or up to the end.
 *
 * What this file does not know for certain is LEAN_ODD.  Headers and body go to caller_response.h. */
#include "node/executor/transport/lean_answer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "common/hex.h"

enum state { STATUS, FIELDS, BODY, TO_THE_END, CHUNK_SIZE, CHUNK, CHUNK_END, TRAILERS };

struct text {
    const char *at;
    size_t size;
};

static void judge(struct lean_answer *a, enum lean_verdict verdict)
{
    a->verdict = verdict;
}

static void broken(struct lean_answer *a, const char *error)
{
    snprintf(a->error, sizeof(a->error), "%s", error);
    a->verdict = LEAN_BROKEN;
}

/* ---- lines ---- */

static bool line_keep(struct lean_answer *a, const char *data, size_t size)
{
    if (a->line_size + size > a->line_room) {
        size_t room = 2 * (a->line_size + size);
        char *larger = realloc(a->line, room);
        if (larger == NULL)
            return false;
        a->line = larger;
        a->line_room = room;
    }
    memcpy(a->line + a->line_size, data, size);
    a->line_size += size;
    return true;
}

static bool is_http(const char *at, size_t size)
{
    return memcmp(at, "HTTP/", size < 5 ? size : 5) == 0;
}

/* The next line without its end, borrowed until the next call.  False: it has not come completely, or there
 * is a verdict. */
static bool line_next(struct lean_answer *a, const char **data, const char *end, struct text *out)
{
    const char *at = *data, *newline = memchr(at, '\n', (size_t)(end - at));
    size_t size = (size_t)((newline != NULL ? newline + 1 : end) - at);
    *data = at + size;
    bool head = a->state != CHUNK_SIZE; /* whose lines may be many */
    if (a->line_size + size > CALLER_HEAD_MAX - (head ? a->response->head_size : 0)) {
        response_count_head(a->response, CALLER_HEAD_MAX + 1);
        judge(a, LEAN_ENOUGH);
        return false;
    }
    if (newline == NULL || a->line_size > 0) {
        if (!line_keep(a, at, size)) {
            broken(a, "out of memory");
            return false;
        }
        at = a->line;
        size = a->line_size;
    }
    if (a->state == STATUS && !is_http(at, size)) {
        judge(a, LEAN_ODD);
        return false;
    }
    if (newline == NULL)
        return false;
    a->line_size = 0;
    response_count_head(a->response, head ? size : 0);
    size -= size > 1 && at[size - 2] == '\r' ? 2 : 1;
    *out = (struct text){at, size};
    return true;
}

/* ---- the head ---- */

static bool is_digit(char b)
{
    return b >= '0' && b <= '9';
}

static bool text_is(struct text t, const char *what)
{
    return t.size == strlen(what) && strncasecmp(t.at, what, t.size) == 0;
}

/* "HTTP/1.1 200" and anything behind a space. */
static void read_status(struct lean_answer *a, struct text line)
{
    const char *at = line.at;
    if (line.size < 12 || memcmp(at, "HTTP/1.", 7) != 0 || (at[7] != '0' && at[7] != '1') || at[8] != ' ' ||
        at[9] < '1' || at[9] > '9' || !is_digit(at[10]) || !is_digit(at[11]) ||
        (line.size > 12 && at[12] != ' ') || memchr(at, '\r', line.size) != NULL) {
        judge(a, LEAN_ODD);
        return;
    }
    response_begin(a->response, (at[9] - '0') * 100 + (at[10] - '0') * 10 + at[11] - '0');
    a->keep = at[7] == '1';
    a->chunked = a->closes = false;
    a->whole = UINT64_MAX;
    a->state = FIELDS;
}

static void read_size(struct lean_answer *a, struct text value)
{
    const uint64_t before = a->whole;
    a->whole = 0;
    if (value.size == 0 || value.size > 18)
        judge(a, LEAN_ODD);
    for (size_t i = 0; i < value.size; i++) {
        if (!is_digit(value.at[i]))
            judge(a, LEAN_ODD);
        a->whole = a->whole * 10 + (uint64_t)(value.at[i] - '0');
    }
    if (before != UINT64_MAX && before != a->whole)
        judge(a, LEAN_ODD);
}

static void read_transfer(struct lean_answer *a, struct text value)
{
    if (text_is(value, "chunked"))
        a->chunked = true;
    else if (!text_is(value, "identity"))
        judge(a, LEAN_ODD);
}

static void read_connection(struct lean_answer *a, struct text value)
{
    while (value.size > 0) {
        const char *comma = memchr(value.at, ',', value.size);
        struct text word = {value.at, comma != NULL ? (size_t)(comma - value.at) : value.size};
        value.at += word.size + (comma != NULL);
        value.size -= word.size + (comma != NULL);
        while (word.size > 0 && *word.at == ' ')
            word = (struct text){word.at + 1, word.size - 1};
        while (word.size > 0 && word.at[word.size - 1] == ' ')
            word.size--;
        a->closes = a->closes || text_is(word, "close");
        a->keep = !a->closes && (a->keep || text_is(word, "keep-alive"));
    }
}

/* "Name: value". */
static void read_field(struct lean_answer *a, struct text line)
{
    const char *colon = memchr(line.at, ':', line.size);
    if (*line.at == ' ' ||
        *line.at == '\t') /* it continues a header; as for libcurl, the first line counts */
        return;
    if (colon == NULL || memchr(line.at, '\r', line.size) != NULL || memchr(line.at, 0, line.size) != NULL) {
        judge(a, LEAN_ODD);
        return;
    }
    const struct text name = {line.at, (size_t)(colon - line.at)};
    const struct assent_bytes bytes =
        bytes_trimmed((struct assent_bytes){(const uint8_t *)colon + 1, line.size - name.size - 1});
    const struct text value = {(const char *)bytes.base, bytes.size};
    if (text_is(name, "Content-Length"))
        read_size(a, value);
    else if (text_is(name, "Transfer-Encoding"))
        read_transfer(a, value);
    else if (text_is(name, "Connection"))
        read_connection(a, value);
    else
        response_add_header(a->response, (struct assent_bytes){(const uint8_t *)name.at, name.size}, bytes);
}

/* What follows from the head. */
static void head_end(struct lean_answer *a)
{
    const int status = a->response->status;
    a->response->head_ended = true;
    if (status == 101) {
        judge(a, LEAN_ODD);
    } else if (status < 200) { /* 100 Continue and the like: the answer follows */
        a->state = STATUS;
    } else if (status == 204 || status == 304) {
        judge(a, LEAN_COMPLETE);
    } else if (a->chunked) {
        a->state = CHUNK_SIZE;
    } else if (a->whole == 0) {
        judge(a, LEAN_COMPLETE);
    } else {
        a->left = a->whole;
        a->state = a->whole != UINT64_MAX ? BODY : TO_THE_END;
    }
}

/* ---- the body ---- */

/* Up to `left` bytes of it; returns how many. */
static size_t read_body(struct lean_answer *a, const char *data, size_t size)
{
    size_t n = a->left < size ? (size_t)a->left : size;
    a->left -= n;
    if (!response_add_body(a->response, data, n))
        judge(a, LEAN_ENOUGH);
    return n;
}

/* Hexadecimal digits, and perhaps an extension. */
static void read_chunk_size(struct lean_answer *a, struct text line)
{
    size_t n = 0;
    a->left = 0;
    for (; n < line.size && n < 16 && hex_decode_digit(line.at[n]) >= 0; n++)
        a->left = a->left * 16 + (uint64_t)hex_decode_digit(line.at[n]);
    if (a->left > INT64_MAX || (n < line.size && hex_decode_digit(line.at[n]) >= 0))
        broken(a, "Too long hexadecimal number");
    a->state = a->left > 0 ? CHUNK : TRAILERS;
}

/* One step; `*data` moves on. */
static void step(struct lean_answer *a, const char **data, const char *end)
{
    struct text line;
    switch ((enum state)a->state) {
    case STATUS:
        if (line_next(a, data, end, &line))
            read_status(a, line);
        return;
    case FIELDS:
        if (!line_next(a, data, end, &line))
            return;
        if (line.size > 0)
            read_field(a, line);
        else
            head_end(a);
        return;
    case BODY:
        *data += read_body(a, *data, (size_t)(end - *data));
        if (a->left == 0 && a->verdict == LEAN_GOING)
            judge(a, LEAN_COMPLETE);
        return;
    case TO_THE_END:
        *data += read_body(a, *data, (size_t)(end - *data));
        return;
    case CHUNK_SIZE:
        if (a->line_size == 0 && hex_decode_digit(**data) < 0)
            broken(a, "Illegal or missing hexadecimal sequence in chunked-encoding");
        else if (line_next(a, data, end, &line))
            read_chunk_size(a, line);
        return;
    case CHUNK:
        *data += read_body(a, *data, (size_t)(end - *data));
        if (a->left == 0)
            a->state = CHUNK_END;
        return;
    case CHUNK_END:
        if (**data != '\r' && **data != '\n')
            broken(a, "Malformed encoding found in chunked-encoding");
        else if (*(*data)++ == '\n')
            a->state = CHUNK_SIZE;
        return;
    case TRAILERS:
        if (!line_next(a, data, end, &line))
            return;
        if (line.size == 0)
            judge(a, LEAN_COMPLETE);
        else if (memchr(line.at, '\r', line.size) != NULL)
            broken(a, "Malformed encoding found in chunked-encoding");
        else if (memchr(line.at, ':', line.size) == NULL)
            broken(a, "Failed reading the chunked-encoded stream");
        return;
    }
}

/* ---- an answer ---- */

void lean_answer_begin(struct lean_answer *a, struct caller_response *response)
{
    *a = (struct lean_answer){.response = response, .whole = UINT64_MAX};
}

size_t lean_answer_take(struct lean_answer *a, const char *data, size_t size)
{
    const char *at = data;
    a->begun = true;
    while (at < data + size && a->verdict == LEAN_GOING)
        step(a, &at, data + size);
    return (size_t)(at - data);
}

void lean_answer_end(struct lean_answer *a)
{
    a->keep = false;
    if (a->state == TO_THE_END)
        judge(a, LEAN_COMPLETE);
    else if (!a->begun)
        broken(a, "Empty reply from server");
    else if (a->state == BODY)
        a->verdict = LEAN_BROKEN,
        snprintf(a->error, sizeof(a->error), "transfer closed with %llu bytes remaining to read",
                 (unsigned long long)a->left);
    else
        broken(a, "transfer closed with outstanding read data remaining");
}

void lean_answer_close(struct lean_answer *a)
{
    free(a->line);
    *a = (struct lean_answer){0};
}
