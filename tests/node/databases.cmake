# Branches that are databases, against servers the tests start themselves; 77: not installed, skipped.
add_library(databases_world STATIC databases/databases_world.c databases/world_at.c databases/wire.c)
target_include_directories(databases_world PUBLIC databases)
target_link_libraries(databases_world PUBLIC guard_server assent_databases assent_at PkgConfig::CMOCKA Threads::Threads)
foreach(kind postgresql mariadb mysql)
    foreach(part "" _try _at _tls _broken _evidence _identity)
        if(kind STREQUAL mysql AND part STREQUAL _at) # there is none
            continue()
        endif()
        set(name test_databases${part}_${kind})
        assent_test(${name} databases/test_databases${part}.c LIBS databases_world assent_at LABEL database
            TIMEOUT 300)
        target_compile_definitions(${name} PRIVATE TEST_KIND="${kind}")
        set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77)
    endforeach()
endforeach()
foreach(kind postgresql mariadb mysql)
    assent_test(test_databases_check_${kind} databases/test_databases_check.c LIBS databases_world LABEL database
        TIMEOUT 300)
    target_compile_definitions(test_databases_check_${kind} PRIVATE TEST_KIND="${kind}")
endforeach()
foreach(kind postgresql mariadb)
    assent_test(test_databases_failover_${kind} databases/test_databases_failover.c
        LIBS databases_world ${CMAKE_DL_LIBS} LABEL database TIMEOUT 300)
    target_compile_definitions(test_databases_failover_${kind} PRIVATE TEST_KIND="${kind}")
endforeach()
assent_test(test_databases_pooler databases/test_databases_pooler.c LIBS databases_world LABEL database TIMEOUT 300)
assent_test(test_databases_named databases/test_named.c LIBS assent_databases)
assent_test(test_databases_pool databases/test_pool.c LIBS assent_databases)
