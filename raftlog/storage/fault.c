/* Signal handlers with a landing place, for reading maps that may be damaged. */
#include "raftlog/storage/fault.h"

#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stddef.h>

/* Where to land; per thread because a signal handler gets no argument of ours. */
static _Thread_local sigjmp_buf *landing;

/* The handlers are installed while any thread is inside fault_catch(). */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static unsigned catchers;
static struct sigaction previous_segv, previous_bus;

static void handle(int number)
{
    if (landing != NULL)
        siglongjmp(*landing, number);
    /* Not ours: on return, the instruction faults again. */
    sigaction(number, number == SIGSEGV ? &previous_segv : &previous_bus, NULL);
}

static void install_handlers(void)
{
    struct sigaction ours = {.sa_handler = handle, .sa_flags = SA_NODEFER};
    sigemptyset(&ours.sa_mask);
    pthread_mutex_lock(&mutex);
    if (catchers++ == 0) {
        sigaction(SIGSEGV, &ours, &previous_segv);
        sigaction(SIGBUS, &ours, &previous_bus);
    }
    pthread_mutex_unlock(&mutex);
}

static void remove_handlers(void)
{
    pthread_mutex_lock(&mutex);
    if (--catchers == 0) {
        sigaction(SIGSEGV, &previous_segv, NULL);
        sigaction(SIGBUS, &previous_bus, NULL);
    }
    pthread_mutex_unlock(&mutex);
}

int fault_catch(void (*body)(void *data), void *data)
{
    sigjmp_buf here;
    sigjmp_buf *outer = landing;
    install_handlers();
    int number = sigsetjmp(here, 0); /* SA_NODEFER blocks nothing, so there is no mask to restore */
    if (number == 0) {
        landing = &here;
        body(data);
    }
    landing = outer;
    remove_handlers();
    return number;
}

int fault_outside(int (*callback)(void *data, void *argument), void *data, void *argument)
{
    sigjmp_buf *inner = landing;
    landing = NULL;
    int rc = callback(data, argument);
    landing = inner;
    return rc;
}

void fault_raise(void)
{
    if (landing != NULL)
        siglongjmp(*landing, SIGABRT);
}
