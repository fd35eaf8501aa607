# What peers send.
assent_fuzzer(fuzz_message fuzz_message.c LIBS assent_raftlog)
assent_fuzzer(fuzz_tls_channel fuzz_tls_channel.c LIBS certs)
# Files with keys and tokens.
assent_fuzzer(fuzz_secret_file fuzz_secret_file.c LIBS assent_pure)
