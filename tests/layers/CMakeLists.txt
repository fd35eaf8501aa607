# Dependencies point downward, as ARCHITECTURE.md draws them.
set(layers ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/layers.py)
add_test(NAME layers COMMAND ${layers} ${CMAKE_SOURCE_DIR}/ARCHITECTURE.md ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})

add_test(NAME layers_sees
    COMMAND ${layers} ${CMAKE_CURRENT_SOURCE_DIR}/upside_down.md ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
string(JOIN ".*" faults
    "raftlog/missing is drawn but does not exist"
    "raftlog/storage/disk.c has no place in the drawing"
    "raftlog/consensus/core.h may not use raftlog/format/types.h .#include."
    "raftlog/transport/[a-z_]+.c may not use common/tls/tls_channel.c .tls_channel_")
set_tests_properties(layers_sees PROPERTIES PASS_REGULAR_EXPRESSION "${faults}")
add_test(NAME layers_kinds COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/test_kinds.py)
set_tests_properties(layers layers_sees layers_kinds PROPERTIES LABELS unit TIMEOUT 120)
