# Database set-ups that must not lose money or stop transfers.
if(TARGET PkgConfig::GUARD_POSTGRESQL AND TARGET PkgConfig::GUARD_MARIADB)
    add_test(NAME database_hazards COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/database_hazards.py ${CMAKE_BINARY_DIR})
    add_test(NAME database_losses COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/database_losses.py ${CMAKE_BINARY_DIR})
    add_test(NAME database_logins COMMAND ${PYTHON3} ${CMAKE_CURRENT_LIST_DIR}/database_logins.py ${CMAKE_BINARY_DIR})
    set_tests_properties(database_losses database_logins PROPERTIES TIMEOUT 600 LABELS cluster SKIP_RETURN_CODE 77)
    set_tests_properties(database_hazards PROPERTIES TIMEOUT 300 LABELS cluster)
endif()
