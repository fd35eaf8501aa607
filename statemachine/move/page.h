/* The pages in which a namespace's rows travel to another cluster.  Private to statemachine/move/.
 *
 * The source keeps no state for an export.  Each page says where it begins and where the next one does, and
 * the target stores that cursor with the page's rows, so a move continues after any interruption.
 *
 *   page     [format, feature level, from, to, [record...]]
 *   record   [kind, key, value], or a fragment of a large value: [kind, key, bytes, offset, total size]
 *
 * Pages and cursors are compressed msgpack with a checksum, in base64.  Rows keep their stored formats,
 * except that times are wall times, since each cluster has an elapsed time of its own.  The checksum covers
 * the namespace and the id of the move.  A page with a correct checksum is still checked (check.c). */
#ifndef STATEMACHINE_MOVE_PAGE_H
#define STATEMACHINE_MOVE_PAGE_H

#include "statemachine/move/steps.h"

#define PAGE_FORMAT 1
/* No sum of two times overflows. */
#define PAGE_TIME_MAX (UINT64_C(1) << 61)

enum { PAGE_FORMAT_AT, PAGE_LEVEL, PAGE_FROM, PAGE_TO, PAGE_RECORDS };
enum { RECORD_KIND, RECORD_KEY, RECORD_VALUE, RECORD_OFFSET, RECORD_TOTAL };

/* Numbers are stored in the target's log, and never reused. */
enum record_kind {
    RECORD_REMOVE_TXN = 1, /* key: xid.  Its rows follow, if it still exists; the head is the last */
    RECORD_TXN_ROW,
    RECORD_BRANCH_ROW,
    RECORD_RESPONSE, /* key: Idempotency-Key */
    RECORD_BUSINESS,
    RECORD_TOPIC,
    RECORD_STATISTICS,
    RECORD_LAMPORT,
    RECORD_ELSEWHERE,
    RECORD_END, /* value: the source's largest token, then `former` of struct move */
    /* From LEVEL_NAMESPACE_CLOCKS on: the namespace's own (clocks/scope.h).  The head is the last row of
     * each. */
    RECORD_SEQUENCE,
    RECORD_VECTOR,
    RECORD_VECTOR_EPOCH,
    RECORD_VERSION,
    RECORD_VERSION_HISTORY,
    RECORD_ADVANCE, /* key: a stored name; value: its table, and the margin that it skips */
    RECORD_KIND_NR
};

struct page_cursor {
    uint64_t stage;          /* of export.c */
    struct store_key key;    /* the last one that the stage has read */
    struct store_key change; /* the last one of the log of changes */
    uint64_t response_us;    /* the time of the last stored response */
    /* The transaction whose rows are being exported; empty: none.  Clocks use `row` and `part` too. */
    struct store_key xid, row;
    uint64_t part, head_hash;
    /* The row whose fragments are being exported. */
    uint64_t offset, row_hash;
};

/* Write an encoded value to `out` as a text. */
void page_encode(struct assent_bytes bytes, struct assent_bytes ns, uint64_t id, struct codec_writer *out);
/* NULL: the text is not from page_encode() with these arguments.  The tree borrows from `*memory`, which
 * the caller sets to NULL before and frees afterwards. */
const struct codec_node *page_decode(struct assent_bytes text, struct assent_bytes ns, uint64_t id,
                                     struct codec_arena *arena, void **memory);

void page_write_cursor(const struct page_cursor *cursor, struct assent_bytes ns, uint64_t id,
                       struct codec_writer *out);
/* An empty text is the beginning. */
bool page_read_cursor(struct assent_bytes text, struct assent_bytes ns, uint64_t id,
                      struct page_cursor *cursor);

#define PAGE_UNSOUND_MESSAGE "page: it holds a record that this cluster cannot read"

bool page_has_layout(const struct codec_node *page);
/* Can the records of a page that has the layout be stored and read?  `fragments`: what earlier pages have
 * brought of a large row; with NULL, fragments are not examined. */
bool page_is_sound(const struct codec_node *page, struct assent_bytes ns, uint64_t id,
                   const struct assent_bytes *fragments);

/* Write a row to `out` with its times converted by wall_of() or wall_find_elapsed(). */
void page_convert_times(enum record_kind kind, struct assent_bytes key, struct assent_bytes value,
                        const struct wall *wall, wall_convert_fn convert, struct codec_writer *out);

#endif /* STATEMACHINE_MOVE_PAGE_H */
