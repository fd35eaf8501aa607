# Writes the manual page of assentctl: the text of PAGE with the program's own help for each command.
#     cmake -DASSENTCTL=program -DPAGE=assentctl.1 -DOUT=file -P assentctl.cmake
execute_process(COMMAND ${ASSENTCTL} help --all OUTPUT_VARIABLE COMMANDS COMMAND_ERROR_IS_FATAL ANY)
string(REPLACE "\\" "\\e" COMMANDS "\n${COMMANDS}")
string(REPLACE "-" "\\-" COMMANDS "${COMMANDS}")
string(REGEX REPLACE "\n([.'])" "\n\\\\&\\1" COMMANDS "${COMMANDS}") # not requests
string(REGEX REPLACE "(\nusage: [^\n]*)\n +" "\\1 " COMMANDS "${COMMANDS}")
string(REGEX REPLACE "\n+usage: assentctl ([^\n]*)\n\n" "\n.TP\n\\\\fB\\1\\\\fP\n" COMMANDS "${COMMANDS}")
string(REGEX REPLACE "(=[A-Z]+)\n  " "\\1  " COMMANDS "${COMMANDS}") # the fields are one paragraph
string(STRIP "${COMMANDS}" COMMANDS)
string(REPLACE "\n\n" "\n.IP\n" COMMANDS "${COMMANDS}")
if(NOT COMMANDS MATCHES "^\\.TP" OR COMMANDS MATCHES "usage: ")
    message(FATAL_ERROR "'${ASSENTCTL} help --all' prints text of another shape")
endif()
configure_file(${PAGE} ${OUT} @ONLY)
