if(NOT CMOCKA_FOUND)
    message(FATAL_ERROR "the tests need cmocka: run 'make setup' (it installs deploy/packages.txt)")
endif()

# The one Python of the tests.  The fixture `python` creates it, with the packages of python/requirements.txt.
set(PYTHON3 ${CMAKE_BINARY_DIR}/python/venv/bin/python)

# The tests of the libraries, of the console and of other projects' clients need no server with sanitizers, since the
# server's own tests have one.  The preset `dev` gives them the programs of the preset `plain`.
set(ASSENT_PLAIN_BUILD "" CACHE PATH "A build without sanitizers, for the tests of the libraries (default: this build)")
if(ASSENT_PLAIN_BUILD)
    set(PLAIN_BUILD ${ASSENT_PLAIN_BUILD})
    file(MAKE_DIRECTORY ${PLAIN_BUILD} ${CMAKE_BINARY_DIR}/python)
    file(CREATE_LINK ${CMAKE_BINARY_DIR}/python ${PLAIN_BUILD}/python SYMBOLIC)
else()
    set(PLAIN_BUILD ${CMAKE_BINARY_DIR})
endif()

add_custom_target(threads_tests) # what `make test-thread` builds

add_library(server_shortcuts OBJECT lib/server_shortcuts.c)
target_link_libraries(server_shortcuts PRIVATE assent_headers)

# assent_test(NAME file.c... LIBS target... [TIMEOUT seconds] [LABEL name]): one cmocka program, one ctest entry.
# The default label, unit, puts it in `make check` and `make test`: it takes a few seconds and starts no server.
function(assent_test name)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "TIMEOUT;LABEL" "LIBS")
    add_executable(${name} ${arg_UNPARSED_ARGUMENTS})
    target_link_libraries(${name} PRIVATE ${arg_LIBS} server_shortcuts PkgConfig::CMOCKA)
    target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/tests/lib ${CMAKE_CURRENT_SOURCE_DIR})
    target_compile_options(${name} PRIVATE $<$<CONFIG:Debug>:-O0>) # optimizing costs more time than it saves
    add_test(NAME ${name} COMMAND ${name})
    if(NOT arg_TIMEOUT)
        set(arg_TIMEOUT 600)
    endif()
    if(NOT arg_LABEL)
        set(arg_LABEL unit)
    endif()
    set_tests_properties(${name} PROPERTIES TIMEOUT ${arg_TIMEOUT} LABELS ${arg_LABEL} SKIP_RETURN_CODE 77
        ENVIRONMENT "ASSENT_BUILD_DIR=${CMAKE_BINARY_DIR}")
    if("threads" IN_LIST arg_LABEL)
        add_dependencies(threads_tests ${name})
    endif()
endfunction()

# assent_test_cost(SECONDS test...): skips tests that this build lacks.
function(assent_test_cost seconds)
    foreach(name ${ARGN})
        if(TEST ${name})
            set_tests_properties(${name} PROPERTIES COST ${seconds})
        endif()
    endforeach()
endfunction()

# Run the program of test `original` once more, with MySQL in place of MariaDB, in the second pass.
function(assent_test_on_mysql name original)
    add_test(NAME ${name} COMMAND ${original} mysql)
    foreach(property TIMEOUT LABELS SKIP_RETURN_CODE ENVIRONMENT)
        get_test_property(${original} ${property} value)
        set_tests_properties(${name} PROPERTIES ${property} "${value}")
    endforeach()
    set_property(TEST ${name} APPEND PROPERTY LABELS integration)
endfunction()

# The museum: the product's files that have bugs planted in them, with these switched on.
include(lib/switched.cmake)
foreach(part node executor raftlog statemachine)
    assent_switched(planted_${part} assent_${part} "planted\\.h" ASSENT_MUSEUM)
endforeach()
add_library(planted OBJECT lib/planted.c)
target_compile_definitions(planted PRIVATE ASSENT_MUSEUM)
target_link_libraries(planted PRIVATE assent_headers)

# The simulated cluster of consensus drivers, without disk and transport.
add_library(core_cluster STATIC lib/core_cluster.c lib/core_cluster_disk.c lib/core_cluster_events.c
    lib/core_cluster_look.c lib/core_cluster_net.c lib/core_cluster_say.c lib/core_cluster_stand.c
    lib/core_cluster_watch.c)
target_include_directories(core_cluster PUBLIC lib
    $<TARGET_PROPERTY:PkgConfig::LIBUV,INTERFACE_INCLUDE_DIRECTORIES>)
assent_archives(core_cluster raftlog pure)
target_link_libraries(core_cluster PUBLIC assent_headers raft::raft PkgConfig::LIBISAL)

# The clock of tests that run the product in their own process (lib/virtual_clock.h).
add_library(virtual_clock STATIC lib/virtual_clock.c lib/equal_priority.c)
target_include_directories(virtual_clock PUBLIC lib)
target_link_libraries(virtual_clock PUBLIC Threads::Threads ${CMAKE_DL_LIBS})
target_link_options(virtual_clock INTERFACE LINKER:--undefined=virtual_clock_advance_us,--undefined=setpriority)

# assentd for clusters that hold an election only when a node is gone (lib/steady_leader.c).
add_executable(assentd-steady ${CMAKE_SOURCE_DIR}/node/main.c lib/steady_leader.c lib/equal_priority.c)
target_link_libraries(assentd-steady PRIVATE assent_node assent_commit raft::raft)
target_link_options(assentd-steady PRIVATE
    LINKER:--wrap=core_receive,--wrap=core_deadline_ms,--wrap=transport_open,--wrap=transport_close)

# Certificates, made as assentctl makes them.
add_library(certs STATIC lib/certs.c ${CMAKE_SOURCE_DIR}/client/ctl/certificate.c)
target_include_directories(certs PUBLIC lib)
target_link_libraries(certs PUBLIC assent_tls PkgConfig::GNUTLS)

foreach(folder statemachine common raftlog node client cluster console interface fuzz sim bench jepsen docs deploy packages
        java python conformance released seata archive brokers)
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
        add_subdirectory(${folder})
    endif()
endforeach()
include(jepsen/blackbox.cmake)
include(jepsen/museum.cmake)
assent_skip_optimization(bench)
add_subdirectory(${CMAKE_SOURCE_DIR}/spec spec)
add_subdirectory(layers)
add_subdirectory(lint)
add_subdirectory(summary)
include(passes.cmake)
