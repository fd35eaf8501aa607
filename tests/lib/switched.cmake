# Programs from the product's sources with something switched on: planted bugs (common/planted.h),
# marks (common/mark.h), guards that can be switched off (raftlog/consensus/guard.h).  Only the few files
# that look at a switch are compiled again.  They are linked as objects; the rest comes from the
# product's archives, of which the linker takes no file whose names are defined already.

# assent_switched(NAME TARGET PATTERN definition...): an object library of those sources of
# TARGET whose text matches, without those named after EXCEPT.
function(assent_switched name target pattern)
    cmake_parse_arguments(PARSE_ARGV 3 arg "" "" "EXCEPT")
    get_target_property(sources ${target} SOURCES)
    get_target_property(folder ${target} SOURCE_DIR)
    list(REMOVE_ITEM sources ${arg_EXCEPT})
    list(TRANSFORM sources PREPEND ${folder}/)
    set(switched)
    foreach(source ${sources})
        file(STRINGS ${source} found LIMIT_COUNT 1 REGEX "${pattern}")
        if(found)
            list(APPEND switched ${source})
        endif()
    endforeach()
    # any of them may begin to look at a switch
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${sources})
    if(NOT switched)
        add_library(${name} INTERFACE)
        return()
    endif()
    add_library(${name} OBJECT ${switched})
    target_compile_definitions(${name} PRIVATE ${arg_UNPARSED_ARGUMENTS}
        $<TARGET_PROPERTY:${target},COMPILE_DEFINITIONS>)
    target_include_directories(${name} PRIVATE $<TARGET_PROPERTY:${target},INCLUDE_DIRECTORIES>)
endfunction()

# assent_archives(TARGET PART...): link these archives of the product and not what they need, so
# that a program which replaces their surroundings cannot reach the real ones.
function(assent_archives target)
    foreach(part ${ARGN})
        target_link_libraries(${target} PUBLIC $<TARGET_FILE:assent_${part}>)
        target_include_directories(${target} PUBLIC
            $<TARGET_PROPERTY:assent_${part},INTERFACE_INCLUDE_DIRECTORIES>)
        add_dependencies(${target} assent_${part})
    endforeach()
endfunction()
