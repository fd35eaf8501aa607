# Sorts the registered tests into the passes of the Makefile.  `make test` runs those with the label quick,
# `make test-slow` those with the label slow, and `make test-integration` all others.

set(quick_labels unit fuzz docs)
# Simulations, and real nodes and databases.  All of `make test` must stay within five minutes on two cores, with the
# sanitizers.
set(quick_tests sim_processes sim_restores test_failover test_exactly_once test_xa_failover test_cluster_databases
    interface_every_route)

# Sets `result` to the folder and all folders below it.
function(assent_list_folders result folder)
    get_directory_property(children DIRECTORY ${folder} SUBDIRECTORIES)
    set(folders ${folder})
    foreach(child ${children})
        assent_list_folders(below ${child})
        list(APPEND folders ${below})
    endforeach()
    set(${result} ${folders} PARENT_SCOPE)
endfunction()

function(assent_sort_test name folder)
    get_test_property(${name} LABELS DIRECTORY ${folder} labels)
    set(is_quick FALSE)
    foreach(label ${labels})
        if(label IN_LIST quick_labels AND NOT "integration" IN_LIST labels AND NOT "slow" IN_LIST labels)
            set(is_quick TRUE)
        endif()
    endforeach()
    if(is_quick OR name IN_LIST quick_tests)
        set_property(TEST ${name} DIRECTORY ${folder} APPEND PROPERTY LABELS quick)
    endif()
    # A test that takes two jobs must start first: ctest gives each single job that becomes free to a smaller test.
    get_test_property(${name} PROCESSORS DIRECTORY ${folder} jobs)
    get_test_property(${name} COST DIRECTORY ${folder} cost)
    if(jobs GREATER 1)
        string(REPLACE NOTFOUND 0 cost ${cost})
        math(EXPR cost "${cost} + 1000")
        set_property(TEST ${name} DIRECTORY ${folder} PROPERTY COST ${cost})
    endif()
    # Beside the others, on a machine that is shared, a test can take ten times as long as alone.
    get_test_property(${name} TIMEOUT DIRECTORY ${folder} timeout)
    if(timeout AND NOT is_quick)
        math(EXPR timeout "2 * ${timeout}")
        set_property(TEST ${name} DIRECTORY ${folder} PROPERTY TIMEOUT ${timeout})
    endif()
    # Every test that is not a C program of its own name waits for the Python environment.
    if(NOT TARGET ${name} AND NOT name STREQUAL "python_environment")
        set_property(TEST ${name} DIRECTORY ${folder} APPEND PROPERTY FIXTURES_REQUIRED python)
    endif()
endfunction()

# A pass builds the programs that its tests' commands name, and this target, which has those that scripts start.
add_custom_target(tested_programs)
add_dependencies(tested_programs assentd-steady clock_shift sync_stall released_sizes)

assent_list_folders(folders ${CMAKE_SOURCE_DIR})
foreach(folder ${folders})
    cmake_path(IS_PREFIX CMAKE_CURRENT_SOURCE_DIR ${folder} is_test_folder)
    if(is_test_folder)
        get_directory_property(names DIRECTORY ${folder} TESTS)
        foreach(name ${names})
            assent_sort_test(${name} ${folder})
        endforeach()
    else() # the test `layers` reads every object outside tests/
        get_directory_property(targets DIRECTORY ${folder} BUILDSYSTEM_TARGETS)
        list(REMOVE_ITEM targets generated)
        add_dependencies(tested_programs ${targets})
    endif()
endforeach()
# It runs alone.  Otherwise small tests would take all jobs meanwhile, and those that take two would start last.
set_property(TEST python_environment DIRECTORY python PROPERTY RUN_SERIAL ON)
