# A state machine for tests; its header shows the use: LIBS sm_harness.
add_library(sm_harness STATIC ${CMAKE_SOURCE_DIR}/tests/lib/sm_harness.c)
target_include_directories(sm_harness PUBLIC ${CMAKE_SOURCE_DIR}/tests/lib)
target_link_libraries(sm_harness PUBLIC assent_statemachine PRIVATE PkgConfig::JANSSON)
# The same on the simulator's trees, for tests that open hundreds of states: each open of RocksDB takes 15 ms.
add_library(sm_harness_in_memory OBJECT ${CMAKE_SOURCE_DIR}/tests/sim/sim_store.c)
target_link_libraries(sm_harness_in_memory PUBLIC sm_harness)

assent_test(test_wall test_wall.c LIBS sm_harness)
assent_test(test_statemachine test_statemachine.c LIBS sm_harness)
assent_test(test_session test_session.c LIBS sm_harness)
assent_test(test_inventory test_inventory.c LIBS sm_harness)
assent_test(test_timer test_timer.c LIBS sm_harness)
assent_test(test_registry clocks/test_registry.c LIBS sm_harness)
foreach(part store store_cursor store_dump store_history store_key store_open store_totals)
    assent_test(test_${part} store/test_${part}.c store/store_case.c LIBS sm_harness)
endforeach()
assent_test(test_store_model store/test_store_model.c store/store_case.c LIBS sm_harness LABEL threads)
target_link_options(test_store_history PRIVATE -Wl,--wrap=rocks_get,--wrap=rocks_seek,--wrap=rocks_stage)
assent_test(test_bounded_work test_bounded_work.c LIBS sm_harness)
target_link_options(test_bounded_work PRIVATE -Wl,--wrap=cache_get,--wrap=store_get)

add_library(impure STATIC impure.c) # what test_purity must find
assent_test(test_purity test_purity.c LIBS assent_statemachine)
add_dependencies(test_purity impure)
target_compile_definitions(test_purity PRIVATE
    STATEMACHINE_ARCHIVE="$<TARGET_FILE:assent_statemachine>" CODEC_ARCHIVE="$<TARGET_FILE:assent_codec>"
    PURE_ARCHIVE="$<TARGET_FILE:assent_pure>" IMPURE_ARCHIVE="$<TARGET_FILE:impure>")

add_test(NAME stored_strings COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/stored_strings.py)
add_test(NAME stored_strings_sees COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/test_stored_strings.py)
set_tests_properties(stored_strings stored_strings_sees PROPERTIES LABELS unit TIMEOUT 120)
