# One file of rows per subject: foo.cmake holds the tests of foo.
file(GLOB parts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cmake)
foreach(part ${parts})
    include(${part})
endforeach()

# ctest starts the tests with the highest COST, in seconds, first.
assent_test_cost(50 test_crash_images)
