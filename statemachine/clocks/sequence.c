/* Dense sequences: consecutive numbers under a name, none left out, none given twice.
 *
 * Unlike a timestamp oracle the last number is in the log with every call, so a failover leaves
 * no gap; and with a session or an Idempotency-Key a retry gets the numbers it got before. */
#include "statemachine/clocks/scope.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/usage.h"
#include "statemachine/store/row.h"

int sequence_next(struct apply *a)
{
    struct store_key k;
    uint64_t last;
    struct assent_bytes name = scope_load_counter(a, STORE_SEQUENCES, &k, &last);
    uint64_t count = arg_uint(a->command, SEQUENCE_NEXT_COUNT, 1);
    if (count == 0)
        return refuse(a, ASSENT_INVALID, "count must be at least 1");
    if (count > INT64_MAX - last)
        return ASSENT_OVERFLOW;
    uint8_t room[8];
    struct row_writer w = {room, 0, sizeof room};
    row_put_u64(&w, last + count);
    usage_put(a->txn, STORE_SEQUENCES, name, row_written(&w));
    codec_map(a->out, 3);
    codec_pair_text(a->out, "name", scoped_name(name, NULL));
    codec_pair_uint(a->out, "first", last + 1);
    codec_pair_uint(a->out, "last", last + count);
    return ASSENT_OK;
}

/* A sequence that nobody has used is at 0, or at the margin of a restore. */
int query_sequence(struct apply *a)
{
    struct store_key k;
    uint64_t last;
    struct assent_bytes name = scope_load_counter(a, STORE_SEQUENCES, &k, &last);
    codec_map(a->out, 2);
    codec_pair_text(a->out, "name", scoped_name(name, NULL));
    codec_pair_uint(a->out, "last", last);
    return ASSENT_OK;
}
