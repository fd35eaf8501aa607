cmake_minimum_required(VERSION 4.4)
include(cmake/version.cmake)
assent_read_version(version)
project(assent VERSION ${version} LANGUAGES C)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS common/version.h)
# The number in the sonames of the C libraries and in their Debian packages' names.  A change of their ABI raises it.
set(ASSENT_SOVERSION 1)
set(ASSENT_LIBRARY_VERSION ${ASSENT_SOVERSION}.${PROJECT_VERSION})

include(cmake/compiler.cmake)     # warnings, sanitizers, the ban of NDEBUG
include(cmake/dependencies.cmake) # every library, with the sentence that says how to get it

add_library(assent_headers INTERFACE)
target_include_directories(assent_headers INTERFACE
    $<BUILD_INTERFACE:${CMAKE_SOURCE_DIR}/include> $<INSTALL_INTERFACE:include>)

include_directories(${CMAKE_SOURCE_DIR}) # includes name their folder: "node/node.h"

add_custom_target(generated) # every source that the build writes; `make lint` reads them
add_subdirectory(common)       # what libassent and assentd share
add_subdirectory(client)       # libassent, assentctl
add_subdirectory(statemachine)
add_subdirectory(raftlog)
add_subdirectory(node)
add_subdirectory(jepsen)       # the outside judge: of the above it links libassent, to test it

foreach(program assentd assentctl assent-demo)
    target_link_libraries(${program} PRIVATE assent_commit) # for --version
endforeach()

assent_skip_optimization(client/ctl client/demo jepsen/harness jepsen/nemesis jepsen/workloads)
if(ASSENT_SANITIZE STREQUAL "thread") # few tests of threads run this code
    assent_skip_optimization(node statemachine)
endif()

# All that `cmake --install` copies: cmake --build build --target product
add_custom_target(product DEPENDS assentd assentctl assent-demo assent assent_archive)
get_property(guard_libraries GLOBAL PROPERTY ASSENT_GUARD_LIBRARIES)
add_dependencies(product ${guard_libraries})

set(ASSENT_TESTS AUTO CACHE STRING "Build the tests: AUTO (where cmocka is found), ON or OFF")
set_property(CACHE ASSENT_TESTS PROPERTY STRINGS AUTO ON OFF)
pkg_check_modules(CMOCKA QUIET IMPORTED_TARGET cmocka)
if(ASSENT_TESTS STREQUAL "AUTO" AND NOT CMOCKA_FOUND)
    message(STATUS "tests: not built, cmocka is missing (Debian: libcmocka-dev)")
elseif(ASSENT_TESTS STREQUAL "AUTO" OR ASSENT_TESTS)
    enable_testing()
    set(CMAKE_TEST_BUILD_DEPENDS ON) # the target test_prep/NAME builds what the command of a test names
    set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${CMAKE_SOURCE_DIR}/cmake/test_environment.cmake)
    add_subdirectory(tests)
endif()
