/* A second, independent record of the newest commit, so that a log that silently went back in
 * time is noticed.
 *
 * Private.  Checksums find bytes that changed, but not bytes that are old: a head page of LMDB
 * whose last write was lost, or a log restored from a copy.  So after each commit its number
 * and the newest entry are noted in a small mapped file.  That needs no system call and no
 * sync.  The note may be missing after a power cut, but it is never ahead of the truth.
 *
 * There are two slots, used in turn; if a process is killed in the middle of a note, the other
 * one is whole.  Two more are for commits of the journal, which have numbers of their own in each
 * of its generations. */
#ifndef RAFTLOG_WITNESS_H
#define RAFTLOG_WITNESS_H

#include <stdbool.h>
#include <stdint.h>

struct witness {
    uint8_t *map; /* NULL: not open */
};

/* What is noted. */
struct witness_note {
    uint64_t commit; /* LMDB's transaction number, or that of journal.h */
    uint64_t last;   /* index of the newest entry */
    uint64_t crc;    /* its checksum, 0 when there is none */
    uint64_t term, vote;
};

/* Map `path`, made if absent.  Returns errno. */
int witness_open(struct witness *witness, const char *path);
void witness_close(struct witness *witness);

/* `generation`: of the journal; 0: there is none. */
void witness_note(struct witness *witness, const struct witness_note *note, uint64_t generation);

/* The newest note of that generation that is whole; false when there is none. */
bool witness_newest(const struct witness *witness, uint64_t generation, struct witness_note *out);

/* Could a log that says `found` of itself be the one `noted` was taken of, or a later state
 * of it? */
bool witness_agrees(const struct witness_note *noted, const struct witness_note *found);

#endif /* RAFTLOG_WITNESS_H */
