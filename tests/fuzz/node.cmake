# What HTTP clients send.
assent_fuzzer(fuzz_json fuzz_json.c LIBS assent_node)
assent_fuzzer(fuzz_json_plain fuzz_json_plain.c LIBS assent_json PkgConfig::JANSSON)
assent_fuzzer(fuzz_business_data fuzz_business_data.c LIBS assent_node)
# What participants answer.
assent_fuzzer(fuzz_lean_answer fuzz_lean_answer.c LIBS assent_executor)
assent_fuzzer(fuzz_response fuzz_response.c LIBS assent_executor)
# Where their requests begin and end.
assent_fuzzer(fuzz_framing fuzz_framing.c LIBS assent_node PkgConfig::LIBMICROHTTPD)
# Who asks, and whether they may.
assent_fuzzer(fuzz_login fuzz_login.c LIBS assent_node)
# What a node has sealed.
assent_fuzzer(fuzz_sealed fuzz_sealed.c LIBS assent_seal)
# What clients of Seata send.
assent_fuzzer(fuzz_seata fuzz_seata.c LIBS assent_node)
