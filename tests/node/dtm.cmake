# The door for DTM's clients.
assent_test(test_node_dtm_json api/dtm/test_dtm_json.c LIBS assent_node)
target_link_libraries(test_node_dtm_json PRIVATE PkgConfig::JANSSON)
foreach(part dtm dtm_query dtm_paths dtm_elections dtm_calls dtm_clients)
    assent_test(test_node_${part} api/dtm/test_${part}.c api/dtm/dtm_nodes.c LIBS node_harness)
    target_link_libraries(test_node_${part} PRIVATE PkgConfig::JANSSON)
endforeach()
target_compile_definitions(test_node_dtm_clients PRIVATE CONVERSATIONS="${CMAKE_SOURCE_DIR}/tests/dtm")
