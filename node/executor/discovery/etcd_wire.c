/* Messages of etcd's v3 API, and the entries of go-zero and Kratos. */
#include "node/executor/discovery/etcd_wire.h"

#include <jansson.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/base/grpc_wire.h"

enum { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };
/* Field numbers. */
enum { RANGE_KEY = 1, RANGE_END = 2, RANGE_LIMIT = 3 };
enum { LOGIN_NAME = 1, LOGIN_PASSWORD = 2 };
enum { PUT_KEY = 1, PUT_VALUE = 2, PUT_LEASE = 3, LEASE_NUMBER = 1 };
enum { RESPONSE_TOKEN = 2, RESPONSE_ENTRY = 2, RESPONSE_LEASE = 2, ENTRY_KEY = 1, ENTRY_VALUE = 5 };

/* ---- requests ---- */

/* A tag, then a number or a length. */
static void write_head(struct text *out, unsigned field, unsigned wire_type, uint64_t number)
{
    uint8_t bytes[GRPC_VARINT_BYTES_MAX];
    text_char(out, (char)(field << 3 | wire_type));
    text_put(out, (const char *)bytes, grpc_varint_write(bytes, number));
}

static void write_bytes(struct text *out, unsigned field, struct assent_bytes value, const char *suffix)
{
    write_head(out, field, WIRE_BYTES, value.size + strlen(suffix));
    text_put(out, (const char *)value.base, value.size);
    text_cstr(out, suffix);
}

void etcd_write_range(struct text *out, struct assent_bytes directory)
{
    write_bytes(out, RANGE_KEY, directory, "/");
    write_bytes(out, RANGE_END, directory, "0"); /* the character after the slash */
    write_head(out, RANGE_LIMIT, WIRE_VARINT, ETCD_ENTRIES_MAX);
}

void etcd_write_login(struct text *out, struct assent_bytes user, struct assent_bytes password)
{
    write_bytes(out, LOGIN_NAME, user, "");
    write_bytes(out, LOGIN_PASSWORD, password, "");
}

void etcd_write_put(struct text *out, struct assent_bytes key, struct assent_bytes value, uint64_t lease)
{
    write_bytes(out, PUT_KEY, key, "");
    write_bytes(out, PUT_VALUE, value, "");
    write_head(out, PUT_LEASE, WIRE_VARINT, lease);
}

void etcd_write_lease(struct text *out, uint64_t number)
{
    write_head(out, LEASE_NUMBER, WIRE_VARINT, number);
}

/* ---- responses ---- */

struct reader {
    struct assent_bytes rest;
    bool malformed;
};

static struct assent_bytes take_bytes(struct reader *r, uint64_t size)
{
    r->malformed = r->malformed || size > r->rest.size;
    if (r->malformed)
        return (struct assent_bytes){NULL, 0};
    const struct assent_bytes taken = {r->rest.base, size};
    r->rest = (struct assent_bytes){r->rest.base + size, r->rest.size - size};
    return taken;
}

static uint64_t take_varint(struct reader *r)
{
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        const struct assent_bytes byte = take_bytes(r, 1);
        if (byte.size == 0)
            break;
        number |= (uint64_t)(byte.base[0] & 0x7f) << shift;
        if (byte.base[0] < 0x80)
            return number;
    }
    r->malformed = true;
    return 0;
}

/* The next field with that tag: a varint in `number`, or bytes in `value`.  False: there is none. */
static bool take_tag(struct reader *r, uint64_t wanted, uint64_t *number, struct assent_bytes *value)
{
    while (r->rest.size > 0 && !r->malformed) {
        const uint64_t tag = take_varint(r), wire_type = tag & 7;
        if (wire_type == WIRE_VARINT)
            *number = take_varint(r);
        else if (wire_type == WIRE_FIXED64 || wire_type == WIRE_FIXED32)
            (void)take_bytes(r, wire_type == WIRE_FIXED64 ? 8 : 4);
        else if (wire_type == WIRE_BYTES)
            *value = take_bytes(r, take_varint(r));
        else
            r->malformed = true;
        if (tag == wanted)
            return !r->malformed;
    }
    return false;
}

static bool take_field(struct reader *r, unsigned field, struct assent_bytes *value)
{
    uint64_t number;
    return take_tag(r, field << 3 | WIRE_BYTES, &number, value);
}

static struct assent_bytes find_field(struct assent_bytes message, unsigned field)
{
    struct reader r = {.rest = message};
    struct assent_bytes value;
    return take_field(&r, field, &value) ? value : (struct assent_bytes){NULL, 0};
}

struct assent_bytes etcd_read_token(struct assent_bytes response)
{
    return find_field(response, RESPONSE_TOKEN);
}

uint64_t etcd_read_lease(struct assent_bytes response)
{
    struct reader r = {.rest = response};
    struct assent_bytes skipped;
    uint64_t id = 0;
    return take_tag(&r, RESPONSE_LEASE << 3 | WIRE_VARINT, &id, &skipped) ? id : 0;
}

bool etcd_read_keys(struct assent_bytes response, void (*cb)(void *data, struct assent_bytes key), void *data)
{
    struct reader r = {.rest = response};
    struct assent_bytes entry;
    while (take_field(&r, RESPONSE_ENTRY, &entry))
        cb(data, find_field(entry, ENTRY_KEY));
    return !r.malformed;
}

/* grpc://HOST:PORT or grpcs://HOST:PORT; older versions of Kratos write grpc://HOST:PORT?isSecure=true. */
static bool read_endpoint(const char *endpoint, etcd_instance_cb cb, void *data)
{
    const bool tls = endpoint != NULL && strncmp(endpoint, "grpcs://", 8) == 0;
    if (endpoint == NULL || (!tls && strncmp(endpoint, "grpc://", 7) != 0))
        return false;
    const char *host = endpoint + 7 + tls;
    const struct assent_bytes address = {(const uint8_t *)host, strcspn(host, "/?")};
    if (!service_is_address(address))
        return false;
    cb(data, address, tls || strstr(host, "isSecure=true") != NULL);
    return true;
}

/* {"name": NAME, "endpoints": [URL, ...], ...} */
static void read_kratos_entry(struct assent_bytes value, struct assent_bytes name, etcd_instance_cb cb,
                              void *data)
{
    json_t *entry = json_loadb((const char *)value.base, value.size, 0, NULL);
    const json_t *endpoints = json_object_get(entry, "endpoints");
    const char *own_name = json_string_value(json_object_get(entry, "name"));
    if (own_name != NULL && bytes_equal(name, bytes_of(own_name)))
        for (size_t i = 0; i < json_array_size(endpoints); i++)
            if (read_endpoint(json_string_value(json_array_get(endpoints, i)), cb, data))
                break;
    json_decref(entry);
}

bool etcd_read_instances(struct assent_bytes response, const struct service_url *service, etcd_instance_cb cb,
                         void *data)
{
    struct reader r = {.rest = response};
    struct assent_bytes entry;
    for (uint32_t n = 0; n < ETCD_ENTRIES_MAX && take_field(&r, RESPONSE_ENTRY, &entry); n++) {
        const struct assent_bytes value = find_field(entry, ENTRY_VALUE);
        if (service->kind == SERVICE_KRATOS)
            read_kratos_entry(value, service->name, cb, data);
        else if (service_is_address(value))
            cb(data, value, false);
    }
    return !r.malformed;
}
