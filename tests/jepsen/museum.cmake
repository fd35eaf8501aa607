# The museum: assentd with one bug planted (common/planted.h), chosen by the environment variable
# ASSENT_PLANTED.  Never installed.
add_executable(assentd-museum ${CMAKE_SOURCE_DIR}/node/main.c)
target_link_libraries(assentd-museum PRIVATE planted planted_node planted_executor planted_raftlog planted_statemachine
    assent_node assent_commit)

add_test(NAME museum_not_in_products COMMAND ${CMAKE_CURRENT_LIST_DIR}/not_planted.sh $<TARGET_FILE:assentd-museum>
    $<TARGET_FILE:assentd> $<TARGET_FILE:assent> $<TARGET_FILE:assentctl> $<TARGET_FILE:assent_guard>)
# The quick rows of `make faults PART=museum`.
add_test(NAME jepsen_museum COMMAND ${CMAKE_SOURCE_DIR}/jepsen/museum.sh ${CMAKE_BINARY_DIR}
    ${CMAKE_BINARY_DIR}/jepsen-runs quick)
set_tests_properties(museum_not_in_products PROPERTIES LABELS unit)
set_tests_properties(jepsen_museum PROPERTIES LABELS "jepsen;slow" TIMEOUT 300 PROCESSORS 2)
