/* What a prepared branch is called in its database, so that whoever finds it there knows the
 * cluster, the transaction and the branch.  Pure; no memory.
 *
 *                 gtrid                              bqual
 *   MariaDB       assent:1f3a9c04b2d7:order-17       debit
 *   PostgreSQL    assent:1f3a9c04b2d7:order-17:debit
 *
 * The number is the tag of the cluster's resources.  A transaction of another namespace than the
 * default one is `shop@order-17`.  Bytes other than A-Z a-z 0-9 . _ ~ - are percent-encoded as
 * in a URL, so the name may stand between quotes in any SQL. */
#ifndef STATEMACHINE_PREPARED_H
#define STATEMACHINE_PREPARED_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/limits.h"
#include "assent/types.h"

/* Longest gtrid and longest bqual: those of X/Open's XID. */
#define PREPARED_PART_BYTES_MAX 64
/* Both, and the colon between them: PostgreSQL takes 199. */
#define PREPARED_BYTES_MAX (2 * PREPARED_PART_BYTES_MAX + 1)
/* formatID of XA: with it a name of ours is known even before it is read. */
#define PREPARED_FORMAT_ID 1634956148 /* "asst"; below 2^31, as MariaDB wants it */
/* Bits of a tag that a name holds. */
#define PREPARED_TAG_BITS 48

struct prepared_name {
    char gid[PREPARED_BYTES_MAX + 1]; /* PostgreSQL's; ends with a NUL */
    uint32_t gtrid_size;              /* what of it is the gtrid; the bqual begins one byte later */
    uint32_t size;
};

/* Name the branch.  False: it is too long, because the encoded xid with its namespace has more
 * than PREPARED_PART_BYTES_MAX - 20 bytes or the encoded branch more than PREPARED_PART_BYTES_MAX. */
bool prepared_write(struct prepared_name *out, uint64_t tag, struct assent_bytes ns, struct assent_bytes xid,
                    struct assent_bytes branch);
static inline const char *prepared_bqual(const struct prepared_name *name)
{
    return name->gid + name->gtrid_size + 1;
}

/* What a name says. */
struct prepared_branch {
    uint64_t tag;
    uint32_t ns_size, xid_size, branch_size;
    char ns[PREPARED_PART_BYTES_MAX], xid[PREPARED_PART_BYTES_MAX], branch[PREPARED_PART_BYTES_MAX];
};
/* Read a gid, or a gtrid and a bqual with a colon between them.  False: prepared_write() never
 * wrote it, so it is somebody else's. */
bool prepared_read(struct prepared_branch *out, struct assent_bytes gid);

#endif /* STATEMACHINE_PREPARED_H */
