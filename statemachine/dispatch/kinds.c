/* The table of the kinds of transactions.  transactions/kind.h describes its columns. */
#include "statemachine/transactions/call/kind.h"
#include "statemachine/transactions/caller/kind.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/message/kind.h"
#include "statemachine/transactions/process/kind.h"
#include "statemachine/transactions/saga/kind.h"
#include "statemachine/transactions/two_phase/kind.h"
#include "statemachine/transactions/workflow/kind.h"

/* The columns have no names here, so that the compiler refuses a row that lacks one. */
/* clang-format off */
const struct txn_kind txn_kinds[TXN_KIND_NR] = {
    [TXN_KIND_TWO_PHASE] = {&two_phase_traits,   &two_phase_decisions, &two_phase_relatives,
                            &two_phase_branches, &no_own_call,         &two_phase_actions,
                            &two_phase_views,    &two_phase_storage,   &no_own_state},
    [TXN_KIND_CALLER]    = {&two_phase_traits,   &caller_decisions,    &caller_relatives,
                            &two_phase_branches, &caller_query,        &caller_actions,
                            &caller_views,       &two_phase_storage,   &no_own_state},
    [TXN_KIND_CALL]      = {&call_traits,        &caller_decisions,    &caller_relatives,
                            &two_phase_branches, &call_query,          &caller_actions,
                            &call_views,         &call_storage,        &no_own_state},
    [TXN_KIND_SAGA]      = {&saga_traits,        &saga_decisions,      &saga_relatives,
                            &saga_branches,      &no_own_call,         &saga_actions,
                            &saga_views,         &saga_storage,        &no_own_state},
    [TXN_KIND_MESSAGE]   = {&message_traits,     &message_decisions,   &no_relatives,
                            &message_branches,   &message_query,       &message_actions,
                            &message_views,      &message_storage,     &no_own_state},
    [TXN_KIND_WORKFLOW]  = {&workflow_traits,    &workflow_decisions,  &no_relatives,
                            &no_branches,        &workflow_callback,   &workflow_actions,
                            &workflow_views,     &workflow_storage,    &no_own_state},
    [TXN_KIND_PROCESS]   = {&process_traits,     &process_decisions,   &process_relatives,
                            &no_branches,        &process_callback,    &process_actions,
                            &process_views,      &process_storage,     &process_own_state},
};
/* clang-format on */
