/* Virtual time; see virtual_clock.h.  The atomics are relaxed, so that they hide no race from the thread
 * sanitizer. */
#include "virtual_clock.h"

#include <assert.h>
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define LOAD(atomic)         atomic_load_explicit(&(atomic), memory_order_relaxed)
#define STORE(atomic, value) atomic_store_explicit(&(atomic), value, memory_order_relaxed)

#define NEVER INT64_MAX
/* The clock advances by at most STEP_US after PAUSE_US of real silence, so that the kernel's own timers
 * still fire in time. */
#define STEP_US  5000
#define PAUSE_US 250
/* The other threads advance it only if the main thread is blocked outside its loop. */
#define OTHERS_PAUSE_US 20000
/* A main loop that never waits gets a millisecond for so many iterations. */
#define BUSY_POLLS 32
/* The monotonic clock is far ahead of the kernel's.  Otherwise a wait until an absolute time could return at
 * once and spin.  Now it ends only by its signal. */
#define AHEAD_US    (86400 * INT64_C(1000000))
#define WAKE_SIGNAL SIGRTMIN
#define WAITERS_MAX 64

static _Atomic int64_t elapsed_us;
static int64_t monotonic_start_us, wall_start_us;
/* After a fork(): the kernel's monotonic time at which `elapsed_us` would have been 0. */
static _Atomic int64_t real_start_us;
static sigset_t wake_signal;
static int (*next_epoll_pwait)(int, struct epoll_event *, int, int, const sigset_t *);

/* Threads that wait in an event loop. */
static struct waiter {
    _Atomic pid_t thread; /* 0: free */
    _Atomic int64_t deadline_us;
} waiters[WAITERS_MAX];

/* ---- clocks ---- */

static int64_t read_kernel_us(clockid_t clock)
{
    struct timespec now;
    (void)syscall(SYS_clock_gettime, clock, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static bool is_virtual(void)
{
    return monotonic_start_us != 0 && LOAD(real_start_us) == 0;
}

/* Each reading takes a microsecond, so that no two are equal. */
static int64_t read_us(bool wall)
{
    if (is_virtual())
        return (wall ? wall_start_us : monotonic_start_us) +
               atomic_fetch_add_explicit(&elapsed_us, 1, memory_order_relaxed);
    if (wall)
        return read_kernel_us(CLOCK_REALTIME);
    return monotonic_start_us + read_kernel_us(CLOCK_MONOTONIC) - LOAD(real_start_us);
}

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    const bool wall = clock_id == CLOCK_REALTIME || clock_id == CLOCK_REALTIME_COARSE;
    if (!wall && clock_id != CLOCK_MONOTONIC && clock_id != CLOCK_MONOTONIC_COARSE &&
        clock_id != CLOCK_MONOTONIC_RAW)
        return (int)syscall(SYS_clock_gettime, clock_id, tp);
    const int64_t us = read_us(wall);
    *tp = (struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};
    return 0;
}

int gettimeofday(struct timeval *tv, void *tz)
{
    (void)tz;
    const int64_t us = read_us(true);
    *tv = (struct timeval){.tv_sec = us / 1000000, .tv_usec = us % 1000000};
    return 0;
}

time_t time(time_t *timer)
{
    const time_t now = read_us(true) / 1000000;
    if (timer != NULL)
        *timer = now;
    return now;
}

/* The wall clock falls behind the kernel's while a test computes, so RocksDB's timer would spin.  A deadline
 * on that clock is moved to the kernel's monotonic clock. */
int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *abstime)
{
    int64_t us = (int64_t)abstime->tv_sec * 1000000 + abstime->tv_nsec / 1000;
    if (us >= wall_start_us / 2) /* too large for the monotonic clock */
        us += read_kernel_us(CLOCK_MONOTONIC) - read_us(true);
    const struct timespec deadline = {.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};
    return pthread_cond_clockwait(cond, mutex, CLOCK_MONOTONIC, &deadline);
}

void virtual_clock_advance_us(uint64_t us)
{
    const int64_t now_us =
        atomic_fetch_add_explicit(&elapsed_us, (int64_t)us, memory_order_relaxed) + (int64_t)us;
    const pid_t self = gettid();
    for (struct waiter *w = waiters; w < waiters + WAITERS_MAX; w++) {
        const pid_t thread = LOAD(w->thread);
        if (thread != 0 && thread != self && LOAD(w->deadline_us) <= now_us)
            (void)tgkill(getpid(), thread, WAKE_SIGNAL);
    }
}

/* ---- other threads ---- */

/* The files are used by system calls, because the thread sanitizer does not see a descriptor begin in
 * openat() and would report a race with the last user of its number. */
static int open_at(int directory, const char *path)
{
    return (int)syscall(SYS_openat, directory, path, O_RDONLY | O_CLOEXEC);
}

/* Is the thread running, ready to run or waiting for the disk? */
static bool is_working(int tasks, const char *thread)
{
    char path[300], line[64];
    (void)snprintf(path, sizeof path, "%s/stat", thread);
    const int fd = open_at(tasks, path);
    if (fd < 0)
        return false;
    const ssize_t n = syscall(SYS_read, fd, line, sizeof line - 1);
    (void)syscall(SYS_close, fd);
    line[n > 0 ? n : 0] = '\0';
    const char *name_end = strrchr(line, ')');
    return name_end != NULL && (name_end[2] == 'R' || name_end[2] == 'D');
}

static bool others_sleep(void)
{
    _Alignas(struct dirent64) char entries[8192];
    const int tasks = open_at(AT_FDCWD, "/proc/self/task");
    if (tasks < 0) { /* the test has used up its descriptors, so real time decides */
        (void)usleep(STEP_US);
        return true;
    }
    const pid_t self = gettid();
    const ssize_t size = getdents64(tasks, entries, sizeof entries);
    bool working = false;
    for (ssize_t at = 0; at < size && !working;) {
        const struct dirent64 *entry = (const void *)(entries + at);
        const long thread = strtol(entry->d_name, NULL, 10);
        working = thread != 0 && thread != self && is_working(tasks, entry->d_name);
        at += entry->d_reclen;
    }
    (void)syscall(SYS_close, tasks);
    return !working;
}

void virtual_clock_await_threads(void)
{
    while (!others_sleep())
        (void)usleep(PAUSE_US);
}

/* ---- event loops ---- */

static struct waiter *add_waiter(int64_t deadline_us)
{
    for (struct waiter *w = waiters; w < waiters + WAITERS_MAX; w++) {
        pid_t none = 0;
        if (atomic_compare_exchange_strong_explicit(&w->thread, &none, gettid(), memory_order_relaxed,
                                                    memory_order_relaxed)) {
            STORE(w->deadline_us, deadline_us);
            return w;
        }
    }
    abort();
}

/* Advance towards the earliest deadline of all waiters.  False: they have none. */
static bool step_clock(void)
{
    int64_t next_us = NEVER;
    for (const struct waiter *w = waiters; w < waiters + WAITERS_MAX; w++)
        if (LOAD(w->thread) != 0 && LOAD(w->deadline_us) < next_us)
            next_us = LOAD(w->deadline_us);
    if (next_us == NEVER)
        return false;
    const int64_t left_us = next_us - LOAD(elapsed_us);
    virtual_clock_advance_us(left_us < 0 ? 0 : left_us < STEP_US ? (uint64_t)left_us : STEP_US);
    return true;
}

/* Wait for input for so much real time, or until WAKE_SIGNAL.  That signal stays blocked elsewhere, so it is
 * not lost and interrupts nothing else. */
static bool has_input(int epoll, long us)
{
    struct pollfd input = {.fd = epoll, .events = POLLIN};
    sigset_t mask;
    (void)pthread_sigmask(SIG_BLOCK, &wake_signal, &mask);
    (void)sigdelset(&mask, WAKE_SIGNAL);
    return ppoll(&input, 1, &(struct timespec){.tv_nsec = us * 1000}, &mask) > 0;
}

static void await_input(int epoll, int timeout_ms, bool is_main)
{
    const int64_t deadline_us = timeout_ms < 0 ? NEVER : LOAD(elapsed_us) + timeout_ms * INT64_C(1000);
    struct waiter *waiter = add_waiter(deadline_us);
    long pause_us = is_main ? PAUSE_US : OTHERS_PAUSE_US;
    while (is_virtual() && LOAD(elapsed_us) < deadline_us) {
        const int64_t before_us = LOAD(elapsed_us);
        if (has_input(epoll, pause_us))
            break;
        const bool idle = LOAD(elapsed_us) == before_us && others_sleep() && !has_input(epoll, 0);
        const bool stepped = idle && step_clock();
        if (is_main)
            pause_us = stepped ? PAUSE_US : pause_us < STEP_US ? 2 * pause_us : pause_us;
    }
    STORE(waiter->deadline_us, NEVER);
    STORE(waiter->thread, 0);
}

int epoll_pwait(int epfd, struct epoll_event *events, int maxevents, int timeout, const sigset_t *ss)
{
    static unsigned polls; /* of the main thread */
    const bool is_main = gettid() == getpid();
    if (!is_virtual() || (timeout < 0 && !is_main))
        return next_epoll_pwait(epfd, events, maxevents, timeout, ss);
    if (is_main && ++polls % BUSY_POLLS == 0 && others_sleep())
        virtual_clock_advance_us(1000);
    int n = next_epoll_pwait(epfd, events, maxevents, 0, ss);
    if (n != 0 || timeout == 0)
        return n;
    const int64_t start_us = LOAD(elapsed_us);
    await_input(epfd, timeout, is_main);
    n = next_epoll_pwait(epfd, events, maxevents, 0, ss);
    if (n == 0 && (timeout < 0 || LOAD(elapsed_us) - start_us < timeout * INT64_C(1000))) {
        errno = EINTR; /* the input is gone again, and 0 would mean that the timeout has passed */
        return -1;
    }
    return n;
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    return epoll_pwait(epfd, events, maxevents, timeout, NULL);
}

/* ---- start ---- */

static void switch_to_real_time(void)
{
    if (is_virtual())
        STORE(real_start_us, read_kernel_us(CLOCK_MONOTONIC) - LOAD(elapsed_us));
}

static void ignore_signal(int signal)
{
    (void)signal;
}

__attribute__((constructor)) static void start_clock(void)
{
    void *symbol = dlsym(RTLD_NEXT, "epoll_pwait");
    assert(symbol != NULL);
    memcpy(&next_epoll_pwait, &symbol, sizeof next_epoll_pwait);
    (void)sigaction(WAKE_SIGNAL, &(struct sigaction){.sa_handler = ignore_signal}, NULL);
    (void)sigemptyset(&wake_signal);
    (void)sigaddset(&wake_signal, WAKE_SIGNAL);
    (void)pthread_sigmask(SIG_BLOCK, &wake_signal, NULL);
    (void)pthread_atfork(switch_to_real_time, NULL, NULL);
    wall_start_us = read_kernel_us(CLOCK_REALTIME);
    monotonic_start_us = read_kernel_us(CLOCK_MONOTONIC) + AHEAD_US;
}
