# The outside judge against real nodes, briefly; `make jepsen` runs it at length.
set(judge $<TARGET_FILE:assent-jepsen> --assentd $<TARGET_FILE:assentd>
    --out ${CMAKE_BINARY_DIR}/jepsen-runs --seconds 20 --fault-ms 2500)
add_test(NAME jepsen_decide_kill COMMAND ${judge} --workload decide --faults kill --rate 60 --loopback
    --seconds 35)
set(with_namespaces ${CMAKE_SOURCE_DIR}/tests/lib/needs_namespaces.sh)
add_test(NAME jepsen_tso_partition_pause COMMAND ${with_namespaces} ${judge} --workload tso --faults partition,pause)
add_test(NAME jepsen_self_check_refuses COMMAND ${with_namespaces} ${judge} --workload tso --faults partition --nodes 1)
set_tests_properties(jepsen_decide_kill jepsen_tso_partition_pause jepsen_self_check_refuses PROPERTIES
    LABELS jepsen TIMEOUT 240 PROCESSORS 2)
set_tests_properties(jepsen_tso_partition_pause jepsen_self_check_refuses PROPERTIES SKIP_RETURN_CODE 77)
# A fault that breaks nothing (one node, nobody to be cut off from) must not pass for one.
set_tests_properties(jepsen_self_check_refuses PROPERTIES LABELS "jepsen;slow"
    PASS_REGULAR_EXPRESSION "the self-check of partition failed: one node")

# False signals that the leader's process has ended.
add_test(NAME jepsen_tso_refuse COMMAND ${with_namespaces} ${judge} --workload tso --faults refuse
    --seconds 12 --fault-ms 1000 --rate 60)
set_tests_properties(jepsen_tso_refuse PROPERTIES LABELS jepsen TIMEOUT 240 PROCESSORS 2 SKIP_RETURN_CODE 77)

# Closed nodes: TLS on all links, logins, sealed payloads.  The run is long enough for the verdict true, which
# takes 20 transactions that were rolled back; the verdict unknown fails the test.
add_test(NAME jepsen_closed COMMAND sh -c
    "${CMAKE_SOURCE_DIR}/jepsen/tools/secure.sh ${CMAKE_BINARY_DIR} ${CMAKE_BINARY_DIR}/jepsen-runs/secure && \\
     exec $<TARGET_FILE:assent-jepsen> --assentd $<TARGET_FILE:assentd> --out ${CMAKE_BINARY_DIR}/jepsen-runs --loopback \\
     --secure ${CMAKE_BINARY_DIR}/jepsen-runs/secure --workload bank --faults kill --seconds 25 --fault-ms 2500 --rate 100")
set_tests_properties(jepsen_closed PROPERTIES LABELS jepsen TIMEOUT 240 PROCESSORS 2)

# A judge that ends early, however it ends, leaves nothing running or mounted.
add_test(NAME jepsen_cleanup COMMAND ${CMAKE_CURRENT_LIST_DIR}/cleanup.sh $<TARGET_FILE:assent-jepsen> $<TARGET_FILE:assentd>)
set_tests_properties(jepsen_cleanup PROPERTIES LABELS "jepsen;slow" TIMEOUT 400 PROCESSORS 2 SKIP_RETURN_CODE 77)

# Flipped bits; `make faults PART=damage` runs 1,000.
# With this seed, the second one hits a sequence on the leader of three nodes.
add_test(NAME jepsen_damage COMMAND ${PYTHON3} -B ${CMAKE_SOURCE_DIR}/jepsen/damage/run.py ${CMAKE_BINARY_DIR} --seed 24
    --damages 8 --layouts checkpoint small small-three --jobs 3 --verbose --out ${CMAKE_BINARY_DIR}/jepsen-runs)
set_tests_properties(jepsen_damage PROPERTIES LABELS jepsen TIMEOUT 600 PROCESSORS 2)

# A part of `make faults PART=outbox`: each broker and each database under every fault, and each framework once.
set(senders ${PYTHON3} ${CMAKE_SOURCE_DIR}/jepsen/senders/run.py ${CMAKE_BINARY_DIR})
add_test(NAME outbox_faults_kafka COMMAND ${senders} --broker kafka --database postgresql --frameworks sqlalchemy django
    --pause-ms 500)
add_test(NAME outbox_faults_rabbitmq COMMAND ${senders} --broker rabbitmq --database mariadb --frameworks spring
    --pause-ms 300)
set_tests_properties(outbox_faults_kafka outbox_faults_rabbitmq PROPERTIES LABELS "jepsen;integration" TIMEOUT 1200 COST 250
    SKIP_RETURN_CODE 77)
set_property(TEST outbox_faults_rabbitmq APPEND PROPERTY FIXTURES_REQUIRED java)
