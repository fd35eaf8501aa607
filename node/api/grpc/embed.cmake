# Write a set of descriptors into a C file: cmake -DIN=file.pb -DOUT=file.c -P embed.cmake
file(READ ${IN} hex HEX)
file(SIZE ${IN} size)
string(REGEX REPLACE "(..)" "\\\\x\\1" hex "${hex}") # one text: tools read it faster than a list
file(WRITE ${OUT} "/* Written by embed.cmake. */\n#include \"node/api/grpc/grpc_protos.h\"\n\n"
    "static const char set[] = \"${hex}\";\n"
     "const uint8_t *const grpc_protos = (const uint8_t *)set;\nconst size_t grpc_protos_size = ${size};\n")
