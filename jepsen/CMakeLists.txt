# The outside judge: it speaks HTTP only, and links nothing of the product but the C library, the subject of one
# workload.  One target per folder.
foreach(folder history checkers harness nemesis workloads tools)
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
        add_subdirectory(${folder})
    endif()
endforeach()
