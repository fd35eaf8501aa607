# Writes the manual page of assentd: the text of PAGE with the options that the program itself knows.
#     cmake -DASSENTD=program -DPAGE=assentd.8 -DOUT=file -P assentd.cmake
execute_process(COMMAND ${ASSENTD} manual OUTPUT_VARIABLE OPTIONS COMMAND_ERROR_IS_FATAL ANY)
string(REGEX REPLACE "\n?## ([^\n]*)\n\n[^`]*\n\\| `" ".SS \\1\n| `" OPTIONS "${OPTIONS}") # without the tables' heads
string(REPLACE "\\" "\\e" OPTIONS "${OPTIONS}")
string(REPLACE "-" "\\-" OPTIONS "${OPTIONS}")
string(REPLACE " | true or false | " " |  | " OPTIONS "${OPTIONS}")
set(ROW "\\| `([^`]*)` \\| ([^|]*) \\|")
set(HEADING ".TP\n\\\\fB\\\\-\\\\-\\1\\\\fP \\\\fI\\2\\\\fP\n")
string(REGEX REPLACE "${ROW}  \\| ([^\n]*) \\|\n" "${HEADING}\\3\n" OPTIONS "${OPTIONS}")
string(REGEX REPLACE "${ROW} ([^|]+) \\| ([^\n]*) \\|\n" "${HEADING}\\4 Default: \\3.\n" OPTIONS "${OPTIONS}")
if(NOT OPTIONS MATCHES "^\\.SS" OR OPTIONS MATCHES "`")
    message(FATAL_ERROR "'${ASSENTD} manual' prints a table of another shape")
endif()
configure_file(${PAGE} ${OUT} @ONLY)
