/* The thread that writes the pages of the state early; see state_pages.h. */
#include "node/replica/state_pages.h"

#include <fcntl.h>
#include <stdint.h>
#include <sys/stat.h>
#include <time.h>
#include <uv.h>

/* The file is walked through from its beginning, again and again.  A page that changes all the time is
 * written once in a walk; what is older than a walk is on its way to the disk. */
#define WALK_US UINT64_C(1000000)
/* So much is written at once: a sync of the log that meets it takes half a millisecond longer. */
#define PIECE_BYTES (128 * 1024)
/* The kernel does not say whether a piece had something to write: one without is passed in one
 * microsecond. */
#define WROTE_US 10
/* Between those that had; the pieces of the last walk are spread over the time of one. */
#define PAUSE_US_MIN UINT64_C(250)
#define PAUSE_US_MAX UINT64_C(5000)

static uint64_t now_us(void)
{
    return uv_hrtime() / 1000;
}

/* Sleep, or return early when it is over. */
static void pause_until(struct state_pages *p, uint64_t until_us)
{
    const struct timespec until = {(time_t)(until_us / 1000000), (long)(until_us % 1000000) * 1000};
    pthread_mutex_lock(&p->mutex);
    while (!p->stop && now_us() < until_us)
        (void)pthread_cond_timedwait(&p->wake, &p->mutex, &until);
    pthread_mutex_unlock(&p->mutex);
}

static uint64_t pause_us(uint64_t pieces)
{
    const uint64_t us = WALK_US / (pieces + 1);
    return us < PAUSE_US_MIN ? PAUSE_US_MIN : us > PAUSE_US_MAX ? PAUSE_US_MAX : us;
}

/* Returns how many pieces had something to write; `before`: in the last walk.  A failure is not told here:
 * the sync of a clean stop hears of it, and what no sync has confirmed is looked at by the next start. */
static uint64_t walk(struct state_pages *p, uint64_t before)
{
    uint64_t pieces = 0;
    struct stat info;
    if (fstat(p->fd, &info) != 0)
        return 0;
    for (off_t at = 0; at < info.st_size && !p->stop; at += PIECE_BYTES) {
        const uint64_t start_us = now_us();
        if (sync_file_range(p->fd, at, PIECE_BYTES, SYNC_FILE_RANGE_WRITE) != 0)
            break;
        const uint64_t end_us = now_us();
        if (end_us - start_us < WROTE_US)
            continue;
        pieces++;
        pause_until(p, end_us + pause_us(before));
    }
    return pieces;
}

static void *run(void *data)
{
    struct state_pages *p = data;
    uint64_t pieces = 0;
    pthread_setname_np(pthread_self(), "state-pages");
    while (!p->stop) {
        pthread_mutex_lock(&p->mutex);
        while (!p->stop && !p->filled && !atomic_exchange(&p->changed, false))
            pthread_cond_wait(&p->wake, &p->mutex);
        pthread_mutex_unlock(&p->mutex);
        const uint64_t start_us = now_us();
        pieces = walk(p, pieces);
        pause_until(p, start_us + WALK_US);
    }
    return NULL;
}

void state_pages_open(struct state_pages *p, int fd)
{
    pthread_condattr_t clock;
    *p = (struct state_pages){.fd = fd};
    pthread_mutex_init(&p->mutex, NULL);
    pthread_condattr_init(&clock);
    pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
    pthread_cond_init(&p->wake, &clock);
    pthread_condattr_destroy(&clock);
    p->runs = pthread_create(&p->thread, NULL, run, p) == 0;
}

static void tell(struct state_pages *p, atomic_bool *flag, bool value)
{
    pthread_mutex_lock(&p->mutex);
    *flag = value;
    pthread_cond_signal(&p->wake);
    pthread_mutex_unlock(&p->mutex);
}

/* Once per walk it costs more than a look. */
void state_pages_changed(struct state_pages *p)
{
    if (p->runs && !p->changed)
        tell(p, &p->changed, true);
}

void state_pages_filled(struct state_pages *p, bool filled)
{
    if (p->runs)
        tell(p, &p->filled, filled);
}

void state_pages_close(struct state_pages *p)
{
    if (!p->runs)
        return;
    tell(p, &p->stop, true);
    (void)pthread_join(p->thread, NULL);
    p->runs = false;
    pthread_cond_destroy(&p->wake);
    pthread_mutex_destroy(&p->mutex);
}
