# Messages to Kafka and RabbitMQ.
set(module ${CMAKE_SOURCE_DIR}/node/executor/brokers)
assent_test(test_brokers_missing test_missing.c ${module}/brokers.c ${module}/link.c LIBS assent_executor Threads::Threads)
if(TARGET PkgConfig::BROKERS_KAFKA)
    assent_test(test_brokers_stored_fencing test_stored_fencing.c LIBS assent_brokers PkgConfig::BROKERS_KAFKA)
endif()

foreach(kind kafka rabbitmq)
    string(TOUPPER ${kind} name)
    if(TARGET PkgConfig::BROKERS_${name})
        add_test(NAME brokers_${kind}
            COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/deliver.py ${CMAKE_BINARY_DIR} ${kind})
        set_tests_properties(brokers_${kind} PROPERTIES LABELS integration TIMEOUT 900 COST 60 SKIP_RETURN_CODE 77)
    endif()
endforeach()
