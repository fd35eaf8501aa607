/* What cache.c, which owns the entries, shares with cache_search.c. */
#ifndef STATEMACHINE_CACHE_PRIVATE_H
#define STATEMACHINE_CACHE_PRIVATE_H

#include <assert.h>
#include <bsd/sys/tree.h>
#include <string.h>
#include <sys/queue.h>

#include "common/codec/bytes.h"
#include "statemachine/store/cache.h"

/* A key with its keyspace.  It has space for a zero byte more, which makes it the next possible key. */
struct full_key {
    uint32_t size;
    uint8_t bytes[1 + STORE_KEY_MAX + 2];
};

struct cache_entry {
    struct cache_entry *next; /* in its bucket */
    uint64_t hash;
    struct assent_bytes key;
    struct value *value; /* NULL: absent */
    TAILQ_ENTRY(cache_entry) list;
    bool dirty;
    bool staged;  /* dirty, and unchanged since it went into the batch that is being written */
    bool stored;  /* RocksDB may have a value */
    bool ordered; /* it is in the tree */
    RB_ENTRY(cache_entry) tree;
};
RB_HEAD(cache_tree, cache_entry);
TAILQ_HEAD(cache_list, cache_entry);

struct keyspace {
    struct cache_list dirty;  /* those that are not in the tree come last */
    struct cache_tree tree;   /* dirty entries, added when a search needs them */
    uint64_t staged_n;        /* entries in the last batch */
    struct cache_entry *last; /* used most recently; may be NULL */
    struct seeks *seeks;      /* NULL until the first search */
    struct vacancy *vacancy;  /* NULL until the first miss */
};

struct cache {
    struct rocks *rocks;
    const struct rocks_snapshot *snapshot;
    struct values *values;
    struct cache_entry **buckets;
    size_t buckets_n, entries_n;
    struct cache_list clean; /* oldest first */
    uint64_t clean_bytes, clean_bytes_max, dirty_bytes;
    uint64_t staged_bytes; /* part of dirty_bytes */
    bool writes;           /* a batch is being written */
    uint64_t generation;   /* counts the writes to RocksDB */
    struct keyspace keyspaces[KEYSPACE_NR];
};

static inline struct assent_bytes full_key_make(struct full_key *full, unsigned keyspace,
                                                struct assent_bytes key)
{
    assert(keyspace < KEYSPACE_NR && key.size < sizeof full->bytes);
    full->size = 1 + (uint32_t)key.size;
    full->bytes[0] = (uint8_t)keyspace;
    if (key.size > 0)
        memcpy(full->bytes + 1, key.base, key.size);
    return (struct assent_bytes){full->bytes, full->size};
}

static inline struct assent_bytes view_key(const struct full_key *key)
{
    return (struct assent_bytes){key->bytes, key->size};
}

static inline void copy_key(struct full_key *to, struct assent_bytes key)
{
    assert(key.size < sizeof to->bytes);
    to->size = (uint32_t)key.size;
    memcpy(to->bytes, key.base, key.size);
}

/* cache.c; keys have their keyspace.  NULL: there is no such entry. */
struct cache_entry *cache_find_entry(struct cache *cache, struct assent_bytes key);
/* The first dirty one at or after `from`, or the last before it. */
struct cache_entry *cache_seek_entry(struct keyspace *keyspace, struct assent_bytes from, bool forward);
struct cache_entry *cache_step_entry(struct cache_entry *entry, bool forward);
/* Add what RocksDB has for a key that has no entry.  Takes `value`; may evict other entries. */
struct cache_entry *cache_add_entry(struct cache *cache, struct assent_bytes key, struct value *value);

/* cache_search.c */
/* The key gets a value. */
void seeks_note_key(struct seeks *seeks, struct assent_bytes key);

#endif /* STATEMACHINE_CACHE_PRIVATE_H */
