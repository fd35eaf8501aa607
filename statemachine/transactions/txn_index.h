/* Finding transactions: by status and by business key in the order of their begin, and how many
 * there are.  Private to statemachine/.
 *
 *   TXN_INDEX  STATUS ns 0 status place    listings; place: created, xid without its namespace
 *                                          -> nothing, or the time of the decision of one that renews
 *   TXN_INDEX  BUSINESS ns 0 key 0 place   transactions of a business key
 *   TXN_INDEX  COUNT ns 0 mode status      -> how many; absent: none
 *   TXN_INDEX  OUTCOME ns 0 outcome place  those with an outcome other than TXN_OUTCOME_NONE
 *   TXN_INDEX  OUTCOME_COUNT outcome ns    -> how many; absent: none */
#ifndef STATEMACHINE_TXN_INDEX_H
#define STATEMACHINE_TXN_INDEX_H

#include "statemachine/transactions/txn.h"

/* Numbers are stored and never reused; 1 to 3 had neither namespaces nor places. */
enum txn_index_kind {
    TXN_INDEX_STATUS = 4,
    TXN_INDEX_COUNT = 5,
    TXN_INDEX_BUSINESS = 6,
    TXN_INDEX_OUTCOME = 7,
    TXN_INDEX_INCARNATION = 8, /* txn_incarnation.h */
    TXN_INDEX_OUTCOME_COUNT = 9,
    /* These exist only while a message is unfinished: ordering.h, outbox.h. */
    TXN_INDEX_QUEUE = 10,
    TXN_INDEX_KEY = 11,
    TXN_INDEX_BLOCKED = 12,
    TXN_INDEX_BLOCKED_COUNT = 13,
    TXN_INDEX_OUTBOX = 14,
    TXN_INDEX_DATE = 15,   /* process/dates.c */
    TXN_INDEX_RESTING = 16 /* process/move.h */
};

/* A transaction goes from one status (0: nowhere yet) to another (0: removed). */
void txn_index_move(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                    enum txn_status from, enum txn_status to);
/* It leaves the listings, and stays in the counts. */
void txn_unlist(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
/* Its outcome changes, or stays. */
void txn_index_outcome(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                       enum txn_outcome from, enum txn_outcome to);
/* How many transactions have this outcome, in a namespace or (`ns` NULL) in all. */
uint64_t txn_count_outcome(struct store_txn *store, const struct assent_bytes *ns, enum txn_outcome outcome);
/* The same for all outcomes, in a namespace. */
uint64_t txn_count_flagged(struct store_txn *store, struct assent_bytes ns);
/* How many transactions of a namespace have this mode and status; and of all
 * namespaces together. */
uint64_t txn_count(struct store_txn *store, struct assent_bytes ns, enum txn_mode mode,
                   enum txn_status status);
void txn_counts_all(struct store_txn *store, uint64_t counts[TXN_MODE_NR][TXN_STATUS_NR]);
/* How many ordering keys are blocked, in all namespaces (message/ordering.h). */
uint64_t txn_count_blocked_keys(struct store_txn *store);
/* When the oldest transaction that has not ended began, in any namespace; 0: all have ended. */
int64_t txn_oldest_unfinished_us(struct store_txn *store);
/* Since when any listed transaction may have written a guard row that it still needs; 0: none has. */
int64_t txn_find_oldest_need_us(struct store_txn *store);
/* Call `look` for transactions of a mode that have not ended, in any namespace, until it returns true.  It
 * writes nothing. */
typedef bool (*txn_look_fn)(void *data, struct store_txn *store, struct assent_bytes xid,
                            const struct txn *t);
bool txn_unfinished_find(struct store_txn *store, enum txn_mode mode, txn_look_fn look, void *data);
/* Find the first transaction with one of `statuses` (a bit each) at or after `from`, in the order of
 * namespace, status and place, and advance `from` past it.  An empty `from` is the start.  The store may be
 * written between calls.  False: none is left. */
bool txn_find_next(struct store_txn *store, uint32_t statuses, struct store_key *from, struct store_key *xid);
/* The statuses of transactions that have not ended, a bit each. */
uint32_t txn_unfinished(void);

/* The place of a transaction among those of its namespace, which never changes. */
struct txn_place {
    int64_t created_us;
    struct store_key name; /* its xid without the namespace */
};
/* As listings show it, "created.xid"; false: it is none. */
bool txn_place_read(struct assent_bytes text, struct txn_place *place);
void txn_place_write(struct apply *a, const struct txn_place *place);

/* What to walk; the texts and `after` are borrowed until the walk is closed. */
struct txn_range {
    struct assent_bytes ns;
    struct assent_bytes business_key; /* empty: by status */
    uint32_t statuses;                /* bit per status; not used with a business key or outcomes */
    uint32_t outcomes;                /* bit per outcome; 0: any; not used with a business key */
    bool newest;                      /* the youngest first */
    int64_t from_us, to_us;           /* created at or after, and before */
    const struct txn_place *after;    /* begin after this place; NULL: at the end of the range */
};
/* A walk in order of the places; nothing may be written before it is closed. */
struct txn_walk {
    struct txn_range range;
    uint32_t lanes;
    struct txn_lane {
        struct store_cursor cursor;
        struct store_key prefix;
        struct assent_bytes place; /* of the row it stands on */
        bool there;
    } lane[TXN_STATUS_NR];
    struct txn_lane *last; /* whose row was given last */
};
void txn_walk_open(struct txn_walk *w, struct store_txn *store, const struct txn_range *range);
void txn_walk_close(struct txn_walk *w);
/* The next one; `xid` as stored. */
bool txn_walk_next(struct txn_walk *w, struct txn_place *place, struct store_key *xid);

/* ---- pages of what a filter finds: txn_list.c ---- */

struct wait_filter;

/* Which transactions are meant; borrows from the command. */
struct txn_filter {
    struct txn_range range;
    struct txn_place after;                   /* where range.after points to, if it does */
    enum txn_mode mode;                       /* 0: any */
    struct assent_bytes business_type, error; /* empty: any */
    struct assent_bytes resource;             /* empty: any; else one of its branches is there */
    struct assent_bytes prefix;               /* of the xid or the business key */
    struct assent_bytes text;                 /* part of the reason or of the last error; empty: any */
    struct assent_bytes owner;                /* empty: any */
    struct assent_bytes kind;                 /* empty: any; else one of WORDS_KIND */
    struct assent_bytes process_name;         /* empty: any; else the name of a process */
    const struct wait_filter *waits;          /* of a query; NULL: any */
    bool failing;
    int64_t next_after_us; /* 0: any; else its next call is due later */
    const struct wall *wall;
    int64_t from_us, to_us; /* of the begin, in wall time; range has what may lie in between */
    uint32_t limit;
    uint32_t scanned_max;      /* rows one page may look at, so that a rare filter costs a bounded time */
    uint64_t branch_bytes_max; /* likewise, of the branches that it reads */
    uint64_t branches_max;     /* a page ends once its transactions have so many; 0: no limit */
};
/* Take the filter whose fields begin at `at`, in the order of QUERY_TXN_LIST.  INVALID. */
int txn_filter_parse(struct apply *a, uint32_t at, struct txn_filter *f);
/* Does the filter find this transaction, wherever its page begins?  `xid` as stored. */
bool txn_filter_matches(struct store_txn *store, const struct txn_filter *f, struct assent_bytes xid,
                        const struct txn *t);
/* Look at one page of rows: `found` is told of those that match, at most `limit`, and writes
 * nothing.  False: the page is the last one; else the following one begins after `next`. */
typedef void (*txn_found_fn)(void *data, struct assent_bytes xid, const struct txn *t);
bool txn_page(struct store_txn *store, const struct txn_filter *f, txn_found_fn found, void *data,
              struct txn_place *next);
/* A head's pairs, as one and many are shown; reason and error are cut at `text_max` bytes. */
uint32_t txn_count_head_pairs(const struct txn *t);
void txn_write_head(const struct apply *a, struct codec_writer *out, struct assent_bytes xid,
                    const struct txn *t, size_t text_max);

#endif /* STATEMACHINE_TXN_INDEX_H */
