/* Every workload. */
#include "run.h"

extern const struct workload workload_lamport, workload_tso, workload_sequence, workload_decide,
    workload_saga, workload_bank, workload_tcc, workload_saga_order, workload_message, workload_register,
    workload_register_stale, workload_registered, workload_idempotency, workload_vector, workload_freeze,
    workload_events, workload_append, workload_append_unfrozen, workload_sessions, workload_sessions_stale,
    workload_status, workload_deadline, workload_orphan, workload_nested, workload_workflow, workload_async,
    workload_seata, workload_seata_rows, workload_process;

#ifdef JEPSEN_DATABASES
extern const struct workload workload_xa, workload_xfer, workload_at, workload_orphan_db, workload_archive,
    workload_money_plain, workload_money_pooler, workload_money_failover,
    workload_money_lagging, workload_money_switchover, workload_money_tenants, workload_money_reuse,
    workload_money_instances, workload_money_cutoff, workload_money_settings, workload_money_migration,
    workload_money_procedures, workload_money_careless;
#endif

const struct workload *const workloads[] = {
    &workload_decide,
    &workload_status,
    &workload_deadline,
    &workload_orphan,
    &workload_nested,
    &workload_workflow,
    &workload_process,
    &workload_async,
    &workload_seata,
    &workload_seata_rows,
    &workload_sessions,
    &workload_sessions_stale,
    &workload_saga,
    &workload_saga_order,
    &workload_tcc,
    &workload_bank,
    &workload_message,
    &workload_register,
    &workload_register_stale,
    &workload_registered,
    &workload_idempotency,
    &workload_vector,
    &workload_freeze,
    &workload_events,
    &workload_append,
    &workload_append_unfrozen,
    &workload_tso,
    &workload_sequence,
    &workload_lamport,
#ifdef JEPSEN_DATABASES
    &workload_xa,
    &workload_xfer,
    &workload_at,
    &workload_orphan_db,
    &workload_archive,
    &workload_money_plain,
    &workload_money_pooler,
    &workload_money_failover,
    &workload_money_lagging,
    &workload_money_switchover,
    &workload_money_cutoff,
    &workload_money_settings,
    &workload_money_tenants,
    &workload_money_reuse,
    &workload_money_instances,
    &workload_money_migration,
    &workload_money_procedures,
    &workload_money_careless,
#endif
};
const uint32_t workloads_n = sizeof workloads / sizeof workloads[0];
