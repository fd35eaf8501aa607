/* Requests built field by field, checked against the schema, encoded by position. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/internal.h"

static struct assent_request *request_of(const struct field *fields)
{
    uint32_t n = 0;
    while (fields[n].name != NULL)
        n++;
    struct assent_request *r = calloc(1, sizeof *r + n * sizeof r->values[0]);
    if (r != NULL) {
        r->fields = fields;
        r->fields_n = n;
    }
    return r;
}

struct assent_request *request_new(uint32_t type, bool query)
{
    const struct schema *schema = query ? query_schema(type) : command_schema(type);
    assert(schema != NULL);
    struct assent_request *r = request_of(schema->fields);
    if (r != NULL) {
        r->type = type;
        r->query = query;
    }
    return r;
}

struct assent_request *assent_request_command(const char *name)
{
    for (uint32_t type = 0; type < COMMAND_NR; type++) {
        const struct schema *s = command_schema(type);
        /* sessions are the library's own business */
        if (s != NULL && !s->internal && type != COMMAND_SESSION_CLOSE && strcmp(s->name, name) == 0)
            return request_new(type, false);
    }
    return NULL;
}

struct assent_request *assent_request_query(const char *name)
{
    for (uint32_t type = 0; type < QUERY_NR; type++) {
        const struct schema *s = query_schema(type);
        if (s != NULL && strcmp(s->name, name) == 0)
            return request_new(type, true);
    }
    return NULL;
}

void assent_request_close(struct assent_request *r)
{
    if (r == NULL)
        return;
    for (uint32_t i = 0; i < r->fields_n; i++) {
        struct assent_request *object = r->values[i].objects;
        while (object != NULL) {
            struct assent_request *next = object->next;
            assent_request_close(object);
            object = next;
        }
        free(r->values[i].bytes);
    }
    free(r);
}

void assent_request_stale(struct assent_request *r, bool stale)
{
    r->stale = stale;
}

int assent_request_namespace(struct assent_request *r, const char *ns)
{
    if (ns != NULL && strlen(ns) > NAMESPACE_BYTES_MAX)
        return ASSENT_INVALID;
    r->scoped = ns != NULL;
    (void)snprintf(r->ns, sizeof r->ns, "%s", ns != NULL ? ns : "");
    return ASSENT_OK;
}

/* ---- setting ---- */

/* Store what `w` holds as the value of field `i`, or add it to the field's members if `append`
 * is true. */
static int keep(struct assent_request *r, uint32_t i, struct codec_writer *w, bool append)
{
    struct request_field *f = &r->values[i];
    struct assent_bytes bytes = codec_written(w);
    size_t before = append ? f->size : 0;
    int rc = ASSENT_OK;
    if (codec_writer_failed(w)) {
        rc = ASSENT_NOMEM;
    } else if (before + bytes.size > ASSENT_COMMAND_BYTES_MAX) {
        rc = ASSENT_TOO_LARGE;
    } else {
        uint8_t *grown = realloc(f->bytes, before + bytes.size);
        if (grown == NULL) {
            rc = ASSENT_NOMEM;
        } else {
            memcpy(grown + before, bytes.base, bytes.size);
            f->bytes = grown;
            f->size = before + bytes.size;
            f->members = append ? f->members + 1 : 0;
            f->error = ASSENT_OK;
        }
    }
    codec_writer_close(w);
    return rc;
}

static struct assent_bytes text_of(const char *value)
{
    return (struct assent_bytes){(const uint8_t *)value, strlen(value)};
}

static void write_vector(struct codec_writer *w, const struct assent_vector *v)
{
    codec_map(w, v->n);
    for (uint32_t i = 0; i < v->n; i++) {
        codec_text(w, v->entries[i].member);
        codec_uint(w, v->entries[i].count);
    }
}

/* Position of `field` when it is of `kind`, else -1. */
static int position(const struct assent_request *r, const char *field, enum field_kind kind)
{
    for (uint32_t i = 0; i < r->fields_n; i++)
        if (strcmp(r->fields[i].name, field) == 0)
            return r->fields[i].kind == kind ? (int)i : -1;
    return -1;
}

#define SET(r, i, append, write)                                                                             \
    ({                                                                                                       \
        struct codec_writer w;                                                                               \
        codec_writer_open(&w) ? ((write), keep((r), (uint32_t)(i), &w, (append))) : ASSENT_NOMEM;            \
    })

int assent_request_uint(struct assent_request *r, const char *field, uint64_t value)
{
    int i = position(r, field, FIELD_UINT);
    return i < 0 ? ASSENT_INVALID : SET(r, i, false, codec_uint(&w, value));
}

int assent_request_bool(struct assent_request *r, const char *field, bool value)
{
    int i = position(r, field, FIELD_BOOL);
    return i < 0 ? ASSENT_INVALID : SET(r, i, false, codec_bool(&w, value));
}

int assent_request_text(struct assent_request *r, const char *field, const char *value)
{
    int i = position(r, field, FIELD_TEXT);
    return i < 0 ? ASSENT_INVALID : SET(r, i, false, codec_text(&w, text_of(value)));
}

int assent_request_json(struct assent_request *r, const char *field, const char *json)
{
    int i = position(r, field, FIELD_JSON);
    return i < 0 ? ASSENT_INVALID : SET(r, i, false, codec_json(&w, text_of(json)));
}

int assent_request_vector(struct assent_request *r, const char *field, const struct assent_vector *v)
{
    int i = position(r, field, FIELD_COUNTERS);
    return i < 0 ? ASSENT_INVALID : SET(r, i, false, write_vector(&w, v));
}

int assent_request_pair(struct assent_request *r, const char *field, const char *key, const char *value)
{
    int i = position(r, field, FIELD_TEXTS);
    return i < 0 ? ASSENT_INVALID
                 : SET(r, i, true, (codec_text(&w, text_of(key)), codec_text(&w, text_of(value))));
}

int assent_request_add_uint(struct assent_request *r, const char *field, uint64_t value)
{
    int i = position(r, field, FIELD_LIST);
    return i < 0 ? ASSENT_INVALID : SET(r, i, true, codec_uint(&w, value));
}

int assent_request_add_text(struct assent_request *r, const char *field, const char *value)
{
    int i = position(r, field, FIELD_LIST);
    return i < 0 ? ASSENT_INVALID : SET(r, i, true, codec_text(&w, text_of(value)));
}

struct assent_request *assent_request_add_object(struct assent_request *r, const char *field)
{
    int i = position(r, field, FIELD_OBJECTS);
    struct assent_request *object = i < 0 ? NULL : request_of(r->fields[i].fields);
    if (object == NULL)
        return NULL;
    struct request_field *f = &r->values[i];
    if (f->last == NULL)
        f->objects = object;
    else
        f->last->next = object;
    f->last = object;
    f->members++;
    return object;
}

struct assent_request *assent_request_object_at(struct assent_request *r, const char *field, uint32_t i)
{
    int at = position(r, field, FIELD_OBJECTS);
    struct assent_request *object = at < 0 ? NULL : r->values[at].objects;
    for (; object != NULL && i > 0; i--)
        object = object->next;
    return object;
}

/* Our own calls: the field exists and has that kind.  The error is kept, because the cluster would
 * run the command without a field that is optional. */

void request_uint(struct assent_request *r, uint32_t i, uint64_t value)
{
    assert(r->fields[i].kind == FIELD_UINT);
    r->values[i].error = SET(r, i, false, codec_uint(&w, value));
}

void request_bool(struct assent_request *r, uint32_t i, bool value)
{
    assert(r->fields[i].kind == FIELD_BOOL);
    r->values[i].error = SET(r, i, false, codec_bool(&w, value));
}

void request_text(struct assent_request *r, uint32_t i, const char *value)
{
    assert(r->fields[i].kind == FIELD_TEXT);
    if (value != NULL)
        r->values[i].error = SET(r, i, false, codec_text(&w, text_of(value)));
}

void request_json(struct assent_request *r, uint32_t i, const char *value)
{
    assert(r->fields[i].kind == FIELD_JSON);
    if (value != NULL)
        r->values[i].error = SET(r, i, false, codec_json(&w, text_of(value)));
}

void request_vector(struct assent_request *r, uint32_t i, const struct assent_vector *v)
{
    assert(r->fields[i].kind == FIELD_COUNTERS);
    if (v != NULL)
        r->values[i].error = SET(r, i, false, write_vector(&w, v));
}

int request_error(const struct assent_request *r)
{
    int rc = ASSENT_OK;
    for (uint32_t i = 0; i < r->fields_n && rc == ASSENT_OK; i++) {
        rc = r->values[i].error;
        for (const struct assent_request *o = r->values[i].objects; o != NULL && rc == ASSENT_OK; o = o->next)
            rc = request_error(o);
    }
    return rc;
}

bool request_find_xid(const struct assent_request *r, struct assent_bytes *xid)
{
    for (uint32_t i = 0; i < r->fields_n; i++) {
        const struct request_field *f = &r->values[i];
        if (r->fields[i].kind != FIELD_TEXT || strcmp(r->fields[i].name, "xid") != 0)
            continue;
        *xid = (struct assent_bytes){NULL, 0};
        if (f->size > 0) { /* msgpack: fixstr, or str 8, 16 or 32 */
            const size_t header = f->bytes[0] < 0xd9 ? 1 : 1 + ((size_t)1 << (f->bytes[0] - 0xd9));
            *xid = (struct assent_bytes){f->bytes + header, f->size - header};
        }
        return true;
    }
    return false;
}

/* ---- encoding ---- */

/* Positions up to the last field that is set: a node of an older version refuses those it does
 * not know, even if nothing is in them. */
static uint32_t fields_set(const struct assent_request *r)
{
    uint32_t n = r->fields_n;
    while (n > 0 && r->values[n - 1].size == 0 && r->values[n - 1].members == 0)
        n--;
    return n;
}

static void encode_field(const struct field *field, const struct request_field *f, struct codec_writer *w)
{
    if (f->size == 0 && f->members == 0) {
        codec_nil(w);
        return;
    }
    if (field->kind == FIELD_LIST || field->kind == FIELD_OBJECTS)
        codec_list(w, f->members);
    else if (field->kind == FIELD_TEXTS)
        codec_map(w, f->members);
    if (field->kind == FIELD_OBJECTS) {
        for (const struct assent_request *o = f->objects; o != NULL; o = o->next) {
            uint32_t n = fields_set(o);
            codec_list(w, n);
            for (uint32_t i = 0; i < n; i++)
                encode_field(&o->fields[i], &o->values[i], w);
        }
        return;
    }
    codec_raw(w, (struct assent_bytes){f->bytes, f->size});
}

uint32_t request_encode(const struct assent_request *r, struct codec_writer *w)
{
    uint32_t n = fields_set(r);
    for (uint32_t i = 0; i < n; i++)
        encode_field(&r->fields[i], &r->values[i], w);
    return n;
}
