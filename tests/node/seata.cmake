# The door for Seata's clients.
assent_test(test_node_seata_body api/seata/test_body.c LIBS assent_node)
target_compile_definitions(test_node_seata_body PRIVATE TRANSCRIPTS="${CMAKE_SOURCE_DIR}/tests/golden/seata")
assent_test(test_node_seata_pack api/seata/test_pack.c LIBS assent_node)
target_compile_definitions(test_node_seata_pack PRIVATE PACKED="${CMAKE_SOURCE_DIR}/tests/golden/seata_packed.txt")
# A client that speaks the protocol, for tests of the door.
add_library(seata_peer STATIC ${CMAKE_CURRENT_SOURCE_DIR}/api/seata/peer.c)
target_include_directories(seata_peer PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/api/seata)
target_link_libraries(seata_peer PUBLIC node_harness)
assent_test(test_node_seata api/seata/test_seata.c LIBS seata_peer PkgConfig::ZLIB)
assent_test(test_node_seata_managers api/seata/test_managers.c LIBS seata_peer)
assent_test(test_node_seata_login api/seata/test_login.c LIBS assent_node)
assent_test(test_node_seata_branches api/seata/test_branches.c LIBS seata_peer)
assent_test(test_node_seata_decisions api/seata/test_decisions.c LIBS seata_peer)
