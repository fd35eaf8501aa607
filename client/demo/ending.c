/* What a demonstration has started and written goes with it, also after Ctrl-C. */
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/demo/demo.h"

#define ENDS_MAX 4

static void (*ends[ENDS_MAX])(void);
static int ends_n;

static void end_all(void)
{
    while (ends_n > 0)
        ends[--ends_n]();
}

/* A handler of signals may do little, so a thread of its own does the rest while the others wait. */
static int interrupted[2];

static void on_signal(int number)
{
    char byte = (char)number;
    if (write(interrupted[1], &byte, 1) != 1)
        _exit(1);
    for (;;)
        pause();
}

static void *end_by_signal(void *data)
{
    char number;
    (void)data;
    if (read(interrupted[0], &number, 1) != 1)
        return NULL;
    end_all();
    _exit(128 + number);
}

static bool watch(void)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    if (atexit(end_all) != 0 || pipe2(interrupted, O_CLOEXEC) != 0)
        return false;
    pthread_sigmask(SIG_SETMASK, &all, &before); /* the thread inherits it, and gets no signals */
    bool ok = pthread_create(&thread, NULL, end_by_signal, NULL) == 0 && pthread_detach(thread) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    for (size_t i = 0; ok && i < sizeof(signals) / sizeof(signals[0]); i++)
        signal(signals[i], on_signal);
    return ok;
}

bool end_with(void (*end)(void))
{
    if (ends_n == ENDS_MAX || (ends_n == 0 && !watch()))
        return false;
    ends[ends_n++] = end;
    return true;
}
