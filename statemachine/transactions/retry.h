/* The retry policy: how long a failed call waits before the next one, and when it has failed
 * for good.  A transaction has one; a branch or step may have its own; a business type brings
 * one to its transactions.
 *
 * A new value of the policy is a position in each command that takes it (command.h), a row in
 * the schema (codec/commands/), and from there on only lines of this header and of retry.c.
 *
 * Private to statemachine/. */
#ifndef STATEMACHINE_RETRY_H
#define STATEMACHINE_RETRY_H

#include "common/codec/commands/transactions.h"
#include "statemachine/shared/apply.h"
#include "statemachine/store/row.h"

/* The n-th retry waits base * (factor / 100)^(n - 1), at most cap, less up to
 * jitter percent. */
struct retry_policy {
    uint64_t base_ms, cap_ms;
    uint32_t factor, jitter; /* percent */
    uint32_t limit;          /* failed calls after which it has failed for good; 0: never */
};
/* The values where nobody names one. */
extern const struct retry_policy retry_default;

/* Where the values are among the fields of a command, a branch or a step. */
struct retry_fields {
    uint32_t base_ms, cap_ms, factor, jitter;
    uint32_t limit; /* RETRY_NO_FIELD: there is none */
};
#define RETRY_NO_FIELD UINT32_MAX
/* Of a command that begins a transaction; `options`: where enum txn_option begins in it. */
#define RETRY_OF_TXN(options)                                                                                \
    ((struct retry_fields){TXN_BEGIN_RETRY_BASE_MS, TXN_BEGIN_RETRY_CAP_MS, (options) + OPTION_RETRY_FACTOR, \
                           (options) + OPTION_RETRY_JITTER, RETRY_NO_FIELD})
/* Of a branch or step; `options`: where enum branch_option begins in it. */
#define RETRY_OF_BRANCH(options)                                                                             \
    ((struct retry_fields){(options) + BRANCH_OPTION_RETRY_BASE_MS, (options) + BRANCH_OPTION_RETRY_CAP_MS,  \
                           (options) + BRANCH_OPTION_RETRY_FACTOR, (options) + BRANCH_OPTION_RETRY_JITTER,   \
                           (options) + BRANCH_OPTION_RETRY_LIMIT})
/* Pairs of positions: a value among the fields of BUSINESS_PUT, and in the command that begins
 * the type's transactions. */
#define RETRY_OF_BUSINESS(options)                                                                           \
    {BUSINESS_PUT_RETRY_BASE_MS, TXN_BEGIN_RETRY_BASE_MS},                                                   \
        {BUSINESS_PUT_RETRY_CAP_MS, TXN_BEGIN_RETRY_CAP_MS},                                                 \
        {BUSINESS_PUT_RETRY_FACTOR, (options) + OPTION_RETRY_FACTOR},                                        \
    {                                                                                                        \
        BUSINESS_PUT_RETRY_JITTER, (options) + OPTION_RETRY_JITTER                                           \
    }

/* Take the policy from `args`; values that are absent there come from `absent`.  INVALID: out
 * of range. */
int retry_parse(struct apply *a, const struct codec_node *args, struct retry_fields at,
                const struct retry_policy *absent, struct retry_policy *r);
/* Which values `args` names, a bit each in the order of struct retry_fields, without the limit. */
uint32_t retry_given(const struct codec_node *args, struct retry_fields at);
/* Take the values that `given` leaves out from another policy, but the limit.  When it leaves out all, `r`
 * stays no policy. */
void retry_fill(struct retry_policy *r, uint32_t given, const struct retry_policy *from);
/* Take another first wait, which the cap follows when it is smaller. */
void retry_base_set(struct retry_policy *r, uint64_t base_ms);

/* The policy in a stored row.  A branch's plan has all of it in one place, a transaction's head
 * has two parts of it in two. */
enum retry_part {
    RETRY_TIMES = 1,    /* base, cap */
    RETRY_PERCENTS = 2, /* factor, jitter */
    RETRY_LIMIT = 4,
    RETRY_ALL = 7
};
#define RETRY_ALL_BYTES (8 + 8 + 4 + 4 + 4)
void retry_put(struct row_writer *w, const struct retry_policy *r, enum retry_part parts);
void retry_take(struct assent_bytes *row, struct retry_policy *r, enum retry_part parts);

bool retry_same(const struct retry_policy *a, const struct retry_policy *b);
/* Write the pairs that show it: all values but the limit, which is a branch's alone. */
#define RETRY_PAIRS 4
void retry_show(struct codec_writer *out, const struct retry_policy *r);

/* The wait before the call that follows failed call number `attempt`, in microseconds.  `seed`
 * spreads the jitter and is the same on every replica. */
int64_t retry_wait_us(const struct retry_policy *r, uint32_t attempt, uint64_t seed);

#endif /* STATEMACHINE_RETRY_H */
