/* The retry policy: taken from commands, kept in rows, compared, applied. */
#include "statemachine/transactions/retry.h"

#include "common/codec/values.h"
#include "common/planted.h"

const struct retry_policy retry_default = {.base_ms = 100, .cap_ms = 30000, .factor = 200};

static uint64_t value(const struct codec_node *args, uint32_t at, uint64_t absent)
{
    const struct codec_node *n = at != RETRY_NO_FIELD ? codec_at(args, at) : NULL;
    return codec_kind(n) == CODEC_UINT ? codec_as_uint(n) : absent;
}

int retry_parse(struct apply *a, const struct codec_node *args, struct retry_fields at,
                const struct retry_policy *absent, struct retry_policy *r)
{
    *r = (struct retry_policy){
        .base_ms = value(args, at.base_ms, absent->base_ms),
        .cap_ms = value(args, at.cap_ms, absent->cap_ms),
        .factor = (uint32_t)value(args, at.factor, absent->factor),
        .jitter = (uint32_t)value(args, at.jitter, absent->jitter),
        .limit = (uint32_t)value(args, at.limit, absent->limit),
    };
    if (r->base_ms == 0 || r->base_ms > RETRY_MS_MAX || r->cap_ms == 0 || r->cap_ms > RETRY_MS_MAX)
        return refuse(a, ASSENT_INVALID, "retryBaseMs, retryCapMs: 1 millisecond to one day");
    if (r->factor < RETRY_FACTOR_MIN || r->factor > RETRY_FACTOR_MAX || r->jitter > RETRY_JITTER_MAX)
        return refuse(a, ASSENT_INVALID,
                      "retryFactor: 100 to 1000 percent; retryJitter: at most 100 percent");
    return ASSENT_OK;
}

uint32_t retry_given(const struct codec_node *args, struct retry_fields at)
{
    const uint32_t fields[] = {at.base_ms, at.cap_ms, at.factor, at.jitter};
    uint32_t given = 0;
    for (uint32_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
        if (codec_kind(codec_at(args, fields[i])) == CODEC_UINT)
            given |= 1u << i;
    return given;
}

void retry_fill(struct retry_policy *r, uint32_t given, const struct retry_policy *from)
{
    if (given == 0)
        return;
    if (!(given & 1))
        r->base_ms = from->base_ms;
    if (!(given & 2))
        r->cap_ms = from->cap_ms;
    if (!(given & 4))
        r->factor = from->factor;
    if (!(given & 8))
        r->jitter = from->jitter;
}

void retry_base_set(struct retry_policy *r, uint64_t base_ms)
{
    if (base_ms == r->base_ms)
        return;
    r->base_ms = base_ms < RETRY_MS_MAX ? base_ms : RETRY_MS_MAX;
    if (r->cap_ms < r->base_ms)
        r->cap_ms = r->base_ms;
}

void retry_put(struct row_writer *w, const struct retry_policy *r, enum retry_part parts)
{
    if (parts & RETRY_TIMES) {
        row_put_u64(w, r->base_ms);
        row_put_u64(w, r->cap_ms);
    }
    if (parts & RETRY_PERCENTS) {
        row_put_u32(w, r->factor);
        row_put_u32(w, r->jitter);
    }
    if (parts & RETRY_LIMIT)
        row_put_u32(w, r->limit);
}

void retry_take(struct assent_bytes *row, struct retry_policy *r, enum retry_part parts)
{
    if (parts & RETRY_TIMES) {
        r->base_ms = row_take_u64(row);
        r->cap_ms = row_take_u64(row);
    }
    if (parts & RETRY_PERCENTS) {
        r->factor = row_take_u32(row);
        r->jitter = row_take_u32(row);
    }
    if (parts & RETRY_LIMIT)
        r->limit = row_take_u32(row);
}

bool retry_same(const struct retry_policy *a, const struct retry_policy *b)
{
    return a->base_ms == b->base_ms && a->cap_ms == b->cap_ms && a->factor == b->factor &&
           a->jitter == b->jitter && a->limit == b->limit;
}

void retry_show(struct codec_writer *out, const struct retry_policy *r)
{
    codec_pair_uint(out, "retryBaseMs", r->base_ms);
    codec_pair_uint(out, "retryCapMs", r->cap_ms);
    codec_pair_uint(out, "retryFactor", r->factor);
    codec_pair_uint(out, "retryJitter", r->jitter);
}

/* A number of 64 bits that looks random.  Any hash would do that is the same on
 * all replicas. */
static uint64_t spread(uint64_t x)
{
    x ^= x >> 33; /* the finalizer of MurmurHash3 */
    x *= UINT64_C(0xff51afd7ed558ccd);
    x ^= x >> 33;
    x *= UINT64_C(0xc4ceb9fe1a85ec53);
    return x ^ x >> 33;
}

int64_t retry_wait_us(const struct retry_policy *r, uint32_t attempt, uint64_t seed)
{
    uint64_t us = r->base_ms * 1000, cap_us = r->cap_ms * 1000;
    for (uint32_t i = 0; i < attempt && us < cap_us && r->factor > 100; i++)
        us = us * r->factor / 100;
    us = us < cap_us ? us : cap_us;
    if (r->jitter > 0)
        us -= us / 100 * r->jitter * (spread(seed + attempt) % 1024) / 1024;
    if (PLANTED(REPLICA_OF_ITS_OWN)) {
        static uint64_t waits;
        us += ++waits % 7;
    }
    return (int64_t)(us > 0 ? us : 1);
}
