/* Which branches may have had a try whose end this node has not seen.
 *
 * On MariaDB and MySQL such a try may have written a table without transactions, and only its own session
 * knew of that (call_remains.c).  Nothing is stored, because a new leader suspects every transaction that
 * has begun before its term. */
#ifndef NODE_DATABASES_INTERRUPTED_H
#define NODE_DATABASES_INTERRUPTED_H

#include <stdint.h>

/* With more interruptions than this, all transactions up to that of the earliest are suspected. */
constexpr uint32_t INTERRUPTED_BRANCHES_MAX = 256;

struct interrupted_branch {
    int64_t created_us; /* of its transaction, in elapsed time */
    uint64_t hash;      /* of its prepared id */
};

/* Zeroed, it suspects nothing. */
struct interrupted {
    /* private */
    int64_t before_us;
    uint64_t count;
    struct interrupted_branch ring[INTERRUPTED_BRANCHES_MAX];
};

/* Suspect all branches of the transactions that have begun up to this time. */
void interrupted_add_until(struct interrupted *set, int64_t created_us);
void interrupted_add_branch(struct interrupted *set, struct interrupted_branch branch);
[[nodiscard]] bool interrupted_has_branch(const struct interrupted *set, struct interrupted_branch branch);

#endif /* NODE_DATABASES_INTERRUPTED_H */
