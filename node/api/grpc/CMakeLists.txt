# The messages that come by gRPC, from proto/: readers and writers by protobuf-c, and the files themselves for
# reflection.  A library of its own, because other targets compile the node's sources again, and because its code
# keeps to fewer rules than ours.
find_program(ASSENT_PROTOC_C protoc-c)
if(NOT ASSENT_PROTOC_C)
    message(FATAL_ERROR "assent needs protoc-c: run 'make setup' (it installs deploy/packages.txt)")
endif()

set(folder ${CMAKE_CURRENT_SOURCE_DIR}/proto)
set(read google/protobuf/empty dtmgimp files health reflection_v1) # reflection_v1alpha has the same messages
set(served dtmgimp health reflection_v1 reflection_v1alpha)
list(TRANSFORM read APPEND .proto OUTPUT_VARIABLE read_files)
list(TRANSFORM served APPEND .proto OUTPUT_VARIABLE served_files)
list(TRANSFORM read APPEND .pb-c.c OUTPUT_VARIABLE written)
list(TRANSFORM written PREPEND ${CMAKE_CURRENT_BINARY_DIR}/)
list(TRANSFORM read APPEND .pb-c.h OUTPUT_VARIABLE headers)
list(TRANSFORM headers PREPEND ${CMAKE_CURRENT_BINARY_DIR}/)
file(GLOB_RECURSE protos CONFIGURE_DEPENDS ${folder}/*.proto)
set(set ${CMAKE_CURRENT_BINARY_DIR}/protos.pb)

add_custom_command(OUTPUT ${written} ${headers} VERBATIM
    COMMAND ${ASSENT_PROTOC_C} -I ${folder} --c_out=${CMAKE_CURRENT_BINARY_DIR} ${read_files}
    DEPENDS ${protos})
add_custom_command(OUTPUT ${set} VERBATIM
    COMMAND ${ASSENT_PROTOC_C} -I ${folder} --include_imports --descriptor_set_out=${set} ${served_files}
    DEPENDS ${protos})
add_custom_target(grpc_files DEPENDS ${written} ${headers} ${set})
add_dependencies(generated grpc_files)
add_library(assent_protos STATIC grpc_protos.c ${written} ${headers} ${set})
target_compile_options(assent_protos PRIVATE -w --embed-dir=${CMAKE_CURRENT_BINARY_DIR})
assent_bypass_compiler_cache(assent_protos)
target_include_directories(assent_protos SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(assent_protos PUBLIC PkgConfig::LIBPROTOBUF_C)
