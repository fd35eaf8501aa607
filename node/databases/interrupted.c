/* A ring of the latest interrupted branches, and a time that covers all earlier ones. */
#include "node/databases/interrupted.h"

void interrupted_add_until(struct interrupted *set, int64_t created_us)
{
    if (created_us >= set->before_us)
        set->before_us = created_us + 1;
}

void interrupted_add_branch(struct interrupted *set, struct interrupted_branch branch)
{
    if (interrupted_has_branch(set, branch))
        return;
    struct interrupted_branch *entry = &set->ring[set->count % INTERRUPTED_BRANCHES_MAX];
    if (set->count >= INTERRUPTED_BRANCHES_MAX)
        interrupted_add_until(set, entry->created_us);
    *entry = branch;
    set->count++;
}

bool interrupted_has_branch(const struct interrupted *set, struct interrupted_branch branch)
{
    for (uint32_t i = 0; i < set->count && i < INTERRUPTED_BRANCHES_MAX; i++)
        if (set->ring[i].created_us == branch.created_us && set->ring[i].hash == branch.hash)
            return true;
    return branch.created_us < set->before_us;
}
