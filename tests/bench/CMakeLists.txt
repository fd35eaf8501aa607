# One file of rows per subject: foo.cmake holds the tests of foo.
file(GLOB parts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cmake)
foreach(part ${parts})
    include(${part})
endforeach()
