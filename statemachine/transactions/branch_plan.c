/* The plan of a branch: what to call and how, checked when a command brings it,
 * written once. */
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/mask.h"
#include "common/codec/service_url.h"
#include "common/codec/text.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/delivery/broker.h"
#include "statemachine/transactions/delivery/content.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/txn_incarnation.h"

/* ---- checking a branch of a command ---- */

/* A method of a service that is called by gRPC: "grpc://HOST:PORT/package.Service/Method". */
static bool url_names_method(struct assent_bytes url)
{
    const uint8_t *at = memmem(url.base, url.size, "://", 3), *end = url.base + url.size;
    uint32_t parts = 0;
    at = at != NULL ? at + 3 : end;
    while (at < end) {
        const uint8_t *stop = memchr(at, '/', (size_t)(end - at));
        parts += stop != at;
        if (stop == at || stop == end - 1 || parts > 3)
            return false;
        at = stop != NULL ? stop + 1 : end;
    }
    return parts == 3 && memchr(url.base, '?', url.size) == NULL && memchr(url.base, '#', url.size) == NULL;
}

static bool url_ok(const struct apply *a, struct assent_bytes url)
{
    bool http = (bytes_have_prefix_nocase(url, "http://") && url.size > 7) ||
                (bytes_have_prefix_nocase(url, "https://") && url.size > 8);
    bool grpc = !http && a->level >= LEVEL_GRPC &&
                (bytes_have_prefix_nocase(url, "grpc://") || bytes_have_prefix_nocase(url, "grpcs://"));
    struct service_url service;
    bool discovered = a->level >= LEVEL_DISCOVERY && service_url_parse(url, &service) &&
                      (!service.key_in_query || a->level >= LEVEL_KEY_IN_QUERY);
    if (a->level >= LEVEL_MASKED && mask_finds_placeholder(url))
        return false;
    return (http || discovered || (grpc && url_names_method(url))) && url.size <= ASSENT_URL_BYTES_MAX &&
           !text_has_below(url, '!');
}

int branch_url_check(struct apply *a, const char *field, struct assent_bytes url)
{
    if (url_ok(a, url))
        return ASSENT_OK;
    if (broker_is_target(a, url) && a->level >= LEVEL_BROKER_STEPS)
        return refuse(a, ASSENT_INVALID,
                      "%s: only a message, a topic or a saga's step with acknowledgeMs can go to a broker",
                      field);
    if (broker_is_target(a, url))
        return refuse(a, ASSENT_INVALID, "%s: only a step of a message or a topic can go to a broker", field);
    if (a->level >= LEVEL_MASKED && mask_finds_placeholder(url))
        return refuse(a, ASSENT_INVALID, "%s: its credentials are masked; give the real ones", field);
    if (a->level >= LEVEL_DISCOVERY && service_url_classify(url) != SERVICE_NONE)
        return refuse(a, ASSENT_INVALID,
                      "%s: dns:///HOST:PORT, direct:///HOST:PORT,..., etcd://HOST:PORT,.../KEY or "
                      "discovery:///NAME, then /package.Service/Method",
                      field);
    if (a->level < LEVEL_GRPC)
        return refuse(a, ASSENT_INVALID, "%s: http:// or https://, at most %d bytes, no spaces", field,
                      ASSENT_URL_BYTES_MAX);
    return refuse(a, ASSENT_INVALID,
                  "%s: http://, https:// or grpc://HOST:PORT/package.Service/Method, at most %d bytes, no "
                  "spaces",
                  field, ASSENT_URL_BYTES_MAX);
}

/* Headers the executor or the protocol sets itself. */
static bool header_reserved(struct assent_bytes name)
{
    static const char *const names[] = {"host",   "content-length", "transfer-encoding", "connection",
                                        "expect", "traceparent",    "upgrade",           "te"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (name.size == strlen(names[i]) && bytes_have_prefix_nocase(name, names[i]))
            return true;
    return bytes_have_prefix_nocase(name, "assent-");
}

/* A token of RFC 9110 5.6.2. */
static bool header_name_ok(struct assent_bytes name)
{
    static const char marks[] = "!#$%&'*+-.^_`|~";
    for (size_t i = 0; i < name.size; i++) {
        uint8_t b = name.base[i];
        bool letter = (b >= 'a' && b <= 'z') || (b >= 'A' && b <= 'Z') || (b >= '0' && b <= '9');
        if (!letter && (b == 0 || strchr(marks, b) == NULL))
            return false;
    }
    return name.size > 0 && name.size <= ASSENT_NAME_BYTES_MAX && !header_reserved(name);
}

/* No CR, LF or other control character, so a value cannot become a header of its own. */
static bool header_value_ok(struct assent_bytes value)
{
    for (size_t i = 0; i < value.size; i++)
        if ((value.base[i] < ' ' && value.base[i] != '\t') || value.base[i] == 0x7f)
            return false;
    return value.size <= ASSENT_URL_BYTES_MAX;
}

int branch_headers_check(struct apply *a, const struct codec_node *map)
{
    for (uint32_t i = 0; i < codec_size(map); i++) {
        struct assent_bytes name = codec_as_bytes(codec_key_at(map, i));
        if (!header_name_ok(name) && a->level >= LEVEL_RELEASE_0_6 && !text_has_control(name)) {
            name = text_cut(name, 60);
            return refuse(a, ASSENT_INVALID, "headers: '%.*s' is not a header that a branch may set",
                          (int)name.size, name.size > 0 ? (const char *)name.base : "");
        }
        if (!header_name_ok(name))
            return refuse(a, ASSENT_INVALID, "headers: %.60s is not a header a branch may set",
                          name.size < 60 ? "a name" : "a long name");
        if (!header_value_ok(codec_as_bytes(codec_value_at(map, i))))
            return refuse(a, ASSENT_INVALID, "headers: a value is too long or has control characters");
    }
    return ASSENT_OK;
}

int branch_parse(struct apply *a, const struct codec_node *args, uint32_t skip, enum txn_mode mode,
                 struct branch_plan *p)
{
    *p = (struct branch_plan){
        .registered_us = a->now_us,
        .forward = SM_OP_CONFIRM,
        .name = codec_as_bytes(codec_at(args, TXN_BRANCH_BRANCH - skip)),
        .payload = codec_as_bytes(codec_at(args, TXN_BRANCH_PAYLOAD - skip)),
        .header_map = codec_at(args, TXN_BRANCH_HEADERS - skip),
        .timeout_ms = (uint32_t)codec_as_uint(codec_at(args, TXN_BRANCH_TIMEOUT_MS - skip)),
    };
    p->url[SM_OP_CONFIRM] = codec_as_bytes(codec_at(args, TXN_BRANCH_CONFIRM_URL - skip));
    p->url[SM_OP_CANCEL] = codec_as_bytes(codec_at(args, TXN_BRANCH_CANCEL_URL - skip));
    p->url[SM_OP_TRY] = codec_as_bytes(codec_at(args, TXN_BRANCH_TRY_URL - skip));
    assert(p->name.size > 0 && p->name.size <= ASSENT_NAME_BYTES_MAX); /* by schema */
    int rv = database_parse(a, args, skip, mode, p);
    p->business_data = a->catalogue && a->level >= LEVEL_BUSINESS_DATA && database_has(p) &&
                       p->payload.size > 0 && bytes_equal(p->payload, a->business_data);
    if (rv == ASSENT_OK)
        rv = branch_plan_check(a, args, TXN_BRANCH_OPTIONS - skip, p);
    if (rv == ASSENT_OK)
        rv = database_urls_check(a, p);
    if (rv == ASSENT_OK)
        rv = result_parse_options(a, args, TXN_BRANCH_KEEP_RESULT - skip, p);
    return rv == ASSENT_OK ? seata_parse(a, args, skip, p) : rv;
}

/* A service's URL, or of a branch that is confirmed or cancelled that of a database or of a resource manager
 * of Seata. */
static int url_check(struct apply *a, const struct branch_plan *p, enum sm_op op)
{
    struct seata_url url;
    if (a->level >= LEVEL_SEATA && seata_url_is(p->url[op]) && (op == SM_OP_CONFIRM || op == SM_OP_CANCEL))
        return seata_url_read(&url, p->url[op])
                   ? ASSENT_OK
                   : refuse(a, ASSENT_INVALID, "%sUrl: " SEATA_URL_FORM, sm_op_name(op));
    if (broker_takes_step(a, p, p->url[op]))
        return broker_check_url(a, op == SM_OP_ACTION ? "actionUrl" : "compensateUrl", p->url[op]);
    bool database = a->level >= 3 && database_of(p->url[op]).size > 0;
    if (database && p->forward != SM_OP_CONFIRM)
        return refuse(a, ASSENT_INVALID, "%sUrl: databases take part in TCC, XA and AT only", sm_op_name(op));
    if (database && database_url_ok(p->url[op]))
        return ASSENT_OK;
    if (url_ok(a, p->url[op]))
        return ASSENT_OK;
    char field[32];
    snprintf(field, sizeof(field), "%sUrl", sm_op_name(op));
    return branch_url_check(a, field, p->url[op]);
}

int branch_plan_check(struct apply *a, const struct codec_node *args, uint32_t options, struct branch_plan *p)
{
    int rv = ASSENT_OK;
    for (int op = SM_OP_CONFIRM; op < SM_OP_NR && rv == ASSENT_OK; op++)
        if (p->url[op].size > 0)
            rv = url_check(a, p, (enum sm_op)op);
    if (rv == ASSENT_OK)
        rv = branch_options_parse(a, args, options, p);
    return rv == ASSENT_OK ? branch_headers_check(a, p->header_map) : rv;
}

/* ---- the plan in the store ---- */

enum {
    PLAN_FORMAT = 2,
    PLAN_FORMAT_STEP = 3,      /* the same, with name and key before the headers */
    PLAN_FORMAT_LONG_WAIT = 4, /* the same as 2, with the upper half of `acknowledge_ms` before the headers */
    PLAN_FORMAT_HEAD_WAIT = 5  /* the same as 2, with all of it and `keep_result` before the headers */
};
#define PLAN_BUSINESS_DATA 0x40 /* these: in the protocol's byte */
#define PLAN_KEEP_RESULT   0x20
#define PLAN_BASE64        0x10
#define PLAN_TOMBSTONE     0x08
#define PLAN_HAS_KEY       0x04 /* it follows the options */
#define PLAN_PROTOCOL      0x03
/* Bytes of the options that follow the payload. */
#define PLAN_OPTIONS (1 + RETRY_ALL_BYTES + 4)

void branch_key(struct store_key *k, struct assent_bytes xid, uint8_t kind, uint32_t ordinal)
{
    key_init(k);
    key_text(k, xid);
    key_u8(k, kind);
    key_u64(k, ordinal);
}

static void name_key(struct store_key *k, struct assent_bytes xid, struct assent_bytes name)
{
    key_init(k);
    key_text(k, xid);
    key_u8(k, BRANCH_KEY_NAME);
    key_tail(k, name);
}

static size_t headers_size(const struct codec_node *map)
{
    size_t size = 0;
    for (uint32_t i = 0; i < codec_size(map); i++)
        size += row_bytes_size(codec_as_bytes(codec_key_at(map, i))) +
                row_bytes_size(codec_as_bytes(codec_value_at(map, i)));
    return size;
}

static void headers_put(struct row_writer *w, const struct codec_node *map)
{
    for (uint32_t i = 0; i < codec_size(map); i++) {
        row_put_bytes(w, codec_as_bytes(codec_key_at(map, i)));
        row_put_bytes(w, codec_as_bytes(codec_value_at(map, i)));
    }
}

void branch_headers_put(struct store_txn *store, struct assent_bytes xid, const struct codec_node *map)
{
    size_t room = headers_size(map);
    struct row_writer w = {malloc(room + 1), 0, room};
    assert(w.base != NULL);
    headers_put(&w, map);
    txn_row_put(store, xid, TXN_ROW_HEADERS, row_written(&w));
    free(w.base);
}

bool branch_has(const struct branch_plan *p, int op)
{
    return op == (int)p->forward || op == (int)p->forward + 1 || (op == SM_OP_TRY && p->url[op].size > 0);
}

/* The row ends with what a try executes at a database, then the names of `useResults`; empty parts at its
 * end are left out. */
static size_t plan_statements_size(const struct branch_plan *p, size_t sources)
{
    size_t size = p->statement_list != NULL ? statements_size(p->statement_list) : p->statements.size;
    return size > 0 || sources > 0 ? 4 + size : 0;
}

static void plan_statements_put(struct row_writer *w, const struct branch_plan *p)
{
    const size_t first = w->size + 4;
    if (p->statement_list == NULL) {
        row_put_bytes(w, p->statements);
    } else {
        row_put_u32(w, (uint32_t)statements_size(p->statement_list));
        statements_put(w, p->statement_list);
    }
    if (w->size > first)
        w->base[first] = (uint8_t)((w->base[first] & 1) | sm_try_options_encode(p->try_options));
}

#define PLAN_BYTES_SMALL 1024

#define PLAN_HEAD_WAIT_BYTES (8 + 1)

static uint8_t choose_format(const struct branch_plan *p, uint32_t level, size_t size)
{
    if (p->is_step)
        return PLAN_FORMAT_STEP;
    if (level >= LEVEL_WAITS_IN_HEADS && p->forward == SM_OP_ACTION && size > STORE_PREFIX_BYTES)
        return PLAN_FORMAT_HEAD_WAIT;
    return p->acknowledge_ms > UINT32_MAX ? PLAN_FORMAT_LONG_WAIT : PLAN_FORMAT;
}

/* The row is in `small`, or else the caller's to free. */
static struct row_writer encode_plan(const struct branch_plan *p, uint32_t level,
                                     uint8_t small[PLAN_BYTES_SMALL])
{
    bool stored = p->header_map == NULL; /* the plan was loaded, or it has none */
    size_t headers = stored ? p->headers.size : headers_size(p->header_map), n_ops = 0;
    size_t sources = result_sources_size(p), statements = plan_statements_size(p, sources);
    size_t room = 1 + 8 + 4 + row_bytes_size(p->name) + 1 + 4 + headers + row_bytes_size(p->payload) +
                  PLAN_OPTIONS + statements + sources +
                  (p->is_step ? row_bytes_size(p->step) + row_bytes_size(p->signing_key) : 0) +
                  (p->content.has_key ? row_bytes_size(p->content.key_base64) : 0);
    for (int op = SM_OP_CONFIRM; op < SM_OP_NR; op++) {
        room += branch_has(p, op) ? 1 + row_bytes_size(p->url[op]) : 0;
        n_ops += branch_has(p, op);
    }
    const uint8_t format = choose_format(p, level, room);
    room += format == PLAN_FORMAT_LONG_WAIT ? 4 : format == PLAN_FORMAT_HEAD_WAIT ? PLAN_HEAD_WAIT_BYTES : 0;
    struct row_writer w = {room <= PLAN_BYTES_SMALL ? small : malloc(room), 0, room};
    assert(w.base != NULL);
    row_put_u8(&w, format);
    row_put_u64(&w, (uint64_t)p->registered_us);
    row_put_u32(&w, p->timeout_ms);
    row_put_bytes(&w, p->name);
    row_put_u8(&w, (uint8_t)n_ops); /* operations that follow */
    for (int op = SM_OP_CONFIRM; op < SM_OP_NR; op++) {
        if (!branch_has(p, op))
            continue;
        row_put_u8(&w, (uint8_t)op);
        row_put_bytes(&w, p->url[op]);
    }
    if (p->is_step) {
        row_put_bytes(&w, p->step);
        row_put_bytes(&w, p->signing_key);
    }
    if (format == PLAN_FORMAT_LONG_WAIT)
        row_put_u32(&w, (uint32_t)(p->acknowledge_ms >> 32));
    if (format == PLAN_FORMAT_HEAD_WAIT) {
        row_put_u64(&w, p->acknowledge_ms);
        row_put_u8(&w, p->keep_result);
    }
    if (stored) {
        row_put_bytes(&w, p->headers);
    } else {
        row_put_u32(&w, (uint32_t)headers);
        headers_put(&w, p->header_map);
    }
    row_put_bytes(&w, p->payload);
    row_put_u8(&w, (uint8_t)((p->protocol_given ? 0x80 : 0) | (p->business_data ? PLAN_BUSINESS_DATA : 0) |
                             (p->keep_result ? PLAN_KEEP_RESULT : 0) | (p->content.base64 ? PLAN_BASE64 : 0) |
                             (p->content.tombstone ? PLAN_TOMBSTONE : 0) |
                             (p->content.has_key ? PLAN_HAS_KEY : 0) | (int)p->protocol));
    retry_put(&w, &p->retry, RETRY_ALL);
    row_put_u32(&w, (uint32_t)p->acknowledge_ms);
    if (p->content.has_key)
        row_put_bytes(&w, p->content.key_base64);
    if (statements > 0)
        plan_statements_put(&w, p);
    result_put_sources(&w, p);
    assert(w.size == room);
    return w;
}

/* What a repetition must match.  Earlier releases have stored no more than these bits. */
static uint32_t cut_wait_ms(const struct branch_plan *plan)
{
    return (uint32_t)plan->acknowledge_ms;
}

uint64_t branch_hash_plan(const struct branch_plan *plan, uint64_t seed)
{
    uint8_t small[PLAN_BYTES_SMALL];
    struct branch_plan p = *plan;
    p.registered_us = 0;
    p.payload.size = 0;
    p.business_data = false;
    p.acknowledge_ms = cut_wait_ms(plan);
    p.try_options = (struct sm_try_options){.isolation = p.try_options.isolation};
    p.retry = (struct retry_policy){0};
    const struct row_writer w = encode_plan(&p, LEVEL_OLDEST, small); /* stored digests depend on it */
    const uint64_t hash = store_hash(row_written(&w), seed);
    if (w.base != small)
        free(w.base);
    return hash;
}

static void plan_put(const struct apply *a, struct assent_bytes xid, uint32_t ordinal,
                     const struct branch_plan *p)
{
    uint8_t small[PLAN_BYTES_SMALL];
    const struct row_writer w = encode_plan(p, a->level, small);
    struct store_key k;
    branch_key(&k, xid, BRANCH_KEY_PLAN, ordinal);
    usage_put(a->txn, STORE_BRANCHES, key_bytes(&k), row_written(&w));
    if (w.base != small)
        free(w.base);
}

/* The fields up to the URLs, and then a declared step's name or a saga step's wait. */
static void take_plan_head(struct assent_bytes *r, size_t row_size, struct branch_plan *p)
{
    *p = (struct branch_plan){.row_size = row_size};
    p->format = row_take_u8(r);
    row_require(p->format >= PLAN_FORMAT && p->format <= PLAN_FORMAT_HEAD_WAIT);
    p->is_step = p->format == PLAN_FORMAT_STEP;
    p->registered_us = (int64_t)row_take_u64(r);
    p->timeout_ms = row_take_u32(r);
    p->name = row_take_bytes(r);
    for (uint64_t n = row_take_u8(r); n > 0; n--) {
        uint64_t op = row_take_u8(r);
        row_require(op >= SM_OP_CONFIRM && op < SM_OP_NR);
        if (p->forward == 0)
            p->forward = (enum sm_op)op;
        p->url[op] = row_take_bytes(r);
    }
    if (p->is_step)
        p->step = row_take_bytes(r);
    if (p->format == PLAN_FORMAT_HEAD_WAIT) {
        p->acknowledge_ms = row_take_u64(r);
        p->keep_result = row_take_u8(r) != 0;
    }
}

/* Does a prefix of STORE_PREFIX_BYTES contain all that take_plan_head() takes? */
static bool holds_plan_head(struct assent_bytes r)
{
    static_assert(1 + 8 + 4 + 4 + ASSENT_NAME_BYTES_MAX + 1 <= STORE_PREFIX_BYTES, "all but the URLs fits");
    const uint8_t format = row_take_u8(&r);
    row_take(&r, 8 + 4);
    row_take_bytes(&r);
    for (uint64_t n = row_take_u8(&r); n > 0; n--) {
        if (r.size < 1 + 4)
            return false;
        row_take_u8(&r);
        const uint32_t size = row_take_u32(&r);
        if (r.size < size)
            return false;
        row_take(&r, size);
    }
    if (format == PLAN_FORMAT_STEP) {
        const size_t size = r.size >= 4 ? row_take_u32(&r) : SIZE_MAX;
        return size <= r.size;
    }
    return format != PLAN_FORMAT_HEAD_WAIT || r.size >= PLAN_HEAD_WAIT_BYTES;
}

static void take_plan_rest(struct assent_bytes r, struct branch_plan *p)
{
    if (p->is_step)
        p->signing_key = row_take_bytes(&r);
    const uint64_t upper_ms = p->format == PLAN_FORMAT_LONG_WAIT ? row_take_u32(&r) : p->acknowledge_ms >> 32;
    p->headers = row_take_bytes(&r);
    p->payload = row_take_bytes(&r);
    uint8_t protocol = row_take_u8(&r);
    p->protocol_given = (protocol & 0x80) != 0;
    p->business_data = (protocol & PLAN_BUSINESS_DATA) != 0;
    p->keep_result = (protocol & PLAN_KEEP_RESULT) != 0;
    p->protocol = (enum sm_protocol)(protocol & PLAN_PROTOCOL);
    p->content.base64 = (protocol & PLAN_BASE64) != 0;
    p->content.tombstone = (protocol & PLAN_TOMBSTONE) != 0;
    p->content.has_key = (protocol & PLAN_HAS_KEY) != 0;
    retry_take(&r, &p->retry, RETRY_ALL);
    p->acknowledge_ms = upper_ms << 32 | row_take_u32(&r);
    if (p->content.has_key)
        p->content.key_base64 = row_take_bytes(&r);
    if (r.size > 0)
        p->statements = row_take_bytes(&r);
    p->try_options = sm_try_options_decode(p->statements);
    p->sources = r;
}

void branch_plan_decode(struct assent_bytes row, struct branch_plan *p)
{
    take_plan_head(&row, row.size, p);
    take_plan_rest(row, p);
}

bool branch_plan_load_if_small(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                               size_t bytes_max, struct branch_plan *p)
{
    struct store_key k;
    struct assent_bytes r;
    size_t size;
    branch_key(&k, xid, BRANCH_KEY_PLAN, ordinal);
    if (!store_get_prefix(store, STORE_BRANCHES, key_bytes(&k), &r, &size))
        return false;
    if (r.size < size && (size <= bytes_max || !holds_plan_head(r)))
        (void)store_get(store, STORE_BRANCHES, key_bytes(&k), &r);
    take_plan_head(&r, size, p);
    if (size <= bytes_max)
        take_plan_rest(r, p);
    return true;
}

bool branch_plan_load(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                      struct branch_plan *p)
{
    struct store_key k;
    branch_key(&k, xid, BRANCH_KEY_PLAN, ordinal);
    struct assent_bytes r;
    if (!store_get(store, STORE_BRANCHES, key_bytes(&k), &r))
        return false;
    branch_plan_decode(r, p);
    return true;
}

bool branch_plan_load_wait(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                           struct branch_plan *p)
{
    if (!branch_plan_load_if_small(store, xid, ordinal, STORE_PREFIX_BYTES, p))
        return false;
    const bool has_wait =
        p->row_size <= STORE_PREFIX_BYTES || p->forward != SM_OP_ACTION || p->format == PLAN_FORMAT_HEAD_WAIT;
    return has_wait || branch_plan_load(store, xid, ordinal, p);
}

bool sm_work_header(struct assent_bytes *headers, struct assent_bytes *name, struct assent_bytes *value)
{
    if (headers->size == 0)
        return false;
    *name = row_take_bytes(headers);
    *value = row_take_bytes(headers);
    return true;
}

/* "01" is the first one's name, if it has no other. */
bool branch_parse_default_name(struct assent_bytes name, uint32_t *ordinal)
{
    uint32_t n = 0;
    if (name.size < 2 || name.size > 5 || (name.size > 2 && name.base[0] == '0'))
        return false;
    for (size_t i = 0; i < name.size; i++) {
        if (name.base[i] < '0' || name.base[i] > '9')
            return false;
        n = n * 10 + (uint32_t)(name.base[i] - '0');
    }
    *ordinal = n - 1;
    return n > 0;
}

/* The plan at the place that its name says. */
static bool place_find(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                       uint32_t *ordinal, struct branch_plan *plan)
{
    return branch_parse_default_name(name, ordinal) && branch_plan_load(store, xid, *ordinal, plan) &&
           bytes_equal(plan->name, name);
}

bool branch_load(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                 uint32_t *ordinal, struct branch_plan *plan)
{
    return place_find(store, xid, name, ordinal, plan) ||
           (branch_find(store, xid, name, ordinal) && branch_plan_load(store, xid, *ordinal, plan));
}

static bool is_named_by_position(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                                 uint32_t *ordinal, struct branch_plan *head)
{
    return branch_parse_default_name(name, ordinal) && branch_plan_load_head(store, xid, *ordinal, head) &&
           bytes_equal(head->name, name);
}

static bool find_by_name(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                         uint32_t *ordinal)
{
    struct store_key k;
    name_key(&k, xid, name);
    struct assent_bytes value;
    if (!store_get(store, STORE_BRANCHES, key_bytes(&k), &value))
        return false;
    *ordinal = row_take_u32(&value);
    return true;
}

bool branch_load_head(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                      uint32_t *ordinal, struct branch_plan *plan)
{
    return is_named_by_position(store, xid, name, ordinal, plan) ||
           (find_by_name(store, xid, name, ordinal) && branch_plan_load_head(store, xid, *ordinal, plan));
}

static struct assent_bytes make_note_name(struct store_key *k, enum branch_note note,
                                          struct assent_bytes name)
{
    key_init(k);
    key_u8(k, (uint8_t)note);
    key_tail(k, name);
    return key_bytes(k);
}

static void put_by_name(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                        uint32_t value)
{
    uint8_t room[sizeof value];
    struct row_writer w = {room, 0, sizeof(room)};
    struct store_key k;
    row_put_u32(&w, value);
    name_key(&k, xid, name);
    usage_put(store, STORE_BRANCHES, key_bytes(&k), row_written(&w));
}

bool branch_find_note(struct store_txn *store, struct assent_bytes xid, enum branch_note note,
                      struct assent_bytes name, uint32_t *value)
{
    struct store_key k;
    return find_by_name(store, xid, make_note_name(&k, note, name), value);
}

void branch_put_note(struct store_txn *store, struct assent_bytes xid, enum branch_note note,
                     struct assent_bytes name, uint32_t value)
{
    struct store_key k;
    put_by_name(store, xid, make_note_name(&k, note, name), value);
}

bool branch_find(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name,
                 uint32_t *ordinal)
{
    struct branch_plan plan;
    return is_named_by_position(store, xid, name, ordinal, &plan) || find_by_name(store, xid, name, ordinal);
}

bool branch_headers_same(struct assent_bytes stored, const struct codec_node *map)
{
    struct assent_bytes name, value;
    for (uint32_t i = 0; i < codec_size(map); i++)
        if (!sm_work_header(&stored, &name, &value) ||
            !bytes_equal(name, codec_as_bytes(codec_key_at(map, i))) ||
            !bytes_equal(value, codec_as_bytes(codec_value_at(map, i))))
            return false;
    return stored.size == 0;
}

/* A branch from before feature level 2 has defaults where it names no value: it stays the same branch. */
static bool policy_same(const struct apply *a, const struct txn *t, const struct branch_plan *there,
                        const struct branch_plan *p)
{
    struct retry_policy filled = p->retry;
    if (a->level >= 2)
        retry_fill(&filled, p->retry_given, &t->retry);
    return retry_same(&there->retry, &filled) || retry_same(&there->retry, &p->retry);
}

bool branch_same(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal,
                 const struct branch_plan *p)
{
    struct branch_plan there;
    return branch_plan_load(a->txn, xid, ordinal, &there) && bytes_equal(there.name, p->name) &&
           there.timeout_ms == p->timeout_ms && there.forward == p->forward &&
           bytes_equal(there.url[p->forward], p->url[p->forward]) &&
           bytes_equal(there.url[p->forward + 1], p->url[p->forward + 1]) &&
           bytes_equal(there.url[SM_OP_TRY], p->url[SM_OP_TRY]) && there.protocol == p->protocol &&
           there.protocol_given == p->protocol_given && cut_wait_ms(&there) == cut_wait_ms(p) &&
           policy_same(a, t, &there, p) && bytes_equal(there.payload, p->payload) &&
           content_equal(&there.content, &p->content) &&
           statements_same(there.statements, p->statement_list) &&
           there.try_options.isolation == p->try_options.isolation && there.keep_result == p->keep_result &&
           result_sources_same(there.sources, p->source_list) &&
           branch_headers_same(there.headers, p->header_map);
}

void branch_add(struct apply *a, struct assent_bytes xid, struct txn *t, const struct branch_plan *plan)
{
    assert((t->status == TXN_ACTIVE || t->status == TXN_RUNNING) && t->branches < ASSENT_BRANCHES_MAX);
    uint32_t ordinal = t->branches++;
    struct branch_plan kept = *plan;
    if (a->level >= 2) /* before it the values that a branch did not name were the defaults */
        retry_fill(&kept.retry, plan->retry_given, &t->retry);
    plan_put(a, xid, ordinal, &kept);
    if (database_has(plan))
        txn_index_incarnation(a->txn, xid, t);
    uint32_t place;
    if (a->level < LEVEL_FEWER_ROWS || !branch_parse_default_name(plan->name, &place) || place != ordinal)
        put_by_name(a->txn, xid, plan->name, ordinal);
    t->keeps_results = t->keeps_results || plan->keep_result;
    if (plan->url[plan->forward].size > 0)
        t->confirmable++;
    if (plan->url[plan->forward + 1].size > 0)
        t->cancellable++;
}

void branch_plan_change(struct apply *a, struct assent_bytes xid, uint32_t ordinal,
                        const struct branch_plan *plan)
{
    plan_put(a, xid, ordinal, plan);
}

bool branch_remove_below(struct store_txn *store, struct assent_bytes xid, uint8_t kind, uint32_t rows)
{
    struct store_key prefix;
    key_init(&prefix);
    key_text(&prefix, xid);
    struct store_cursor c;
    store_cursor_open_prefix(&c, store, STORE_BRANCHES, key_bytes(&prefix));
    bool none = false;
    for (uint32_t i = 0; i < rows && !none; i++) {
        struct assent_bytes key;
        none = !store_cursor_seek(&c, key_bytes(&prefix), &key, NULL) || key.size <= prefix.size ||
               key.base[prefix.size] >= kind;
        if (none)
            break;
        struct store_key k;
        key_init(&k);
        key_tail(&k, key);
        usage_del(store, STORE_BRANCHES, key_bytes(&k));
    }
    store_cursor_close(&c);
    return none;
}
