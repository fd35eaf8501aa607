# Seata's own client with a cluster of ours as its coordinator: the newest one.
# `make faults PART=seata` has older ones too.
if(TARGET assentd)
    add_test(NAME seata_client
        COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/seata.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}/build/seata)
    # the comparison with another server works; how fast anything is, nobody tests
    add_test(NAME seata_beside
        COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/beside.py ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}/build/seata)
    # services that know Seata alone, and one line of their settings
    add_test(NAME seata_spring
        COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/spring.py ${PLAIN_BUILD} ${CMAKE_SOURCE_DIR}/build/seata)
    add_test(NAME seata_registries COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/registries.py ${CMAKE_BINARY_DIR})
    set_tests_properties(seata_registries PROPERTIES TIMEOUT 600 COST 10 LABELS cluster)
    # RESOURCE_LOCK: they compile their clients into the same folders
    set_tests_properties(seata_client seata_beside seata_spring PROPERTIES TIMEOUT 900 COST 150 PROCESSORS 2
        LABELS integration SKIP_RETURN_CODE 77 RESOURCE_LOCK seata_client)
    set_tests_properties(seata_beside PROPERTIES LABELS slow)
endif()
