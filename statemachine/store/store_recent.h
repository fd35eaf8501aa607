/* Rows that were written lately, in memory until LMDB gets them.
 *
 * Some rows change several times within milliseconds, and those of due work are gone again by then.  So LMDB
 * gets them when its write transaction ends, each once and as it is by then.  Of a row that is not here LMDB
 * knows best. */
#ifndef STATEMACHINE_STORE_RECENT_H
#define STATEMACHINE_STORE_RECENT_H

#include <stdbool.h>

#include "statemachine/store/store.h"

enum recent_state {
    RECENT_UNKNOWN, /* ask LMDB */
    RECENT_SAME,    /* as LMDB has it */
    RECENT_PUT,     /* LMDB has to get it */
    RECENT_GONE     /* the same of its end; LMDB may never have had it */
};

struct recent_row {
    uint64_t hash; /* store_hash() of the key, with the number of the table + 1 */
    const uint8_t *value;
    uint32_t value_size;
    uint16_t key_size;
    uint8_t table, state;
    uint16_t next; /* of its table's changed ones; 0: none */
    bool listed;   /* among them */
    uint8_t key[];
};

struct recent;

/* NULL: out of memory. */
struct recent *recent_open(void);
void recent_close(struct recent *r);
/* Are rows of this table kept here? */
bool recent_keeps(enum store_table table);

/* `value`, of a row that is there, is borrowed until the row changes or recent_clear(). */
enum recent_state recent_get(const struct recent *r, enum store_table table, struct assent_bytes key,
                             struct assent_bytes *value);
/* Copies.  False: there is no room, and LMDB has to get it at once. */
bool recent_put(struct recent *r, enum store_table table, struct assent_bytes key, struct assent_bytes value);
/* Likewise; for a row that is known there always is. */
bool recent_del(struct recent *r, enum store_table table, struct assent_bytes key);
/* LMDB gets a change of this row at once. */
void recent_forget(struct recent *r, enum store_table table, struct assent_bytes key);
/* The next row of the table that LMDB has to get, PUT or GONE; from now on it counts as given.  NULL: there
 * is none. */
const struct recent_row *recent_take(struct recent *r, enum store_table table, enum recent_state *state);
/* How many are known. */
uint32_t recent_rows(const struct recent *r);
/* Forget all. */
void recent_clear(struct recent *r);

#endif /* STATEMACHINE_STORE_RECENT_H */
