# The guard of the demonstration bank.
assent_test(test_ledger test_ledger.c ${CMAKE_SOURCE_DIR}/client/demo/ledger.c LIBS PkgConfig::LMDB assent_guard)
# Faults that a call of a demonstration asks for.
assent_test(test_demo_fault test_demo_fault.c ${CMAKE_SOURCE_DIR}/client/demo/fault.c LIBS PkgConfig::JANSSON)
