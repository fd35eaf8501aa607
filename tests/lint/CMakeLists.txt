add_test(NAME lint_finds_new_files COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/test_new_files.py)
set_tests_properties(lint_finds_new_files PROPERTIES TIMEOUT 120 LABELS tools)
