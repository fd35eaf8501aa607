# The archive, with real nodes and a real PostgreSQL.
add_test(NAME archive_writing COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/writing.py ${CMAKE_BINARY_DIR})
set_tests_properties(archive_writing PROPERTIES TIMEOUT 600 COST 40 LABELS cluster)

add_test(NAME archive_released COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/released.py ${CMAKE_BINARY_DIR})
set_tests_properties(archive_released PROPERTIES TIMEOUT 300 LABELS released SKIP_RETURN_CODE 77)

add_test(NAME archive_reading COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/reading.py ${CMAKE_BINARY_DIR})
set_tests_properties(archive_reading PROPERTIES TIMEOUT 600 COST 35 LABELS cluster)
