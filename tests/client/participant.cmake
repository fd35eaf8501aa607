# Participants in any language: the published SQL, `assentctl participant check`, and the examples.
assent_test(test_guard_page test_guard_page.c LIBS assent_headers)
target_compile_definitions(test_guard_page PRIVATE SOURCES="${CMAKE_SOURCE_DIR}")

add_test(NAME participant_check COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/participant_check.py ${CMAKE_BINARY_DIR})
set_tests_properties(participant_check PROPERTIES TIMEOUT 600 LABELS cluster)
add_test(NAME participant_examples COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/participant_examples.py ${PLAIN_BUILD})
set_tests_properties(participant_examples PROPERTIES TIMEOUT 900 LABELS integration SKIP_RETURN_CODE 77)
