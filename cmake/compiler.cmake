# How everything is compiled: one dialect, many warnings, assertions always on, sanitizers by option.
if(NOT (CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 16) AND
   NOT (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 22))
    message(FATAL_ERROR "assent needs GCC 16, or clang 22 for the fuzzers, but ${CMAKE_C_COMPILER} is "
        "${CMAKE_C_COMPILER_ID} ${CMAKE_C_COMPILER_VERSION}. See \"Toolchain\" in docs/operate/install.md. "
        "Then delete ${CMAKE_BINARY_DIR}, because it remembers the compiler.")
endif()
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release)
endif()
# No build type defines NDEBUG: invariants are assertions that stay on.
set(CMAKE_C_FLAGS_RELEASE "-O2 -g")
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g")
set(CMAKE_C_FLAGS_DEBUG "-O1")
# Line numbers are enough for the sanitizers, and compile a fifth faster.  CFLAGS=-g adds variables for a debugger.
if(NOT CMAKE_C_FLAGS MATCHES "(^| )-g")
    string(APPEND CMAKE_C_FLAGS_DEBUG " -g1")
endif()
if(CMAKE_C_FLAGS MATCHES "NDEBUG")
    message(FATAL_ERROR "assent keeps its assertions: remove NDEBUG from CMAKE_C_FLAGS")
endif()

# A newer compiler's warnings must not stop a user's build.
option(ASSENT_WERROR "Warnings are errors (default: only if CI is true in the environment)" $ENV{CI})
set(ASSENT_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize= takes them")
option(ASSENT_COVERAGE "Count executed lines and branches (make coverage)" OFF)
option(ASSENT_FUZZ "Build the fuzzers with libFuzzer (needs clang)" OFF)

add_compile_options(-Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes -Wvla -Wformat=2
                    -Wimplicit-fallthrough)
add_compile_definitions(_GNU_SOURCE)
if(ASSENT_WERROR)
    add_compile_options(-Werror)
endif()
if(ASSENT_SANITIZE)
    add_compile_options(-fsanitize=${ASSENT_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=undefined)
    add_link_options(-fsanitize=${ASSENT_SANITIZE})
    # These builds link more than 300 test programs.
    include(CheckLinkerFlag)
    check_linker_flag(C -fuse-ld=mold ASSENT_HAS_MOLD)
    if(ASSENT_HAS_MOLD)
        add_link_options(-fuse-ld=mold)
    endif()
endif()
if(ASSENT_COVERAGE)
    add_compile_options(--coverage -O0)
    add_link_options(--coverage)
endif()
if(ASSENT_FUZZ)
    if(NOT CMAKE_C_COMPILER_ID MATCHES "Clang")
        message(FATAL_ERROR "the fuzzers need clang: cmake --preset fuzz")
    endif()
    add_compile_options(-fsanitize=fuzzer-no-link)
endif()

# Every node applies every command, so the programs with the property ASSENT_WHOLE have the state machine optimized as a
# whole, which saves a fifth of that time.  All others link the ordinary code that its objects hold as well.
set(whole OFF)
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND NOT CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT ASSENT_SANITIZE AND NOT ASSENT_COVERAGE)
    set(whole ON)
endif()
option(ASSENT_WHOLE "Optimize the state machine as a whole (gcc)" ${whole})
set(ASSENT_WHOLE_COMPILE "")
if(ASSENT_WHOLE)
    set(ASSENT_WHOLE_COMPILE -flto -ffat-lto-objects)
    add_link_options($<IF:$<BOOL:$<TARGET_PROPERTY:ASSENT_WHOLE>>,-flto=auto,-fno-lto>)
endif()

# For a target that uses #embed.  Debian's ccache would reuse an object although the embedded file has changed.
function(assent_bypass_compiler_cache target)
    set_target_properties(${target} PROPERTIES C_COMPILER_LAUNCHER "")
endfunction()

# With sanitizers, -O1 compiles twice as slowly as -O0.  For the targets in these folders, tests do not win that back.
function(assent_skip_optimization)
    foreach(folder ${ARGN})
        get_directory_property(targets DIRECTORY ${folder} BUILDSYSTEM_TARGETS)
        set_property(TARGET ${targets} APPEND PROPERTY COMPILE_OPTIONS $<$<CONFIG:Debug>:-O0>)
    endforeach()
endfunction()
