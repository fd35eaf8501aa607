/* The pages of the state on their way to the disk, a few at a time.
 *
 * The state is written without syncs, so the kernel keeps what changed in memory until it is half a minute
 * old or somebody on the machine asks for a sync.  Then it writes all of it at once, and for up to a second
 * the syncs of the log wait behind that: so does every client.  A thread of its own therefore makes the
 * kernel begin earlier, with little at a time, and never waits for the disk to be done. */
#ifndef NODE_STATE_PAGES_H
#define NODE_STATE_PAGES_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct state_pages {
    int fd;
    bool runs;
    atomic_bool changed, filled, stop; /* the thread sleeps on them under the mutex */
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t wake;
};

/* Begin with the file of `fd`, which stays open until state_pages_close().  Without memory for a thread the
 * kernel writes as it likes. */
void state_pages_open(struct state_pages *p, int fd);
/* Something was written. */
void state_pages_changed(struct state_pages *p);
/* Much is being written, without a word of it, until this is called with false.  Any thread may call. */
void state_pages_filled(struct state_pages *p, bool filled);
void state_pages_close(struct state_pages *p);

#endif /* NODE_STATE_PAGES_H */
