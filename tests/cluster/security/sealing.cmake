# Sealed payloads: real nodes, and a look into all their files.
assent_test(test_sealing security/test_sealing.c LIBS test_cluster assent_image PkgConfig::LIBMICROHTTPD LABEL cluster)
add_dependencies(test_sealing assentd assentctl)
add_test(NAME sealed_alike COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/sealed_alike.py ${CMAKE_BINARY_DIR})
set_tests_properties(sealed_alike PROPERTIES TIMEOUT 300 LABELS cluster)
add_test(NAME step_results COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/results.py ${CMAKE_BINARY_DIR})
set_tests_properties(step_results PROPERTIES TIMEOUT 300 LABELS cluster)
