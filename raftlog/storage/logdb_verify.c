/* Verification of the structure of the log's LMDB file, before LMDB opens it.
 *
 * Values have our checksums, but LMDB trusts its page headers, node headers and free list.  With one wrong
 * bit there, it may read all entries correctly and later write outside a page, or reuse a page that is in
 * use.  The offsets are those of LMDB's data version 1 on 64 bits. */
#include <errno.h>
#include <lmdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "raftlog/storage/logdb.h"

#define META_MAGIC     0xBEEFC0DEu
#define META_PAGES     2
#define PAGE_BYTES_MIN 512
#define PAGE_BYTES_MAX 32768
#define DEPTH_MAX      32
#define NO_PAGE        UINT64_MAX
/* The flags of a tree that change its format or order. */
#define TREE_FORMAT_FLAGS 0x7e

enum { PAGE_BRANCH = 1, PAGE_LEAF = 2, PAGE_OVERFLOW = 4 };
enum { NODE_OVERFLOW = 1, NODE_TREE = 2 };
enum tree_kind { TREE_FREE, TREE_MAIN, TREE_NAMED };

struct page_header {
    uint64_t number;
    uint16_t unused, flags;
    union {
        struct {
            uint16_t lower, upper; /* the free space between the nodes' offsets and the nodes */
        };
        uint32_t overflow_pages;
    };
};

struct node_header {
    uint32_t size; /* of the value; in a branch, the child's number, whose high bits are `flags` */
    uint16_t flags, key_size;
};

struct tree_header {
    uint32_t page_size; /* only in the free list's header */
    uint16_t flags, depth;
    uint64_t branch_pages, leaf_pages, overflow_pages, entries, root;
};

struct meta_page {
    struct page_header header;
    uint32_t magic, version;
    uint64_t address, map_size;
    struct tree_header free, main;
    uint64_t last_page, commit;
};

struct file {
    int fd;
    uint64_t size, page_size, pages;
    uint8_t *claimed; /* a bit for each page */
};

struct tree {
    struct file *file;
    enum tree_kind kind;
    struct tree_header header;
    uint64_t entries;   /* found so far */
    uint64_t least_key; /* that may follow, if the keys are integers */
};

static int read_bytes(const struct file *f, uint64_t offset, void *out, size_t size)
{
    const ssize_t got = pread(f->fd, out, size, (off_t)offset);
    return got < 0 ? errno : (size_t)got == size ? 0 : EUCLEAN;
}

static bool is_claimed(const struct file *f, uint64_t page)
{
    return (f->claimed[page / 8] >> page % 8 & 1) != 0;
}

/* A page has one owner: a tree, or the free list. */
static int claim_pages(struct file *f, uint64_t first, uint64_t count)
{
    if (first < META_PAGES || first >= f->pages || count > f->pages - first)
        return EUCLEAN;
    for (uint64_t page = first; page < first + count; page++) {
        if (is_claimed(f, page))
            return EUCLEAN;
        f->claimed[page / 8] |= (uint8_t)(1u << page % 8);
    }
    return 0;
}

/* A value of the free list is a count, followed by that many page numbers. */
static int claim_free_pages(struct file *f, uint64_t offset, uint32_t size)
{
    if (size < sizeof(uint64_t))
        return EUCLEAN;
    uint64_t *list = malloc(size);
    int rc = list != NULL ? read_bytes(f, offset, list, size) : ENOMEM;
    if (rc == 0 && list[0] >= size / sizeof *list)
        rc = EUCLEAN;
    for (uint64_t i = 1; rc == 0 && i <= list[0]; i++)
        rc = claim_pages(f, list[i], 1);
    free(list);
    return rc;
}

static int verify_overflow(struct file *f, uint64_t number, uint32_t size)
{
    struct page_header h;
    int rc = claim_pages(f, number, 1);
    if (rc == 0)
        rc = read_bytes(f, number * f->page_size, &h, sizeof h);
    if (rc != 0)
        return rc;
    if (h.number != number || h.flags != PAGE_OVERFLOW || h.overflow_pages * f->page_size < sizeof h + size ||
        (number + h.overflow_pages) * f->page_size > f->size)
        return EUCLEAN;
    return h.overflow_pages > 1 ? claim_pages(f, number + 1, h.overflow_pages - 1) : 0;
}

static int verify_tree(struct file *f, enum tree_kind kind, const struct tree_header *header);
static int verify_page(struct tree *t, uint64_t number, uint32_t depth);

/* `value` is what follows the key in the page, and `offset` its position in the file. */
static int verify_value(struct tree *t, const struct node_header *node, const uint8_t *value, uint64_t offset)
{
    t->entries++;
    if (t->kind == TREE_MAIN) {
        struct tree_header named;
        if (node->flags != NODE_TREE || node->size != sizeof named)
            return EUCLEAN;
        memcpy(&named, value, sizeof named);
        return verify_tree(t->file, TREE_NAMED, &named);
    }
    int rc = node->flags == 0 ? 0 : EUCLEAN;
    if (node->flags == NODE_OVERFLOW) {
        uint64_t number;
        memcpy(&number, value, sizeof number);
        rc = verify_overflow(t->file, number, node->size);
        offset = number * t->file->page_size + sizeof(struct page_header);
    }
    return rc == 0 && t->kind == TREE_FREE ? claim_free_pages(t->file, offset, node->size) : rc;
}

/* A key of a branch is at most the first key below it. */
static int verify_order(struct tree *t, const struct node_header *node, const uint8_t *bytes, bool is_leaf)
{
    uint64_t key;
    if ((t->header.flags & MDB_INTEGERKEY) == 0)
        return 0;
    if (node->key_size != sizeof key)
        return EUCLEAN;
    memcpy(&key, bytes, sizeof key);
    if (key < t->least_key)
        return EUCLEAN;
    t->least_key = key + is_leaf;
    return 0;
}

/* The nodes fill the page from `upper` to its end without a gap. */
static int verify_nodes(struct tree *t, const uint8_t *page, const struct page_header *h, uint32_t depth)
{
    const uint64_t page_size = t->file->page_size;
    const bool is_leaf = h->flags == PAGE_LEAF;
    uint64_t used = 0;
    int rc = 0;
    for (size_t at = sizeof *h; at < h->lower && rc == 0; at += sizeof(uint16_t)) {
        struct node_header node;
        uint16_t start;
        memcpy(&start, page + at, sizeof start);
        if (start < h->upper || start % 2 != 0 || start + sizeof node > page_size)
            return EUCLEAN;
        memcpy(&node, page + start, sizeof node);
        const uint64_t key = start + sizeof node, value = key + node.key_size;
        const uint64_t end = value + (!is_leaf                      ? 0
                                      : node.flags == NODE_OVERFLOW ? sizeof(uint64_t)
                                                                    : node.size);
        if (end > page_size)
            return EUCLEAN;
        used += end - start + end % 2;
        if (is_leaf || at > sizeof *h) /* the first key of a branch is not used */
            rc = verify_order(t, &node, page + key, is_leaf);
        if (rc == 0 && is_leaf)
            rc = verify_value(t, &node, page + value, h->number * page_size + value);
        else if (rc == 0)
            rc = verify_page(t, (uint64_t)node.flags << 32 | node.size, depth + 1);
    }
    return rc == 0 && h->upper + used != page_size ? EUCLEAN : rc;
}

static int verify_page(struct tree *t, uint64_t number, uint32_t depth)
{
    struct file *f = t->file;
    struct page_header h;
    uint8_t *page = malloc(f->page_size);
    int rc = page != NULL ? claim_pages(f, number, 1) : ENOMEM;
    if (rc == 0)
        rc = read_bytes(f, number * f->page_size, page, f->page_size);
    if (rc == 0) {
        memcpy(&h, page, sizeof h);
        const bool valid =
            h.number == number && h.flags == (depth < t->header.depth ? PAGE_BRANCH : PAGE_LEAF) &&
            h.lower >= sizeof h && h.lower % 2 == 0 && h.lower <= h.upper && h.upper <= f->page_size;
        rc = valid ? verify_nodes(t, page, &h, depth) : EUCLEAN;
    }
    free(page);
    return rc;
}

static int verify_tree(struct file *f, enum tree_kind kind, const struct tree_header *header)
{
    struct tree t = {.file = f, .kind = kind, .header = *header};
    const unsigned format = header->flags & TREE_FORMAT_FLAGS;
    const bool known = format == MDB_INTEGERKEY ? kind != TREE_MAIN : format == 0 && kind != TREE_FREE;
    if (!known || header->depth > DEPTH_MAX || (header->root == NO_PAGE) != (header->depth == 0))
        return EUCLEAN;
    const int rc = header->root != NO_PAGE ? verify_page(&t, header->root, 1) : 0;
    return rc == 0 && t.entries != header->entries ? EUCLEAN : rc;
}

static int read_meta_page(const struct file *f, uint64_t offset, struct meta_page *meta)
{
    const int rc = read_bytes(f, offset, meta, sizeof *meta);
    return rc != 0                     ? rc
           : meta->magic != META_MAGIC ? MDB_INVALID
           : meta->version != 1        ? MDB_VERSION_MISMATCH
                                       : 0;
}

/* LMDB uses the meta page with the higher commit number, so a wrong bit there would bring back an older log.
 * The two numbers are consecutive and each has the parity of its page, which exposes most such damage. */
static int read_newest_meta_page(struct file *f, struct meta_page *newest)
{
    struct meta_page even, odd;
    int rc = read_meta_page(f, 0, &even);
    if (rc != 0)
        return rc;
    f->page_size = even.free.page_size;
    if (f->page_size < PAGE_BYTES_MIN || f->page_size > PAGE_BYTES_MAX)
        return EUCLEAN;
    rc = read_meta_page(f, f->page_size, &odd);
    if (rc != 0)
        return rc;
    *newest = odd.commit > even.commit ? odd : even;
    const bool is_new = even.commit == 0 && odd.commit == 0;
    const bool consecutive =
        even.commit % 2 == 0 && (even.commit + 1 == odd.commit || odd.commit + 1 == even.commit);
    return (is_new || consecutive) && newest->free.page_size == f->page_size ? 0 : EUCLEAN;
}

int logdb_verify_file(int fd)
{
    struct stat info;
    struct meta_page meta;
    if (fstat(fd, &info) != 0)
        return errno;
    if (info.st_size == 0)
        return 0; /* LMDB has not begun it */
    struct file f = {.fd = fd, .size = (uint64_t)info.st_size};
    int rc = read_newest_meta_page(&f, &meta);
    if (rc != 0)
        return rc;
    /* LMDB does not write pages that one transaction both allocates and frees, so an intact file can end
     * before its last page.  The free list must then name all the missing ones. */
    const uint64_t stored_pages = f.size / f.page_size;
    if (meta.last_page < META_PAGES - 1 || meta.last_page > stored_pages + f.size / sizeof(uint64_t))
        return EUCLEAN;
    f.pages = meta.last_page + 1;
    f.claimed = calloc(f.pages / 8 + 1, 1);
    rc = f.claimed != NULL ? verify_tree(&f, TREE_MAIN, &meta.main) : ENOMEM;
    if (rc == 0)
        rc = verify_tree(&f, TREE_FREE, &meta.free);
    for (uint64_t page = stored_pages; page < f.pages && rc == 0; page++)
        rc = is_claimed(&f, page) ? 0 : EUCLEAN;
    free(f.claimed);
    return rc;
}
