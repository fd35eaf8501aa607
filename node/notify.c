/* What the supervisor of the process is told, by the protocol of systemd. */
#include "node/notify.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

static const char *value_of(char **env, const char *name)
{
    const size_t size = strlen(name);
    for (; env != NULL && *env != NULL; env++)
        if (strncmp(*env, name, size) == 0 && (*env)[size] == '=')
            return *env + size + 1;
    return NULL;
}

/* A path, or a name without a file that '@' begins.  -1: it cannot be reached. */
static int connect_to(const char *where)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    const size_t size = strlen(where);
    if ((where[0] != '/' && where[0] != '@') || size < 2 || size >= sizeof to.sun_path)
        return -1;
    memcpy(to.sun_path, where, size);
    if (where[0] == '@')
        to.sun_path[0] = 0;
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&to,
                           (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size)) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

/* Who does not listen misses it. */
static void tell(const struct notify *n, const char *text)
{
    if (n->fd >= 0)
        (void)send(n->fd, text, strlen(text), MSG_NOSIGNAL);
}

static void on_watchdog(uv_timer_t *timer)
{
    tell(timer->data, "WATCHDOG=1");
}

void notify_open(struct notify *n, uv_loop_t *loop, char **env)
{
    const char *where = value_of(env, "NOTIFY_SOCKET"), *us = value_of(env, "WATCHDOG_USEC"),
               *pid = value_of(env, "WATCHDOG_PID");
    n->fd = where != NULL ? connect_to(where) : -1;
    uv_timer_init(loop, &n->watchdog);
    n->watchdog.data = n;
    uv_unref((uv_handle_t *)&n->watchdog);
    const uint64_t half_ms = us != NULL ? strtoull(us, NULL, 10) / 2000 : 0;
    const bool ours = pid == NULL || strtol(pid, NULL, 10) == (long)getpid();
    if (n->fd >= 0 && half_ms > 0 && ours)
        uv_timer_start(&n->watchdog, on_watchdog, 0, half_ms);
}

void notify_close(struct notify *n)
{
    uv_close((uv_handle_t *)&n->watchdog, NULL);
    if (n->fd >= 0)
        close(n->fd);
    n->fd = -1;
}

bool notify_wanted(const struct notify *n)
{
    return n->fd >= 0;
}

void notify_ready(struct notify *n)
{
    tell(n, "READY=1");
}

void notify_reloading(struct notify *n)
{
    struct timespec now;
    char text[64];
    clock_gettime(CLOCK_MONOTONIC, &now);
    (void)snprintf(text, sizeof text, "RELOADING=1\nMONOTONIC_USEC=%llu",
                   (unsigned long long)now.tv_sec * 1000000 + (unsigned long long)now.tv_nsec / 1000);
    tell(n, text);
}

void notify_stopping(struct notify *n)
{
    tell(n, "STOPPING=1");
}
