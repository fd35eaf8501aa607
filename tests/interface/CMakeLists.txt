# The interface as others read it: a client made from the OpenAPI document calls every route of a node.

add_test(NAME interface_every_route
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/every_route.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_every_route PROPERTIES TIMEOUT 120 LABELS cluster)

# The document and the node agree on what may be asked.
add_test(NAME interface_bounds
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/bounds.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_bounds PROPERTIES TIMEOUT 300 LABELS cluster)

# What somebody may try at a closed node: all of it is refused, and changes nothing.
add_test(NAME interface_attempts
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/attempts.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_attempts PROPERTIES TIMEOUT 120 LABELS cluster)

# Every rule of authorization, revocation and limits over every protocol.
add_test(NAME interface_tenants
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/tenants.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_tenants PROPERTIES TIMEOUT 300 LABELS cluster)

# Who owns resources and signing keys, what viewers and the log see, and calls to the cluster itself.
add_test(NAME interface_access COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/access.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_access PROPERTIES TIMEOUT 300 LABELS cluster)

# Quotas and pauses over every protocol and across a failover.
add_test(NAME interface_quotas COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/quotas.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_quotas PROPERTIES TIMEOUT 300 LABELS cluster)

# The callbacks of declared steps.
add_test(NAME interface_steps COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/steps.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_steps PROPERTIES TIMEOUT 120 LABELS cluster)

# Input as people type and save it: assentctl and HTTP at a local cluster.
add_test(NAME interface_typed COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/typed.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_typed PROPERTIES TIMEOUT 300 LABELS cluster)

# assentctl waits for a snapshot that outlasts its request.
add_test(NAME interface_slow_snapshot
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/slow_snapshot.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_slow_snapshot PROPERTIES TIMEOUT 300 LABELS cluster)

# Masked credentials at every output, and the import from DTM.
add_test(NAME interface_switching COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/switching.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_switching PROPERTIES TIMEOUT 300 LABELS cluster)

# gRPC participants that are named by service, with a real etcd.
add_test(NAME interface_discovery
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/discovery.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_discovery PROPERTIES TIMEOUT 300 LABELS integration SKIP_RETURN_CODE 77)

# 64-bit values reach a JavaScript client intact.
add_test(NAME interface_integers COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/integers.py ${CMAKE_BINARY_DIR})
set_tests_properties(interface_integers PROPERTIES TIMEOUT 300 LABELS integration SKIP_RETURN_CODE 77)
