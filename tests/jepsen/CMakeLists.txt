# Self-tests of the outside judge; none starts a node.
add_library(jepsen_reference STATIC reference.c rows.c)
target_include_directories(jepsen_reference PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(jepsen_reference PUBLIC jepsen_history)

assent_test(test_jepsen_history test_history.c LIBS jepsen_history jepsen_checkers LABEL jepsen)
add_library(jepsen_engines OBJECT test_engines.c)
target_link_libraries(jepsen_engines PUBLIC jepsen_reference)
target_include_directories(jepsen_engines PUBLIC $<TARGET_PROPERTY:jepsen_checkers,INTERFACE_INCLUDE_DIRECTORIES>)
assent_test(test_jepsen_engines LIBS jepsen_engines jepsen_checkers LABEL jepsen TIMEOUT 300)
assent_test(test_jepsen_mutations test_mutations.c LIBS jepsen_checkers jepsen_reference LABEL jepsen)
assent_test(test_jepsen_linear test_linear.c LIBS jepsen_checkers jepsen_reference LABEL jepsen)
assent_test(test_jepsen_append test_append.c LIBS jepsen_checkers jepsen_reference LABEL jepsen)
add_library(jepsen_workload_rows OBJECT workload_rows.c ${CMAKE_SOURCE_DIR}/jepsen/harness/http.c)
target_link_libraries(jepsen_workload_rows PUBLIC jepsen_workloads jepsen_reference)
foreach(part workloads transactions flows processes)
    assent_test(test_jepsen_${part} test_${part}.c LIBS jepsen_workload_rows LABEL jepsen)
endforeach()
if(TARGET assent_guard_pq_static AND TARGET assent_guard_mariadb_static)
    assent_test(test_jepsen_money test_money.c LIBS jepsen_workload_rows LABEL jepsen)
endif()
assent_test(test_jepsen_least test_least.c ${CMAKE_SOURCE_DIR}/jepsen/harness/least.c
    ${CMAKE_SOURCE_DIR}/jepsen/workloads/table.c LIBS jepsen_workload_rows LABEL jepsen)
assent_test(test_jepsen_nemesis test_nemesis.c LIBS jepsen_plans LABEL jepsen)
assent_test(test_jepsen_export test_export.c LIBS jepsen_reference LABEL jepsen)
add_test(NAME jepsen_hist2 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/hist2.sh $<TARGET_FILE:hist2>
    ${CMAKE_SOURCE_DIR}/jepsen/tools/cross_check.py ${PYTHON3})
set_tests_properties(jepsen_hist2 PROPERTIES LABELS "jepsen;integration" TIMEOUT 240) # z3

# The self-tests are tested: an engine with one line broken must fail them, and by the named sentence.
set(seen_memo "cas-register: wgl says false, it is true")
set(seen_optional "a timed-out write becomes visible late, wgl: false")
set(seen_zones "and is not unseen again, zones: true")
set(seen_jit "and is not unseen again, jit: true")
foreach(fault memo optional zones jit)
    string(TOUPPER JEPSEN_BREAK_${fault} define)
    assent_switched(jepsen_broken_${fault} jepsen_checkers ${define} ${define})
    assent_test(test_jepsen_broken_${fault} LIBS jepsen_engines jepsen_broken_${fault} jepsen_checkers
        LABEL jepsen TIMEOUT 300)
    set_tests_properties(test_jepsen_broken_${fault} PROPERTIES PASS_REGULAR_EXPRESSION "${seen_${fault}}")
endforeach()
include(report.cmake)
