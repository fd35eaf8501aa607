/* The checks that a command passes before the leader proposes it.  ARCHITECTURE.md draws this table. */
#include "node/leader/propose.h"

#include "common/codec/commands/all.h"
#include "node/leader/checks/archive_check.h"
#include "node/leader/checks/business_check.h"
#include "node/leader/checks/commit_check.h"
#include "node/leader/checks/decision_check.h"
#include "node/leader/checks/lock_check.h"
#include "node/leader/checks/repeat_check.h"
#include "node/leader/checks/throttle.h"
#include "node/leader/orphans.h"
#include "node/leader/outbox/removal.h"
#include "node/leader/outbox/unread.h"
#include "node/replica/context.h"
#include "statemachine/move.h"

static int check_level(struct proposal *p)
{
    return upgrade_check(&p->node->upgrade, p->bytes);
}

static int check_space(struct proposal *p)
{
    return room_check(p->node, p->bytes, &p->why);
}

static int check_import(struct proposal *p)
{
    return sm_check_import(proposal_decode(p), &p->why);
}

static int check_presumption(struct proposal *p)
{
    return orphans_check_settings(p->node->orphans, proposal_decode(p), &p->why);
}

/* Until the first command of a restored cluster is applied, its state does not show what is in doubt. */
static int check_doubts(struct proposal *p)
{
    return upgrade_holds_calls(&p->node->upgrade) ? ASSENT_NO_LEADER : ASSENT_OK;
}

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* columns left out are empty */

/* clang-format off */
const struct proposal_check propose_checks[CHECK_NR + 1] = {
    [CHECK_LEVEL] = {check_level},
    [CHECK_OVERLOAD] = {throttle_check_overload},
    [CHECK_SPACE] = {check_space},
    [CHECK_IMPORT] = {check_import, {COMMAND_MOVE_IMPORT}},
    [CHECK_PRESUMPTION] = {check_presumption, {COMMAND_SETTINGS_PUT}},
    [CHECK_LOCKED_ROWS] = {lock_check_run, {COMMAND_TXN_BRANCH}},
    [CHECK_UNREAD_ROW] = {outbox_await_row,
        {COMMAND_BRANCH_ACKNOWLEDGE, COMMAND_MESSAGE_CANCEL, COMMAND_TXN_ROLLBACK, COMMAND_TXN_ACT,
         COMMAND_PROCESS_SIGNAL, COMMAND_PROCESS_CANCEL}},
    [CHECK_REMOVAL] = {outbox_retire_tables, {COMMAND_RESOURCE_REMOVE}, .end = outbox_end_removal},
    [CHECK_COMMIT] = {commit_check_run, {COMMAND_TXN_COMMIT}, .cancel = commit_check_cancel},
    [CHECK_DOUBTS] = {check_doubts,
        {COMMAND_TXN_RESOLVE, COMMAND_TXN_ACT, COMMAND_TXN_ACT_MANY, COMMAND_TXN_RESUME}},
    [CHECK_ARCHIVE] = {archive_check_run,
        {COMMAND_TXN_RESOLVE, COMMAND_TXN_ACT, COMMAND_TXN_ACT_MANY}, .cancel = archive_check_cancel},
    [CHECK_EVIDENCE] = {decision_check_run, {COMMAND_TXN_ACT, COMMAND_TXN_ACT_MANY, COMMAND_TXN_RESUME}},
    [CHECK_BUSINESS_DATA] = {business_check_run, {COMMAND_BUSINESS_EXECUTE}, .end = business_check_end},
    [CHECK_ADMISSION] = {throttle_admit, .end = throttle_release},
    [CHECK_REPETITION] = {repeat_check_run}, /* the last one, because its prefix cannot be decoded */
};
/* clang-format on */
static_assert(CHECK_NR < 32, "a proposal has one bit for each row");
static_assert(COMMAND_NR <= UINT8_MAX + 1, "a row has one byte for each type");
