# Functions that identify the sources; for the build, for cmake/commit.cmake and for the packages.
cmake_path(GET CMAKE_CURRENT_LIST_DIR PARENT_PATH ASSENT_SOURCE)

function(assent_read_version out)
    file(STRINGS ${ASSENT_SOURCE}/common/version.h line REGEX "^#define ASSENT_VERSION ")
    string(REGEX MATCH "[0-9]+\\.[0-9]+\\.[0-9]+" version "${line}")
    set(${out} ${version} PARENT_SCOPE)
endfunction()

# The output of a git command; empty if it fails, or if the sources only lie inside another repository.
function(assent_run_git out)
    set(text "")
    if(EXISTS ${ASSENT_SOURCE}/.git)
        execute_process(COMMAND git --no-optional-locks -C ${ASSENT_SOURCE} ${ARGN}
            OUTPUT_VARIABLE text ERROR_QUIET OUTPUT_STRIP_TRAILING_WHITESPACE)
    endif()
    set(${out} "${text}" PARENT_SCOPE)
endfunction()

# From git; else from the file that `git archive` fills in; else from ASSENT_COMMIT in the environment.
function(assent_read_commit out)
    assent_run_git(commit log -1 --format=%H)
    if(commit STREQUAL "")
        file(STRINGS ${ASSENT_SOURCE}/cmake/archive_commit.txt commit REGEX "^[0-9a-f]+$")
    endif()
    if(commit STREQUAL "")
        string(REGEX MATCH "^[0-9a-f]+" commit "$ENV{ASSENT_COMMIT}")
    endif()
    string(SUBSTRING "${commit}" 0 12 commit)
    set(${out} "${commit}" PARENT_SCOPE)
endfunction()
