# The simulator: the whole cluster in one process on virtual time.  Production code of three folders, with the edges of
# the world replaced at link time: libuv's timers, HTTP calls, and the store's RocksDB and LMDB.
include(clients.cmake)
add_library(sim_world OBJECT world.c faults.c script.c marks.c knobs.c sim_node.c sim_uv.c sim_caller.c ${sim_clients})
target_compile_definitions(sim_world PUBLIC ASSENT_MARKS)
target_include_directories(sim_world PUBLIC ${CMAKE_SOURCE_DIR}/tests/lib
    $<TARGET_PROPERTY:assent_statemachine,INTERFACE_INCLUDE_DIRECTORIES>
    $<TARGET_PROPERTY:PkgConfig::LIBUV,INTERFACE_INCLUDE_DIRECTORIES>)
assent_archives(sim_world executor call grpc_wire json seal statemachine image codec chain)
target_link_libraries(sim_world PUBLIC core_cluster assent_headers PkgConfig::MSGPACK PkgConfig::NETTLE PkgConfig::LIBXXHASH
    PkgConfig::JANSSON PkgConfig::LIBCURL PkgConfig::LIBZSTD)

# What a run says it is a run of.
add_custom_target(sim_version BYPRODUCTS ${CMAKE_CURRENT_BINARY_DIR}/sim_version.h
    COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUT=${CMAKE_CURRENT_BINARY_DIR}/sim_version.h
            -P ${CMAKE_CURRENT_SOURCE_DIR}/version.cmake)

add_library(sim_main OBJECT main.c attempt.c runfile.c shrink.c trace.c)
target_include_directories(sim_main PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(sim_main PRIVATE sim_world)
add_dependencies(sim_main sim_version)
add_dependencies(generated sim_version)

foreach(part raftlog statemachine executor)
    assent_switched(marked_${part} assent_${part} "mark\\.h" ASSENT_MARKS)
    # With guards that can be switched off, and bugs that can be switched on (ASSENT_PLANTED).  The
    # simulator has no disk.
    assent_switched(sim_planted_${part} assent_${part} "(mark|planted)\\.h|guard_on" ASSENT_MARKS ASSENT_TEST_GUARDS ASSENT_MUSEUM
        EXCEPT storage/writer.c storage/logdb_open.c)
endforeach()
add_executable(assent-sim sim_store.c)
target_link_libraries(assent-sim PRIVATE sim_main marked_raftlog marked_statemachine marked_executor sim_world)

add_library(sim_planted OBJECT sim_store.c)
target_compile_definitions(sim_planted PRIVATE ASSENT_MUSEUM)
target_link_libraries(sim_planted PRIVATE sim_world)
add_executable(assent-sim-planted)
add_executable(assent-museum museum.c)
target_compile_definitions(assent-museum PRIVATE ASSENT_MUSEUM)
target_link_libraries(assent-sim-planted PRIVATE sim_main planted)
foreach(program assent-sim-planted assent-museum)
    target_link_libraries(${program} PRIVATE sim_planted sim_planted_raftlog sim_planted_statemachine
        sim_planted_executor sim_world)
endforeach()

# Quick runs for every change; `make sim` runs many.
add_test(NAME sim_seeds COMMAND assent-sim --from 101 --seeds 100) # sim_marks runs the first 100
# In these seeds, followers get true and false signals that the leader's process has ended.
add_test(NAME sim_refusals COMMAND assent-sim --from 1000 --seeds 30)
# In half of these, stores fall behind, and their nodes pause applying.
add_test(NAME sim_apply_pauses COMMAND assent-sim --from 2000 --seeds 30)
set_tests_properties(sim_apply_pauses PROPERTIES TIMEOUT 300 LABELS sim)
# In half of these, a caller's local transaction may decide, after a delegation or an announcement.
add_test(NAME sim_delegations COMMAND assent-sim --from 6000 --seeds 30)
set_tests_properties(sim_delegations PROPERTIES TIMEOUT 300 LABELS sim)
# In half of these, the steps of sagas may go through a broker.
add_test(NAME sim_broker_steps COMMAND assent-sim --from 4000 --seeds 40)
set_tests_properties(sim_broker_steps PROPERTIES TIMEOUT 300 LABELS sim)
# In half of these, steps may wait for webhooks, and delayed messages are cancelled.
add_test(NAME sim_waits COMMAND assent-sim --from 5000 --seeds 40)
set_tests_properties(sim_waits PROPERTIES TIMEOUT 300 LABELS sim)
# In half of these, processes run.
add_test(NAME sim_processes COMMAND assent-sim --from 7000 --seeds 30)
set_tests_properties(sim_processes PROPERTIES TIMEOUT 300 LABELS sim)
add_test(NAME sim_repeats COMMAND assent-sim --seed 4711)
# A machine burns while its leader, which nobody knows yet, takes another voter out.
add_test(NAME sim_burns_in_a_change COMMAND assent-sim --seed 3888415798)
# The museum by halves, so that they run side by side.
add_test(NAME sim_museum COMMAND assent-museum --half 1)
add_test(NAME sim_museum_more COMMAND assent-museum --half 2)
set_tests_properties(sim_seeds sim_refusals sim_repeats sim_burns_in_a_change PROPERTIES TIMEOUT 300 LABELS sim)
# Any change of the nodes' messages moves the seed that shows a bug, so the time must cover all permitted seeds.
set_tests_properties(sim_museum sim_museum_more PROPERTIES TIMEOUT 1200 LABELS "sim;slow")

# The generator reaches what it must: marks that are due within so many seeds (marks.c).
add_test(NAME sim_marks COMMAND assent-sim --seeds 100 --marks)
set_tests_properties(sim_marks PROPERTIES TIMEOUT 300 LABELS sim)
assent_test_cost(40 sim_seeds sim_museum_more sim_marks)
assent_test_cost(120 sim_museum)

# A run that finds something shrinks: a guard that is missing, and a planted bug.
set(shrink ${CMAKE_CURRENT_SOURCE_DIR}/shrink.sh $<TARGET_FILE:assent-sim-planted>)
add_test(NAME sim_shrinks_guard COMMAND ${shrink} ${CMAKE_CURRENT_BINARY_DIR}/shrinks/guard 100 --guard-off 5)
add_test(NAME sim_shrinks_planted COMMAND ${shrink} ${CMAKE_CURRENT_BINARY_DIR}/shrinks/planted 60)
set_tests_properties(sim_shrinks_guard sim_shrinks_planted PROPERTIES TIMEOUT 300 LABELS "sim;slow")
set_property(TEST sim_shrinks_planted PROPERTY ENVIRONMENT ASSENT_PLANTED=refused-try-counts)

# After a restore, what its participants contradict has an outcome.  The rules of release 0.5 do not provide that.
add_executable(assent-sim-restores restores.c restore_database.c restore_process.c restore_subscription.c
    restore_world.c subscription.c)
target_link_libraries(assent-sim-restores PRIVATE sm_harness_in_memory)
add_test(NAME sim_restores COMMAND assent-sim-restores 200)
add_test(NAME sim_restores_old_rule COMMAND assent-sim-restores 150 29)
set_tests_properties(sim_restores sim_restores_old_rule PROPERTIES TIMEOUT 300 LABELS sim)
set_tests_properties(sim_restores_old_rule PROPERTIES PASS_REGULAR_EXPRESSION
    "without an outcome.*archive is lost.*is parked.*disowns.*tokens decrease.*is refused.*begins again")
