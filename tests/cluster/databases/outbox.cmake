# Outbox tables, with senders that use plain SQL.  `outbox_tables.py BUILD mysql` runs the same on MySQL.
if(TARGET PkgConfig::GUARD_POSTGRESQL AND TARGET PkgConfig::GUARD_MARIADB)
    add_test(NAME development_node
        COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/../operations/development_node.py ${CMAKE_BINARY_DIR})
    set_tests_properties(development_node PROPERTIES TIMEOUT 600 LABELS cluster SKIP_RETURN_CODE 77)
    foreach(kind postgresql mariadb)
        foreach(name outbox_tables outbox_sagas)
            add_test(NAME ${name}_${kind}
                COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/${name}.py ${CMAKE_BINARY_DIR} ${kind})
            set_tests_properties(${name}_${kind} PROPERTIES TIMEOUT 600 LABELS cluster)
        endforeach()
    endforeach()
endif()
