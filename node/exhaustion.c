/* Exhausted memory or file descriptors as the cause of a process's end; see exhaustion.h. */
#include "node/exhaustion.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

#include "common/descriptors.h"
#include "node/replica/context.h"
#include "statemachine/fault.h"

/* A failed allocation counts as the cause for this long. */
#define RECENT_S 5
/* More than the stack of a new thread. */
#define PROBE_BYTES        (16u << 20)
#define SIGNAL_STACK_BYTES 65536

static const int fatal_signals[] = {SIGABRT, SIGSEGV, SIGBUS};
#define FATAL_SIGNALS_N (sizeof fatal_signals / sizeof fatal_signals[0])

/* A signal handler gets no argument of ours. */
static struct {
    struct log logger;
    struct sigaction previous[FATAL_SIGNALS_N];
    _Atomic time_t recent_until_s;
} watch;

static time_t read_time_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec;
}

void exhaustion_note_failed_allocation(void)
{
    watch.recent_until_s = read_time_s() + RECENT_S;
}

static bool can_map_memory(void)
{
    void *probe = mmap(NULL, PROBE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return probe != MAP_FAILED && munmap(probe, PROBE_BYTES) == 0;
}

/* LMDB and RocksDB pass on the system's errors as text. */
static bool lacks_memory(const char *failure)
{
    return strstr(failure, "Cannot allocate memory") != NULL || strstr(failure, "out of memory") != NULL ||
           strstr(failure, "(NOMEM)") != NULL || read_time_s() < watch.recent_until_s || !can_map_memory();
}

static bool lacks_descriptors(const char *failure)
{
    return strcasestr(failure, "too many open files") != NULL || descriptors_find_next() == INT_MAX;
}

/* Advice follows a full stop or a semicolon. */
static int measure_first_clause(const char *failure)
{
    const char *end = failure;
    while (*end != 0 && !((*end == '.' || *end == ';') && end[1] == ' '))
        end++;
    return (int)MIN(end - failure, 280);
}

bool exhaustion_explain(const char *failure, char *out, size_t size)
{
    const int length = measure_first_clause(failure);
    if (lacks_memory(failure))
        snprintf(out, size,
                 "out of memory (%.*s): raise the limit on memory or address space, or lower "
                 "state-memory-mb, then start this node again",
                 length, failure);
    else if (lacks_descriptors(failure))
        snprintf(out, size,
                 "out of file descriptors (%.*s): raise the limit of %u open files or that of the system, "
                 "then start this node again",
                 length, failure, descriptors_read_limit());
    else
        return false;
    return true;
}

static void handle_fatal_signal(int number, siginfo_t *info, void *context)
{
    char reason[512];
    /* The abort() that follows a failed allocation still sees its errno. */
    const char *failure = number == SIGABRT && errno == ENOMEM ? "Cannot allocate memory" : "a fatal signal";
    const bool is_fault = info->si_code > 0;
    (void)context;
    const bool is_own = is_fault || info->si_pid == getpid();
    const char *cause = is_own && exhaustion_explain(failure, reason, sizeof reason) ? reason : NULL;
    if (cause == NULL && is_fault)
        cause = sm_explain_fault();
    if (cause != NULL) {
        log_write(&watch.logger, LOG_ERROR, "broken", "reason=%s signal=%d", cause, number);
        _exit(NODE_EXIT_BROKEN);
    }
    if (is_own)
        log_write(&watch.logger, LOG_ERROR, "crashed", "signal=%d", number);
    for (size_t i = 0; i < FATAL_SIGNALS_N; i++)
        sigaction(fatal_signals[i], &watch.previous[i], NULL);
    if (!is_fault) /* a fault repeats on return */
        (void)raise(number);
}

/* Without address space the main thread's stack cannot grow.  A sanitizer has installed its own. */
static void install_signal_stack(void)
{
    static char memory[SIGNAL_STACK_BYTES];
    stack_t current;
    if (sigaltstack(NULL, &current) == 0 && (current.ss_flags & SS_DISABLE) != 0)
        (void)sigaltstack(&(stack_t){.ss_sp = memory, .ss_size = sizeof memory}, NULL);
}

void exhaustion_watch(struct log logger)
{
    const struct sigaction action = {.sa_sigaction = handle_fatal_signal,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK};
    const bool installed = watch.logger.fd != 0;
    watch.logger = logger;
    if (installed)
        return;
    install_signal_stack();
    for (size_t i = 0; i < FATAL_SIGNALS_N; i++)
        sigaction(fatal_signals[i], &action, &watch.previous[i]);
}
