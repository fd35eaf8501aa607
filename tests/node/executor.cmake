# Calls to branches, against participants in the test's own process.
add_library(executor_world STATIC ${CMAKE_CURRENT_SOURCE_DIR}/executor_world.c)
target_include_directories(executor_world PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(executor_world PUBLIC node_participant assent_executor sm_harness virtual_clock)

assent_test(test_executor executor/test_executor.c LIBS executor_world)
assent_test(test_executor_report executor/test_executor_report.c LIBS executor_world)
target_link_options(test_executor_report PRIVATE -Wl,--wrap=sm_work_next)
assent_test(test_answer executor/test_answer.c LIBS assent_executor assent_grpc_wire PkgConfig::ZLIB)
assent_test(test_networks executor/test_networks.c LIBS assent_executor)
assent_test(test_caller executor/test_caller.c LIBS executor_world)
assent_test(test_executor_form executor/test_executor_form.c LIBS assent_executor sm_harness)
target_compile_definitions(test_executor_form PRIVATE IDENTITY_VECTORS="${CMAKE_SOURCE_DIR}/tests/golden/identity.tsv")
assent_test(test_executor_call executor/test_executor_call.c LIBS executor_world)
assent_test(test_executor_host executor/test_executor_host.c LIBS executor_world)
assent_test(test_executor_schedule executor/test_executor_schedule.c LIBS executor_world)
assent_test(test_simulate executor/test_simulate.c LIBS executor_world)
assent_test(test_executor_tls executor/test_executor_tls.c LIBS executor_world PkgConfig::LIBMICROHTTPD PkgConfig::GNUTLS)
assent_test(test_executor_soak executor/test_executor_soak.c LIBS executor_world LABEL sim)
assent_test(test_executor_database executor/test_executor_database.c LIBS executor_world assent_seal)
assent_test(test_executor_manager executor/test_executor_manager.c LIBS executor_world)
target_link_options(test_executor_database PRIVATE -Wl,--wrap=sm_work_load,--wrap=sm_work_load_if_small)
assent_test(test_caller_http1 executor/test_caller_http1.c LIBS executor_world certs PkgConfig::GNUTLS LABEL threads)
# Against grpc-go and Go's HTTP server.  Their first build takes minutes.
assent_test(test_caller_go executor/test_caller_go.c LIBS executor_world assent_grpc_wire TIMEOUT 900
    LABEL integration)
target_compile_definitions(test_caller_go PRIVATE
    SOURCE="${CMAKE_SOURCE_DIR}/tests/dtm/go" PARTICIPANT="${CMAKE_CURRENT_BINARY_DIR}/go-participant")
assent_test(test_executor_participants executor/test_executor_participants.c LIBS assent_executor)
