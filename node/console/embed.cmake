# Write the console's files into a C file: cmake -DOUT=file.c -DVERSION=... "-DFILES=path;..." -P embed.cmake
# A file is known by its name alone.
find_program(GZIP gzip REQUIRED)
string(RANDOM LENGTH 12 scratch) # another build of the same folder may run
set(scratch ${OUT}.${scratch}.gz)
set(types "html=text/html" "css=text/css" "js=text/javascript" "svg=image/svg+xml")
set(arrays "")
set(rows "")
set(i 0)
foreach(path ${FILES})
    get_filename_component(name ${path} NAME)
    string(REGEX REPLACE ".*\\." "" ending ${name})
    string(REGEX MATCH "(^|;)${ending}=([^;]+)" found "${types}")
    if(NOT found)
        message(FATAL_ERROR "${path}: embed.cmake knows no type for .${ending}")
    endif()
    set(type ${CMAKE_MATCH_2})
    execute_process(COMMAND ${GZIP} -9 -n -c ${path} OUTPUT_FILE ${scratch} COMMAND_ERROR_IS_FATAL ANY)
    file(READ ${scratch} hex HEX)
    file(SIZE ${scratch} gzip_size)
    file(SIZE ${path} plain_size)
    file(SHA256 ${path} hash)
    string(SUBSTRING ${hash} 0 16 hash)
    string(REGEX REPLACE "(..)" "\\\\x\\1" hex "${hex}") # one text: tools read it faster than a list
    string(APPEND arrays "static const char file_${i}[] = \"${hex}\";\n")
    string(APPEND rows "    {\"${name}\", \"${type}; charset=utf-8\", \"W/\\\"${VERSION}-${hash}\\\"\", "
           "(const uint8_t *)file_${i}, ${gzip_size}, ${plain_size}},\n")
    math(EXPR i "${i} + 1")
endforeach()
file(REMOVE ${scratch})
file(WRITE ${OUT} "/* Written by embed.cmake. */\n#include \"node/console/console.h\"\n\n${arrays}\n"
     "const struct console_file console_files[] = {\n${rows}};\nconst size_t console_files_n = ${i};\n")
