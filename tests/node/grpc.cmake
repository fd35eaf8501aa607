# The door for calls by gRPC, and calls to participants that speak it.
add_library(grpc_participant STATIC ${CMAKE_CURRENT_SOURCE_DIR}/api/grpc/grpc_participant.c)
target_include_directories(grpc_participant PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/api/grpc)
target_link_libraries(grpc_participant PUBLIC PkgConfig::LIBUV PRIVATE PkgConfig::LIBNGHTTP2)
add_library(grpc_client STATIC ${CMAKE_CURRENT_SOURCE_DIR}/api/grpc/grpc_client.c)
target_include_directories(grpc_client PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/api/grpc)
target_link_libraries(grpc_client PUBLIC node_harness assent_grpc_wire assent_protos PkgConfig::LIBNGHTTP2)

assent_test(test_executor_grpc executor/test_executor_grpc.c LIBS executor_world grpc_participant assent_grpc_wire)
assent_test(test_node_grpc api/grpc/test_grpc.c LIBS grpc_client)
assent_test(test_node_grpc_dtm api/grpc/test_grpc_dtm.c LIBS grpc_client grpc_participant)
target_link_libraries(test_node_grpc_dtm PRIVATE PkgConfig::JANSSON)
