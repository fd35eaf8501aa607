# What clients send, and images of the state machine.
assent_fuzzer(fuzz_command fuzz_command.c LIBS sm_harness)
assent_fuzzer(fuzz_frame fuzz_frame.c LIBS assent_codec)
assent_fuzzer(fuzz_snapshot fuzz_snapshot.c LIBS sm_harness PkgConfig::LIBXXHASH PkgConfig::LIBZSTD)
assent_fuzzer(fuzz_prepared fuzz_prepared.c LIBS assent_codec)
assent_fuzzer(fuzz_seata_url fuzz_seata_url.c LIBS assent_codec)
assent_fuzzer(fuzz_move_page fuzz_move_page.c LIBS sm_harness)
