# Entries, batches, the log on disk and its writer, snapshot files.
assent_test(test_entry format/test_entry.c LIBS assent_raftlog)
assent_test(test_batch format/test_batch.c LIBS assent_raftlog)
assent_test(test_writer storage/test_writer.c LIBS assent_raftlog PkgConfig::LMDB LABEL threads)
assent_test(test_disk storage/test_disk.c LIBS assent_raftlog PkgConfig::LMDB LABEL threads)
assent_test(test_snapshot storage/test_snapshot.c LIBS assent_raftlog)
assent_test(test_damage storage/test_damage.c LIBS assent_raftlog PkgConfig::LMDB LABEL threads)
assent_test(test_witness storage/test_witness.c LIBS assent_raftlog)
assent_test(test_journal storage/test_journal.c LIBS assent_raftlog)
