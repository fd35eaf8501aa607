# Operators' decisions, their previews, and the move of a namespace, with real databases.
if(TARGET PkgConfig::GUARD_POSTGRESQL AND TARGET PkgConfig::GUARD_MARIADB)
    add_test(NAME operator_decisions COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/decisions.py ${CMAKE_BINARY_DIR})
    add_test(NAME transaction_waits COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/waits.py ${CMAKE_BINARY_DIR})
    add_test(NAME action_previews COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/previews.py ${CMAKE_BINARY_DIR})
    add_test(NAME namespace_move
             COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/move.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
    add_executable(move_client ${CMAKE_CURRENT_LIST_DIR}/move_client.c)
    target_link_libraries(move_client PRIVATE assent assent_xa_pq PkgConfig::GUARD_POSTGRESQL)
    add_test(NAME client_move
             COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/move_client.py ${CMAKE_BINARY_DIR} $<TARGET_FILE:move_client>)
    set_tests_properties(transaction_waits namespace_move client_move PROPERTIES TIMEOUT 300 LABELS cluster)
    set_tests_properties(action_previews PROPERTIES TIMEOUT 600 LABELS cluster)
    set_tests_properties(operator_decisions PROPERTIES TIMEOUT 300 LABELS cluster)
endif()
