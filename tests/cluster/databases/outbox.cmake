# Outbox tables, with senders that use plain SQL.  `outbox_tables.py BUILD mysql` runs the same on MySQL.
if(TARGET PkgConfig::GUARD_POSTGRESQL AND TARGET PkgConfig::GUARD_MARIADB)
    foreach(kind postgresql mariadb)
        add_test(NAME outbox_tables_${kind}
            COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/outbox_tables.py ${CMAKE_BINARY_DIR} ${kind})
        set_tests_properties(outbox_tables_${kind} PROPERTIES TIMEOUT 600 LABELS cluster)
    endforeach()
endif()
