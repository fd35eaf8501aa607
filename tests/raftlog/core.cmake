# The consensus driver: the guards one by one, directed scenarios, Figure 8, chaos under oracles.

# The driver alone, without disk and transport; and the same with guards that can be switched off.
add_library(core_chaos STATIC ${CMAKE_SOURCE_DIR}/tests/lib/core_chaos.c)
target_link_libraries(core_chaos PUBLIC core_cluster)
assent_switched(raftlog_testguards assent_raftlog "guard_on" ASSENT_TEST_GUARDS)

assent_test(test_core consensus/test_core.c LIBS core_chaos)
assent_test(test_core_chaos consensus/test_core_chaos.c LIBS core_chaos LABEL raftlog)
assent_test(test_guard consensus/test_guard.c LIBS core_chaos)
assent_test(test_figure8 consensus/test_figure8.c LIBS core_chaos)
assent_test(test_failover_signal consensus/test_failover_signal.c LIBS core_chaos)
assent_test(test_volume consensus/test_volume.c LIBS core_chaos)
assent_test(test_guards_off consensus/test_guards_off.c consensus/guard_scenarios.c consensus/guard_scenarios_lone.c
    LIBS raftlog_testguards core_chaos)
target_compile_definitions(test_guards_off PRIVATE ASSENT_TEST_GUARDS)
