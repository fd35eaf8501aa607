/* The operator's limits on the calls to URL prefixes.  Apply only stores them; the leader's executor enforces
 * them.
 *
 *   META "call_limits"  -> format, revision, then prefix, concurrency and rate of each, ordered by prefix */
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/broker_url.h"
#include "common/codec/service_url.h"
#include "statemachine/admin/call_limits.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/sm.h"

#define LIMITS_FORMAT 1

static const char limits_key[] = "call_limits";

struct limits {
    uint32_t n;
    struct sm_call_limit rows[SM_CALL_LIMITS_MAX];
};

/* The encoded limits, borrowed from the store.  Returns their revision; 0: there are none. */
static uint64_t read_row(struct store_txn *store, struct assent_bytes *row)
{
    if (!store_get(store, STORE_META, bytes_of(limits_key), row)) {
        row->size = 0;
        return 0;
    }
    uint8_t format = row_take_u8(row);
    assert(format == LIMITS_FORMAT);
    return row_take_u64(row);
}

static uint32_t load_limits(struct store_txn *store, struct sm_call_limit *out)
{
    struct assent_bytes row;
    uint32_t n = 0;
    for (read_row(store, &row); row.size > 0; n++) {
        assert(n < SM_CALL_LIMITS_MAX);
        out[n].prefix = row_take_bytes(&row);
        out[n].concurrency = row_take_u32(&row);
        out[n].rate = row_take_u32(&row);
    }
    return n;
}

uint64_t sm_call_limits_revision(struct sm *sm)
{
    struct assent_bytes row;
    return read_row(sm_read(sm), &row);
}

uint32_t sm_call_limits(struct sm *sm, struct sm_call_limit out[SM_CALL_LIMITS_MAX])
{
    return load_limits(sm_read(sm), out);
}

static void save_limits(struct apply *a, const struct limits *l)
{
    size_t room = 1 + 8;
    for (uint32_t i = 0; i < l->n; i++)
        room += row_bytes_size(l->rows[i].prefix) + 4 + 4;
    struct row_writer w = {malloc(room), 0, room};
    assert(w.base != NULL);
    row_put_u8(&w, LIMITS_FORMAT);
    row_put_u64(&w, a->token);
    for (uint32_t i = 0; i < l->n; i++) {
        row_put_bytes(&w, l->rows[i].prefix);
        row_put_u32(&w, l->rows[i].concurrency);
        row_put_u32(&w, l->rows[i].rate);
    }
    store_put(a->txn, STORE_META, bytes_of(limits_key), row_written(&w));
    free(w.base);
}

/* The position of the prefix, or where it belongs. */
static uint32_t find_limit(const struct limits *l, struct assent_bytes prefix, bool *found)
{
    uint32_t i = 0;
    for (; i < l->n; i++) {
        const struct assent_bytes p = l->rows[i].prefix;
        const int order = memcmp(p.base, prefix.base, p.size < prefix.size ? p.size : prefix.size);
        if (order > 0 || (order == 0 && p.size >= prefix.size))
            break;
    }
    *found = i < l->n && bytes_equal(l->rows[i].prefix, prefix);
    return i;
}

int call_limit_parse_prefix(struct apply *a, char text[CALL_LIMIT_PREFIX_BYTES_MAX + 1])
{
    static const char *const schemes[] = {"http://", "https://", "grpc://", "grpcs://"};
    const struct assent_bytes given = arg_bytes(a->command, CALL_LIMIT_PREFIX);
    uint32_t slashes = 0;
    bool plain = true;
    assert(given.size <= CALL_LIMIT_PREFIX_BYTES_MAX);
    for (size_t i = 0; i < given.size; i++) {
        const uint8_t b = given.base[i];
        slashes += b == '/';
        text[i] = (char)(slashes < 3 && b >= 'A' && b <= 'Z' ? b - 'A' + 'a' : b);
        plain =
            plain && b > ' ' && b != 0x7f && b != '?' && b != '#' && b != '*' && (b != '@' || slashes > 2);
    }
    text[given.size] = 0;
    if (!plain)
        return refuse(a, ASSENT_INVALID, "prefix: no credentials, query, fragment, wildcard or white space");
    if (a->level >= LEVEL_DISCOVERY && service_url_classify(given) != SERVICE_NONE)
        return ASSENT_OK;
    if (a->level >= LEVEL_BROKERS && broker_url_is(bytes_of(text)) &&
        strchr("/", strstr(text, "://")[3]) == NULL)
        return ASSENT_OK; /* the name of a resource follows the scheme */
    for (size_t i = 0; i < sizeof(schemes) / sizeof(schemes[0]); i++) {
        const size_t size = strlen(schemes[i]);
        if (given.size > size && memcmp(text, schemes[i], size) == 0 && text[size] != '/')
            return ASSENT_OK;
    }
    return refuse(a, ASSENT_INVALID,
                  "prefix: must begin with http://, https://, grpc:// or grpcs:// and a host");
}

static void write_limit(struct codec_writer *out, const struct sm_call_limit *limit)
{
    codec_map(out, 3);
    codec_pair_text(out, "prefix", limit->prefix);
    codec_pair_uint(out, "concurrency", limit->concurrency);
    codec_pair_uint(out, "ratePerSecond", limit->rate);
}

/* Replaces the limit of that prefix, if there is one. */
int call_limit_put(struct apply *a)
{
    char text[CALL_LIMIT_PREFIX_BYTES_MAX + 1], subject[sizeof(text) + 64];
    struct limits l;
    bool found;
    int rv = call_limit_parse_prefix(a, text);
    if (rv != ASSENT_OK)
        return rv;
    const struct sm_call_limit limit = {.prefix = bytes_of(text),
                                        .concurrency =
                                            (uint32_t)arg_uint(a->command, CALL_LIMIT_PUT_CONCURRENCY, 0),
                                        .rate = (uint32_t)arg_uint(a->command, CALL_LIMIT_PUT_RATE, 0)};
    if (limit.concurrency == 0 && limit.rate == 0)
        return refuse(a, ASSENT_INVALID, "concurrency, ratePerSecond: give at least one above 0");
    l.n = load_limits(a->txn, l.rows);
    const uint32_t i = find_limit(&l, limit.prefix, &found);
    if (!found && l.n == SM_CALL_LIMITS_MAX)
        return refuse(a, ASSENT_LIMIT, "there are %d call limits already", SM_CALL_LIMITS_MAX);
    if (!found)
        memmove(l.rows + i + 1, l.rows + i, (l.n++ - i) * sizeof(*l.rows));
    l.rows[i] = limit;
    save_limits(a, &l);
    snprintf(subject, sizeof(subject), "concurrency %u, ratePerSecond %u: %s", limit.concurrency, limit.rate,
             text);
    audit_act(a, "call_limit_put", (struct assent_bytes){NULL, 0}, bytes_of(subject), CALL_LIMIT_PUT_BY);
    write_limit(a->out, &limit);
    return ASSENT_OK;
}

int call_limit_remove(struct apply *a)
{
    char text[CALL_LIMIT_PREFIX_BYTES_MAX + 1];
    struct limits l;
    bool found;
    int rv = call_limit_parse_prefix(a, text);
    if (rv != ASSENT_OK)
        return rv;
    l.n = load_limits(a->txn, l.rows);
    const uint32_t i = find_limit(&l, bytes_of(text), &found);
    if (!found)
        return refuse(a, ASSENT_NOT_FOUND, "no call limit has this prefix");
    write_limit(a->out, &l.rows[i]);
    memmove(l.rows + i, l.rows + i + 1, (--l.n - i) * sizeof(*l.rows));
    save_limits(a, &l);
    audit_act(a, "call_limit_remove", (struct assent_bytes){NULL, 0}, bytes_of(text), CALL_LIMIT_REMOVE_BY);
    return ASSENT_OK;
}

int query_call_limits(struct apply *a)
{
    struct limits l;
    l.n = load_limits(a->txn, l.rows);
    codec_map(a->out, 1);
    codec_cstr(a->out, "limits");
    codec_list(a->out, l.n);
    for (uint32_t i = 0; i < l.n; i++)
        write_limit(a->out, &l.rows[i]);
    return ASSENT_OK;
}
