# The console in the browser: the files of web/, compressed into the program.  A library of its own, because
# other targets compile the node's sources again.
set(ASSENT_CONSOLE_CHARTS AUTO CACHE STRING "Charts of the console: AUTO (where libjs-chart.js is found), ON or OFF")
set_property(CACHE ASSENT_CONSOLE_CHARTS PROPERTY STRINGS AUTO ON OFF)
file(GLOB files CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/web/*)
if(ASSENT_CONSOLE_CHARTS STREQUAL "AUTO" OR ASSENT_CONSOLE_CHARTS)
    find_file(ASSENT_CHART_JS NAMES chart.min.js PATHS /usr/share/javascript/chart.js NO_DEFAULT_PATH)
    if(ASSENT_CHART_JS)
        list(APPEND files ${ASSENT_CHART_JS})
    elseif(ASSENT_CONSOLE_CHARTS STREQUAL "AUTO")
        message(STATUS "charts of the console: no (Chart.js not found; Debian: libjs-chart.js)")
    else()
        message(FATAL_ERROR "ASSENT_CONSOLE_CHARTS=ON needs Chart.js: apt-get install libjs-chart.js")
    endif()
endif()

set(written ${CMAKE_CURRENT_BINARY_DIR}/console_files.c)
add_custom_command(OUTPUT ${written} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DOUT=${written} -DVERSION=${PROJECT_VERSION} "-DFILES=${files}"
            -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
    DEPENDS ${files} embed.cmake)
add_custom_target(console_files DEPENDS ${written})
add_dependencies(generated console_files)
add_library(assent_console STATIC console.c ${written})
target_link_libraries(assent_console PUBLIC assent_headers PRIVATE PkgConfig::ZLIB)
