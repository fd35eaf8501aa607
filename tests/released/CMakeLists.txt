# What was released goes on working: a cluster of the previous release is upgraded node by node, and what every release
# stored opens.

# The previous release gets the libraft of this build.
if(TARGET raft)
    file(CONFIGURE OUTPUT pkgconfig/raft.pc CONTENT
        "Name: raft\nDescription: as built\nVersion: ${raft_version}
Libs: -L${raft_dir} -lraft\nCflags: -I${raft_dir}/include\n")
endif()

if(TARGET assentd)
    add_test(NAME released_upgrade COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/upgrade.py ${CMAKE_SOURCE_DIR}
        ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}/build/released)
    add_test(NAME released_refusals COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/refusals.py ${CMAKE_SOURCE_DIR}
        ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}/build/released)
    set_tests_properties(released_upgrade released_refusals PROPERTIES TIMEOUT 900 COST 90 PROCESSORS 2
        LABELS "released;integration" SKIP_RETURN_CODE 77
        ENVIRONMENT_MODIFICATION PKG_CONFIG_PATH=path_list_prepend:${CMAKE_CURRENT_BINARY_DIR}/pkgconfig)
    add_test(NAME released_data COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/data.py ${CMAKE_BINARY_DIR})
    set_tests_properties(released_data PROPERTIES TIMEOUT 600 COST 40 LABELS released SKIP_RETURN_CODE 77)
endif()

# Sizes are checked when it is compiled.
add_library(released_sizes OBJECT sizes.c)
target_link_libraries(released_sizes PRIVATE assent_headers)
