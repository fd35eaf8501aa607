# Streams, peer links and calls on networks that misbehave.
set(networks ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/networks.py ${CMAKE_BINARY_DIR})
add_test(NAME bad_networks COMMAND ${networks})
set_tests_properties(bad_networks PROPERTIES TIMEOUT 300 LABELS cluster)
add_test(NAME peer_resets COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/peer_resets.py ${CMAKE_BINARY_DIR})
set_tests_properties(peer_resets PROPERTIES TIMEOUT 300 LABELS cluster)
add_test(NAME bad_networks_dns COMMAND ${networks} dns)
set_tests_properties(bad_networks_dns PROPERTIES TIMEOUT 300 LABELS cluster SKIP_RETURN_CODE 77)
add_test(NAME bad_networks_nginx COMMAND ${networks} nginx)
add_test(NAME bad_networks_haproxy COMMAND ${networks} haproxy)
set_tests_properties(bad_networks_nginx bad_networks_haproxy
    PROPERTIES TIMEOUT 300 LABELS integration SKIP_RETURN_CODE 77)
