# The program assentd.  ARCHITECTURE.md draws which folder may use which, and the test `layers` enforces it.

# JSON texts: for doors, and for the payloads of databases.
add_library(assent_json STATIC base/json.c base/json_plain.c base/json_room.c)
target_compile_options(assent_json PRIVATE ${ASSENT_WHOLE_COMPILE})
target_link_libraries(assent_json PUBLIC assent_statemachine PRIVATE PkgConfig::JANSSON PkgConfig::NETTLE)

# Sealed texts: keys, and what of a command or result is sealed.
add_library(assent_seal STATIC
    seal/seal.c
    seal/seal_command.c)
target_link_libraries(assent_seal PUBLIC assent_codec PRIVATE PkgConfig::NETTLE)

# Branches that are databases; the only user of their client libraries, of which each may be missing.
add_library(assent_databases STATIC
    databases/at_upgrade.c
    databases/at_waits.c
    databases/attached.c
    databases/barrier.c
    databases/call.c
    databases/call_admit.c
    databases/call_at.c
    databases/call_clear.c
    databases/call_identity.c
    databases/call_inspect.c
    databases/call_remains.c
    databases/call_resolve.c
    databases/call_try.c
    databases/check.c
    databases/databases.c
    databases/dial.c
    databases/dialect.c
    databases/conn.c
    databases/conn_missing.c
    databases/identify.c
    databases/interrupted.c
    databases/joined.c
    databases/named.c
    databases/names.c
    databases/payload.c
    databases/pool.c
    databases/task.c
    databases/typing.c
    databases/hazard.c
    databases/outbox.c
    databases/outbox_table.c
    databases/prune.c
    databases/redact.c
    databases/rows.c
    databases/run.c
    databases/script.c)
target_link_libraries(assent_databases PRIVATE PkgConfig::OPENSSL)
target_link_libraries(assent_databases PUBLIC assent_statemachine assent_json PkgConfig::LIBUV
                      PRIVATE assent_at PkgConfig::JANSSON PkgConfig::NETTLE Threads::Threads)

# AUTO: built if pkg-config finds the client; ON: an error if it does not; OFF: not built.  Further sources follow.
function(assent_databases_kind name option module debian)
    set(ASSENT_DATABASES_${option} AUTO CACHE STRING "Branches that are ${name} databases: AUTO, ON or OFF")
    set_property(CACHE ASSENT_DATABASES_${option} PROPERTY STRINGS AUTO ON OFF)
    set(wanted "${ASSENT_DATABASES_${option}}")
    if(wanted STREQUAL "AUTO" OR wanted)
        pkg_check_modules(DATABASES_${option} QUIET IMPORTED_TARGET GLOBAL ${module})
    endif()
    if((wanted STREQUAL "AUTO" OR wanted) AND DATABASES_${option}_FOUND)
        string(TOLOWER ${option} source)
        target_sources(assent_databases PRIVATE databases/conn_${source}.c ${ARGN})
        target_compile_definitions(assent_databases PRIVATE ASSENT_${option})
        target_link_libraries(assent_databases PRIVATE PkgConfig::DATABASES_${option})
    elseif(wanted STREQUAL "AUTO")
        message(STATUS "branches on ${name}: no (${module} not found; Debian: ${debian})")
    elseif(wanted)
        message(FATAL_ERROR "ASSENT_DATABASES_${option}=ON needs ${module}: apt-get install ${debian}")
    endif()
endfunction()
assent_databases_kind(PostgreSQL POSTGRESQL libpq libpq-dev databases/postgresql_result.c)
assent_databases_kind(MariaDB MARIADB libmariadb libmariadb-dev databases/maria_error.c databases/maria_run.c)

# The words of gRPC, for the door and for calls out.
add_library(assent_grpc_wire STATIC base/grpc_wire.c)
target_link_libraries(assent_grpc_wire PUBLIC assent_headers)

add_library(assent_executor STATIC
    base/range.c
    executor/call_limit.c
    executor/pause.c
    executor/waits.c
    executor/executor.c
    executor/executor_broker.c
    executor/executor_call.c
    executor/executor_database.c
    executor/executor_manager.c
    executor/executor_probe.c
    executor/executor_report.c
    executor/executor_restored.c
    executor/host.c
    executor/participants.c
    executor/place.c
    executor/schedule.c
    executor/simulate.c
    executor/span_ids.c
    executor/window.c
    executor/discovery/discovery.c
    executor/discovery/etcd.c
    executor/discovery/etcd_wire.c
    executor/format/answer.c
    executor/format/executor_form.c
    executor/format/executor_grpc.c
    executor/format/executor_process.c
    executor/format/executor_result.c
    executor/format/jsonrpc.c
    executor/transport/caller.c
    executor/transport/caller_answer.c
    executor/transport/caller_curl.c
    executor/transport/caller_http2.c
    executor/transport/caller_names.c
    executor/transport/caller_response.c
    executor/transport/caller_route.c
    executor/transport/caller_trust.c
    executor/transport/decoder.c
    executor/transport/lean.c
    executor/transport/lean_answer.c
    executor/transport/lean_request.c
    executor/transport/lookup.c
    executor/transport/networks.c
    executor/transport/redirect.c)
target_link_libraries(assent_executor PUBLIC assent_call assent_databases assent_statemachine PkgConfig::LIBUV
                      PRIVATE assent_grpc_wire assent_seal PkgConfig::LIBCURL PkgConfig::ZLIB PkgConfig::JANSSON
                              PkgConfig::NETTLE PkgConfig::LIBXXHASH PkgConfig::LIBNGHTTP2 PkgConfig::OPENSSL
                              PkgConfig::LIBBROTLIDEC PkgConfig::LIBZSTD Threads::Threads)

add_subdirectory(archive)
add_subdirectory(executor/brokers)
add_subdirectory(databases/at)
add_subdirectory(console)
add_subdirectory(api/grpc)

add_library(assent_node STATIC
    capacity.c
    dev_command.c
    exhaustion.c
    metrics.c
    node.c
    node_app.c
    node_brokers.c
    node_stop.c
    notify.c
    outbox_message.c
    reload.c
    validate.c
    api/dtm/dtm.c
    api/dtm/dtm_answer.c
    api/dtm/dtm_commands.c
    api/dtm/dtm_grpc.c
    api/dtm/dtm_json.c
    api/dtm/dtm_metrics.c
    api/dtm/dtm_openapi.c
    api/dtm/dtm_read.c
    api/dtm/dtm_registry.c
    api/dtm/dtm_routes.c
    api/dtm/dtm_rpc.c
    api/dtm/dtm_view.c
    api/grpc/grpc.c
    api/grpc/grpc_call.c
    api/grpc/grpc_health.c
    api/grpc/grpc_reflection.c
    api/grpc/grpc_stream.c
    api/http/arguments.c
    api/http/backup_audit.c
    api/http/framing.c
    api/http/http.c
    api/http/http_accept.c
    api/http/http_console.c
    api/http/http_exchange.c
    api/http/http_judge.c
    api/http/http_linger.c
    api/http/http_metrics.c
    api/http/http_pool.c
    api/http/http_response.c
    api/http/http_send.c
    api/http/http_steps.c
    api/http/http_thread.c
    api/http/integers.c
    api/http/local.c
    api/http/openapi.c
    api/http/openapi_rules.c
    api/http/openapi_schema.c
    api/http/origin.c
    api/http/outline.c
    api/http/request_batch.c
    api/http/request_decode.c
    api/http/request_http.c
    api/http/route_find.c
    api/http/route_request.c
    api/http/routes.c
    api/http/stream.c
    api/http/tls.c
    api/http/wait.c
    api/request/prepare.c
    api/request/query.c
    api/request/request.c
    api/request/request_access.c
    api/request/request_large.c
    api/request/request_limits.c
    api/request/request_list.c
    api/request/request_page.c
    api/request/request_step.c
    api/rpc/rpc.c
    api/rpc/rpc_frame.c
    api/rpc/rpc_wait.c
    api/seata/managers.c
    api/seata/nacos.c
    api/seata/seata.c
    api/seata/seata_body.c
    api/seata/seata_branches.c
    api/seata/seata_calls.c
    api/seata/seata_globals.c
    api/seata/seata_frame.c
    api/seata/seata_http.c
    api/seata/seata_login.c
    api/seata/seata_members.c
    api/seata/seata_messages.c
    api/seata/seata_pack.c
    api/seata/seata_register.c
    api/seata/seata_registry.c
    api/seata/seata_unpack.c
    api/tcp/tcp_connection.c
    api/tcp/tcp_door.c
    archive/read_other.c
    archive/read_page.c
    archive/read_record.c
    archive/read_txn.c
    archive/reader.c
    archive/writer.c
    base/address.c
    base/channel.c
    base/log.c
    base/log_fields.c
    base/log_recent.c
    base/worker.c
    base/zeroed.c
    config/config.c
    config/config_check.c
    config/config_options.c
    config/secrets.c
    config/serves.c
    config/variables.c
    leader/propose.c
    leader/checks/proposal.c
    leader/checks/lock_check.c
    leader/checks/business_check.c
    leader/resources/binder.c
    leader/checks/archive_check.c
    leader/checks/commit_check.c
    leader/checks/decision_check.c
    leader/resources/evidence.c
    leader/resources/failover_check.c
    leader/call_audit.c
    leader/call_response.c
    leader/database_call.c
    leader/development/failures.c
    leader/development/idle.c
    leader/development/jobs.c
    leader/development/messages.c
    leader/development/reset.c
    leader/fault_call.c
    leader/local_call.c
    leader/member_call.c
    leader/service_call.c
    leader/snapshot_call.c
    leader/status_call.c
    leader/tso_call.c
    leader/preflight.c
    leader/wait_call.c
    leader/forward.c
    leader/leader_call.c
    leader/manager_call.c
    leader/archived_ends.c
    leader/orphans.c
    leader/outbox/batch.c
    leader/outbox/call.c
    leader/outbox/floor.c
    leader/outbox/lookup.c
    leader/outbox/unread.c
    leader/outbox/relay.c
    leader/outbox/removal.c
    leader/outbox/round.c
    leader/outbox/search.c
    leader/outbox/testing.c
    leader/resources/prepared_row.c
    leader/reads/read_gate.c
    leader/checks/repeat_check.c
    leader/checks/throttle.c
    leader/resources/pruning.c
    leader/resources/resource_call.c
    leader/reads/tso_service.c
    replica/backup.c
    replica/cluster.c
    replica/comparison.c
    replica/context.c
    replica/counters.c
    replica/development_files.c
    replica/event_watch.c
    replica/events.c
    replica/node_time.c
    replica/rebuild.c
    replica/restore_files.c
    replica/restore_report.c
    replica/room.c
    replica/seal_watch.c
    replica/turns.c
    replica/upgrade.c
    replica/verify.c
    security/certificates.c
    security/clients.c
    security/tls_sessions.c
    security/access/access.c
    security/access/identities.c
    security/access/key_files.c
    security/access/principal.c
    security/access/signed.c
    security/access/signed_keys.c
    security/access/subject.c
    telemetry/alert.c
    telemetry/breakdown.c
    telemetry/namespace_load.c
    telemetry/outcomes.c
    telemetry/process.c
    telemetry/quota_metrics.c
    telemetry/spans.c
    telemetry/utilization.c)

option(ASSENT_TEST_HOOKS "Let DTM's test suite poll (never in a release)" OFF)
if(ASSENT_TEST_HOOKS)
    target_sources(assent_node PRIVATE api/dtm/dtm_hooks.c)
    target_compile_definitions(assent_node PUBLIC ASSENT_TEST_HOOKS)
endif()
target_link_libraries(assent_node PUBLIC assent_raftlog assent_statemachine assent_json assent_executor assent_seal
                             assent_history assent_brokers
                      PRIVATE assent_value assent_at assent_console assent_protos PkgConfig::LIBMICROHTTPD PkgConfig::LIBNGHTTP2
                              PkgConfig::GNUTLS PkgConfig::JANSSON
                              PkgConfig::NETTLE PkgConfig::YAML_0_1
                              PkgConfig::ZLIB PkgConfig::LIBLZ4 PkgConfig::LIBZSTD PkgConfig::LIBXXHASH
                              Threads::Threads m)

add_executable(assentd main.c)
if(ASSENT_MIMALLOC)
    target_sources(assentd PRIVATE allocator.c)
endif()
target_link_libraries(assentd PRIVATE ${ASSENT_MIMALLOC} assent_node)
set_target_properties(assentd PROPERTIES ASSENT_WHOLE ON)
install(TARGETS assentd RUNTIME)

# Its manual page takes the options from the program.
include(GNUInstallDirs)
set(man ${CMAKE_SOURCE_DIR}/client/man)
set_property(TARGET assentd APPEND PROPERTY LINK_DEPENDS ${man}/assentd.8 ${man}/assentd.cmake)
add_custom_command(TARGET assentd POST_BUILD VERBATIM
    COMMAND ${CMAKE_COMMAND} -DASSENTD=$<TARGET_FILE:assentd> -DPAGE=${man}/assentd.8
            -DOUT=${CMAKE_CURRENT_BINARY_DIR}/assentd.8 -P ${man}/assentd.cmake)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/assentd.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
