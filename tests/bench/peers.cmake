# The comparison with peers works; how fast anything is, nobody tests.
add_test(NAME bench_peers
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/peers.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
set_tests_properties(bench_peers PROPERTIES TIMEOUT 240 LABELS slow)
