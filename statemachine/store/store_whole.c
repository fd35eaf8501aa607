/* Is the file of a store whole that nobody closed?  Also while it is used.
 *
 * A process that is killed leaves what it gave the kernel; a machine that loses its power leaves any
 * mixture of old and new pages, each of which may look right.  So the file is read as LMDB would read
 * it, but trusting nothing: every page that the newest state names is there once and leads in the order
 * of its keys to rows that match their checks, no page of the free list is among them, and the checks
 * of all rows add up to the sum that was committed with them (store_share()).
 *
 * The layout is that of LMDB 0.9, data version 1, which never changes; numbers are the machine's own.
 *   page      u64 number, u16 (unused), u16 flags, u16 end of the offsets, u16 start of the nodes, offsets
 *   overflow  u64 number, u16 (unused), u16 flags, u32 pages, bytes
 *   node      u16 low, u16 high, u16 flags, u16 key size, key, data; of a branch low, high and flags are
 *             the number of the page below, else low and high are the size of the data
 *   meta      (a page's head) u32 magic, u32 version, u64, u64, trees of free pages and of names,
 *             u64 last page, u64 transaction; even ones are kept in the first page, odd ones in the second */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "statemachine/store/store_private.h"

#define MAGIC       0xBEEFC0DEu
#define VERSION     1u
#define HEAD        16u
#define NODE_HEAD   8u
#define BRANCH      1u
#define LEAF        2u
#define OVERFLOW    4u
#define META        8u
#define BIG         1u /* flags of a node: its data lies in overflow pages */
#define TREE        2u /* its data is a tree */
#define INTEGER_KEY 8u /* flag of the tree of free pages */
#define NO_PAGE     UINT64_MAX
#define DEPTH_MAX   32u
#define PAGE_MIN    512u
#define PAGE_MAX    65536u
#define AHEAD_BYTES (128 * 1024) /* the system reads no more than this ahead at a time */
/* Pages that a transaction took at the end of the file and no longer needed were never written. */
#define UNWRITTEN_MAX (1u << 20)
/* Of beginning to read while nobody commits, which takes microseconds. */
#define PIN_TRIES 1000

/* As LMDB stores it. */
struct tree {
    uint32_t pad;
    uint16_t flags, depth;
    uint64_t branches, leaves, overflows, entries, root;
};
static_assert(sizeof(struct tree) == 48, "LMDB's MDB_db");

struct meta {
    uint32_t magic, version;
    uint64_t address, map_size;
    struct tree free, names;
    uint64_t last_page, transaction;
};
static_assert(sizeof(struct meta) == 136, "LMDB's MDB_meta");

struct node {
    struct assent_bytes key, data;
    uint16_t flags;
    uint64_t page; /* of a branch */
};

enum kind { ROWS, NAMES, FREE };

struct file {
    int fd;
    const atomic_bool *stop; /* set: say no, and soon; NULL: never */
    uint32_t page_size;
    uint64_t pages; /* in use, as the newest meta page says */
    uint8_t *seen;  /* a bit for each */
    uint8_t *big;   /* the data of the newest node with overflow pages */
    size_t big_size;
    bool starved; /* the process had no memory for the look, which says nothing about the file */
    struct tree tables[STORE_TABLE_NR], sum_tree;
    bool named[STORE_TABLE_NR], summed;
    uint64_t sum, sum_kept;
};

struct walk {
    struct file *file;
    enum kind kind;
    int table;              /* of ROWS; STORE_TABLE_NR: the one that holds the sum */
    struct tree want, have; /* what the tree says of itself; what there was */
    struct store_key last;
    bool bound;    /* `last` is not a row but the least that the next one may be */
    uint8_t *room; /* a page for each level */
};

/* As realloc(). */
static void *room(struct file *f, void *old, size_t size)
{
    void *base = realloc(old, size);
    f->starved = f->starved || base == NULL;
    return base;
}

/* ---- pages ---- */

static bool read_at(const struct file *f, uint64_t at, void *to, size_t size)
{
    for (size_t got = 0; got < size;) {
        ssize_t n = pread(f->fd, (uint8_t *)to + got, size - got, (off_t)(at + got));
        if (n <= 0)
            return false;
        got += (size_t)n;
    }
    return true;
}

/* False: there is no such page, or it is in use already. */
static bool take_page(struct file *f, uint64_t page)
{
    if (page < 2 || page >= f->pages || (f->seen[page / 8] >> page % 8 & 1) != 0)
        return false;
    f->seen[page / 8] = (uint8_t)(f->seen[page / 8] | 1u << page % 8);
    return true;
}

static uint16_t u16_at(const uint8_t *p)
{
    uint16_t v;
    memcpy(&v, p, sizeof v);
    return v;
}

static uint64_t u64_at(const uint8_t *p)
{
    uint64_t v;
    memcpy(&v, p, sizeof v);
    return v;
}

static bool node_at(const struct file *f, const uint8_t *page, uint32_t i, bool branch, struct node *out)
{
    uint32_t at = u16_at(page + HEAD + 2 * i), first = u16_at(page + 14);
    if (at < first || at + NODE_HEAD > f->page_size)
        return false;
    const uint8_t *p = page + at;
    uint32_t low = u16_at(p), high = u16_at(p + 2), key_size = u16_at(p + 6),
             left = f->page_size - at - NODE_HEAD;
    out->flags = u16_at(p + 4);
    out->key = (struct assent_bytes){p + NODE_HEAD, key_size};
    out->page = low | (uint64_t)high << 16 | (uint64_t)out->flags << 32;
    if (key_size > left || key_size > STORE_KEY_MAX)
        return false;
    if (branch)
        return true;
    size_t size = low | (size_t)high << 16;
    out->data = (struct assent_bytes){p + NODE_HEAD + key_size, size};
    return left - key_size >= ((out->flags & BIG) != 0 ? sizeof(uint64_t) : size);
}

/* Read the data of a node that lies in pages of its own. */
static bool take_big(struct walk *w, struct node *n)
{
    struct file *f = w->file;
    uint8_t head[HEAD];
    uint32_t pages;
    uint64_t page = u64_at(n->data.base);
    if (page >= f->pages || !read_at(f, page * f->page_size, head, sizeof head))
        return false;
    memcpy(&pages, head + 12, sizeof pages);
    if (u64_at(head) != page || u16_at(head + 10) != OVERFLOW || pages > f->pages - page ||
        (uint64_t)pages * f->page_size < HEAD + n->data.size)
        return false;
    for (uint64_t i = 0; i < pages; i++)
        if (!take_page(f, page + i))
            return false;
    if (n->data.size > f->big_size) {
        uint8_t *larger = room(f, f->big, n->data.size);
        if (larger == NULL)
            return false;
        f->big = larger;
        f->big_size = n->data.size;
    }
    w->have.overflows += pages;
    n->data.base = f->big;
    return read_at(f, page * f->page_size + HEAD, f->big, n->data.size);
}

/* ---- what is in the leaves ---- */

static int table_named(struct assent_bytes name)
{
    for (int t = 0; t < STORE_TABLE_NR; t++)
        if (strlen(store_table_name((enum store_table)t)) == name.size &&
            memcmp(store_table_name((enum store_table)t), name.base, name.size) == 0)
            return t;
    return -1;
}

static bool take_name(struct file *f, const struct node *n)
{
    int table = table_named(n->key);
    struct tree *to = table >= 0 ? &f->tables[table] : &f->sum_tree;
    bool known = table >= 0 ||
                 (n->key.size == sizeof STORE_SUM - 1 && memcmp(n->key.base, STORE_SUM, n->key.size) == 0);
    if (!known || n->data.size != sizeof *to)
        return false;
    memcpy(to, n->data.base, sizeof *to);
    if (table >= 0)
        f->named[table] = true;
    return to->flags == 0;
}

/* Transaction -> how many pages it freed, and their numbers. */
static bool take_free(struct file *f, const struct node *n)
{
    const uint8_t *p = n->data.base;
    if (n->key.size != sizeof(uint64_t) || n->data.size < sizeof(uint64_t) ||
        u64_at(p) > n->data.size / sizeof(uint64_t) - 1)
        return false;
    for (uint64_t left = u64_at(p); left > 0; left--)
        if (!take_page(f, u64_at(p + left * sizeof(uint64_t))))
            return false;
    return true;
}

static bool take_row(struct walk *w, const struct node *n)
{
    struct file *f = w->file;
    MDB_val key = {n->key.size, (void *)(uintptr_t)n->key.base};
    MDB_val value = {n->data.size, (void *)(uintptr_t)n->data.base};
    uint32_t check;
    if (w->table == STORE_TABLE_NR) {
        f->summed = n->data.size == sizeof f->sum_kept;
        f->sum_kept = f->summed ? u64_at(n->data.base) : 0;
        return f->summed;
    }
    if (!store_row_whole((enum store_table)w->table, key, &value))
        return false;
    memcpy(&check, n->data.base + value.mv_size, sizeof check);
    f->sum += store_share(check);
    return true;
}

/* ---- trees ---- */

static int compare(const struct walk *w, struct assent_bytes a, struct assent_bytes b)
{
    if (w->kind == FREE && a.size == sizeof(uint64_t) && b.size == sizeof(uint64_t))
        return (u64_at(a.base) > u64_at(b.base)) - (u64_at(a.base) < u64_at(b.base));
    int order = memcmp(a.base, b.base, a.size < b.size ? a.size : b.size);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

/* Keys rise; a branch's key lies above what is on its left, and not above what is on its right. */
static bool in_order(struct walk *w, struct assent_bytes key, bool bound)
{
    int order = w->last.size > 0 ? compare(w, key, key_bytes(&w->last)) : 1;
    if (key.size == 0 || order < 0 || (order == 0 && (bound || !w->bound)))
        return false;
    w->last.size = (uint32_t)key.size;
    memcpy(w->last.bytes, key.base, key.size);
    w->bound = bound;
    return true;
}

/* LMDB knows more flags, and follows them; the store has no such nodes. */
static bool is_of_kind(const struct walk *w, const struct node *n)
{
    return w->kind == NAMES ? n->flags == TREE : (n->flags & ~BIG) == 0;
}

static bool walk_leaf(struct walk *w, const uint8_t *page, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        struct node node;
        if (!node_at(w->file, page, i, false, &node) || !in_order(w, node.key, false) ||
            !is_of_kind(w, &node) || ((node.flags & BIG) != 0 && !take_big(w, &node)))
            return false;
        bool good = w->kind == FREE    ? take_free(w->file, &node)
                    : w->kind == NAMES ? take_name(w->file, &node)
                                       : take_row(w, &node);
        if (!good)
            return false;
    }
    w->have.leaves++;
    w->have.entries += n;
    return true;
}

/* Neighbours in a tree lie all over the file.  If the first is not in memory, the system hears of all of them
 * now and reads them side by side. */
static void fetch_below(const struct file *f, const uint8_t *page, uint32_t n)
{
    uint8_t byte;
    struct iovec one = {&byte, sizeof byte};
    struct node node;
    if (!node_at(f, page, 0, true, &node) ||
        preadv2(f->fd, &one, 1, (off_t)(node.page * f->page_size), RWF_NOWAIT) > 0)
        return;
    for (uint32_t i = 0; i < n && node_at(f, page, i, true, &node); i++)
        (void)posix_fadvise(f->fd, (off_t)(node.page * f->page_size), f->page_size, POSIX_FADV_WILLNEED);
}

static bool walk_page(struct walk *w, uint64_t number, uint32_t level)
{
    struct file *f = w->file;
    uint8_t *page = w->room + (size_t)level * f->page_size;
    if (f->stop != NULL && *f->stop)
        return false;
    if (!take_page(f, number) || !read_at(f, number * f->page_size, page, f->page_size) ||
        u64_at(page) != number)
        return false;
    uint32_t end = u16_at(page + 12), n = (end - HEAD) / 2, flags = u16_at(page + 10);
    if (end < HEAD || end > u16_at(page + 14) || u16_at(page + 14) > f->page_size || end % 2 != 0)
        return false;
    if (level + 1 == w->want.depth)
        return flags == LEAF && walk_leaf(w, page, n);
    if (flags != BRANCH || n == 0)
        return false;
    fetch_below(f, page, n);
    for (uint32_t i = 0; i < n; i++) {
        struct node node;
        if (!node_at(f, page, i, true, &node) || (i > 0 && !in_order(w, node.key, true)) ||
            !walk_page(w, node.page, level + 1))
            return false;
    }
    w->have.branches++;
    return true;
}

static bool walk_tree(struct file *f, enum kind kind, int table, const struct tree *tree)
{
    struct walk w = {.file = f, .kind = kind, .table = table, .want = *tree};
    if (tree->root == NO_PAGE)
        return tree->entries == 0;
    if (tree->depth == 0 || tree->depth > DEPTH_MAX)
        return false;
    w.room = room(f, NULL, (size_t)tree->depth * f->page_size);
    bool good = w.room != NULL && walk_page(&w, tree->root, 0);
    free(w.room);
    return good && w.have.entries == tree->entries && w.have.leaves == tree->leaves &&
           w.have.branches == tree->branches && w.have.overflows == tree->overflows;
}

/* ---- the file ---- */

static bool read_meta_at(const struct file *f, uint64_t at, struct meta *out)
{
    uint8_t head[HEAD];
    return read_at(f, at, head, sizeof head) && (u16_at(head + 10) & META) != 0 &&
           read_at(f, at + HEAD, out, sizeof *out) && out->magic == MAGIC && out->version == VERSION;
}

/* Both meta pages are LMDB's; the newest one goes to `out`.  LMDB takes the highest transaction of both
 * and then reads the page that it belongs to: from the other one, it would open another state than was
 * looked at. */
static bool read_meta(struct file *f, uint64_t size, struct meta *out)
{
    struct meta other;
    if (!read_meta_at(f, 0, out))
        return false;
    f->page_size = out->free.pad;
    if (f->page_size < PAGE_MIN || f->page_size > PAGE_MAX || (f->page_size & (f->page_size - 1)) != 0 ||
        !read_meta_at(f, f->page_size, &other))
        return false;
    const uint64_t place = other.transaction > out->transaction ? 1 : 0;
    if (place == 1)
        *out = other;
    f->pages = out->last_page + 1;
    return out->transaction % 2 == place && out->last_page < UINT64_MAX / PAGE_MAX &&
           out->free.pad == f->page_size && out->free.flags == INTEGER_KEY && out->names.flags == 0 &&
           f->pages <= size / f->page_size + UNWRITTEN_MAX;
}

static bool walk_file(struct file *f, const struct meta *meta)
{
    bool good = walk_tree(f, NAMES, 0, &meta->names) && f->sum_tree.depth > 0 &&
                walk_tree(f, ROWS, STORE_TABLE_NR, &f->sum_tree) && f->summed;
    for (int t = 0; good && t < STORE_TABLE_NR; t++)
        good = f->named[t] && walk_tree(f, ROWS, t, &f->tables[t]);
    return good && f->sum == f->sum_kept && walk_tree(f, FREE, 0, &meta->free);
}

/* The trees lead all over the file.  What the system has dropped from memory would come back page by page,
 * ten times as slowly. */
static void read_ahead(const struct file *f)
{
    const uint64_t size = f->pages * f->page_size;
    for (uint64_t at = 0; at < size; at += AHEAD_BYTES)
        (void)posix_fadvise(f->fd, (off_t)at, AHEAD_BYTES, POSIX_FADV_WILLNEED);
}

static struct file *open_file(const char *path)
{
    struct file *f = calloc(1, sizeof *f);
    if (f != NULL && (f->fd = open(path, O_RDONLY | O_CLOEXEC)) < 0) {
        free(f);
        f = NULL;
    }
    return f;
}

static void close_file(struct file *f)
{
    if (f == NULL)
        return;
    close(f->fd);
    free(f->seen);
    free(f->big);
    free(f);
}

static enum store_seen look(struct file *f, const struct meta *meta)
{
    f->seen = calloc(f->pages / 8 + 1, 1);
    f->starved = f->seen == NULL;
    if (!f->starved && walk_file(f, meta))
        return STORE_SEEN_WHOLE;
    return f->starved || (f->stop != NULL && *f->stop) ? STORE_SEEN_NOTHING : STORE_SEEN_DAMAGED;
}

enum store_seen store_file_look(const char *path)
{
    struct meta meta;
    struct stat info;
    enum store_seen seen = STORE_SEEN_DAMAGED;
    struct file *f = open_file(path);
    if (f == NULL)
        return errno == ENOMEM ? STORE_SEEN_NOTHING : STORE_SEEN_DAMAGED;
    if (fstat(f->fd, &info) == 0 && read_meta(f, (uint64_t)info.st_size, &meta)) {
        read_ahead(f);
        seen = look(f, &meta);
    }
    close_file(f);
    return seen;
}

/* ---- while it is used ---- */

/* Bring it into memory from the beginning to the end, one piece at a time, so that the log's writes wait for
 * no more than that. */
static bool read_gently(const struct file *f, uint64_t size)
{
    uint8_t *piece = malloc(AHEAD_BYTES);
    for (uint64_t at = 0; piece != NULL && at < size && !*f->stop; at += AHEAD_BYTES)
        if (pread(f->fd, piece, AHEAD_BYTES, (off_t)at) < 0)
            break; /* the look will meet it too */
    free(piece);
    return !*f->stop;
}

/* The newest state that is committed.  A read transaction keeps its pages from being written over, but not
 * its meta page: the second commit after it does that.  What was read is whole if not even the first had
 * ended by then. */
static bool pin(struct store *store, struct file *f, struct meta *meta, MDB_txn **txn)
{
    for (int i = 0; i < PIN_TRIES && mdb_txn_begin(store->env, NULL, MDB_RDONLY, txn) == 0; i++) {
        MDB_envinfo info;
        struct stat st;
        bool read = fstat(f->fd, &st) == 0 && read_meta(f, (uint64_t)st.st_size, meta);
        mdb_env_info(store->env, &info);
        if (read && meta->transaction == mdb_txn_id(*txn) && info.me_last_txnid == meta->transaction)
            return true;
        mdb_txn_abort(*txn);
    }
    return false;
}

void store_look(struct store *store, const atomic_bool *stop)
{
    char path[4096];
    struct meta meta;
    struct MDB_txn *txn;
    struct file *f = store_in_dir(path, sizeof path, store->dir, "data.mdb") ? open_file(path) : NULL;
    store->seen = STORE_SEEN_NOTHING;
    if (f != NULL) {
        f->stop = stop;
        if (read_gently(f, store_bytes(store)) && pin(store, f, &meta, &txn)) {
            store->seen = look(f, &meta);
            mdb_txn_abort(txn);
            if (!store->unseen) /* what a restore has half written is no damage */
                store->seen = STORE_SEEN_NOTHING;
        }
    }
    close_file(f);
}
