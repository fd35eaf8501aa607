/* assentctl as its users run it, and the nodes that it asks. */
#include "ctl_run.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

char ctl_path[4096], output[65536], complaint[8192];

int listen_on(const char *host, int port, char address[32])
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    inet_pton(AF_INET, host, &a.sin_addr);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    socklen_t size = sizeof a;
    if (bind(fd, (struct sockaddr *)&a, sizeof a) != 0 || listen(fd, 64) != 0 ||
        getsockname(fd, (struct sockaddr *)&a, &size) != 0) {
        close(fd);
        return -1;
    }
    (void)snprintf(address, 32, "%s:%d", host, ntohs(a.sin_port));
    return fd;
}

bool read_request(int fd, char *out, size_t size)
{
    size_t at = 0, want = 0;
    while (at + 1 < size) {
        ssize_t n = recv(fd, out + at, size - 1 - at, 0);
        if (n <= 0)
            return false;
        at += (size_t)n;
        out[at] = '\0';
        const char *end = strstr(out, "\r\n\r\n");
        if (end != NULL) {
            const char *length = strcasestr(out, "\r\nContent-Length:");
            want = (size_t)(end - out) + 4 + (length != NULL ? strtoul(length + 17, NULL, 10) : 0);
            if (at >= want)
                return true;
        }
    }
    return false;
}

void answer(int fd, const struct reply *r)
{
    char head[256];
    int n = snprintf(head, sizeof head, "HTTP/1.1 %d X\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n",
                     r->status, strlen(r->body));
    (void)!write(fd, head, (size_t)n);
    (void)!write(fd, r->body, strlen(r->body));
}

static void *node_main(void *data)
{
    struct node *node = data;
    int fd;
    while ((fd = accept(node->fd, NULL, NULL)) >= 0) {
        char request[sizeof node->seen] = "";
        const bool complete = read_request(fd, request, sizeof request);
        if (complete && strncmp(request, "GET /livez ", 11) == 0) { /* the probe is not part of the script */
            answer(fd, &(struct reply){200, "ok"});
        } else if (complete) {
            memcpy(node->seen, request, sizeof request);
            int i = node->requests < node->scripted ? node->requests : node->scripted - 1;
            if (++node->requests == node->requests_max)
                shutdown(node->fd, SHUT_RDWR);
            if (node->script[i].status != 0)
                answer(fd, &node->script[i]);
        }
        if (!node->hold)
            shutdown(fd, SHUT_WR);
        char rest[256];
        while (recv(fd, rest, sizeof rest, 0) > 0) {
        }
        close(fd);
    }
    return NULL;
}

void node_start(struct node *node, struct reply first, struct reply then)
{
    *node = (struct node){.script = {first, then}, .scripted = 2};
    node->fd = listen_on("127.0.0.1", 0, node->address);
    assert_true(node->fd >= 0);
    assert_int_equal(pthread_create(&node->thread, NULL, node_main, node), 0);
}

void node_stop(struct node *node)
{
    shutdown(node->fd, SHUT_RDWR);
    pthread_join(node->thread, NULL);
    close(node->fd);
}

/* ---- running assentctl ---- */

static void drain(int fd, char *out, size_t size)
{
    size_t at = 0;
    ssize_t n;
    while (at < size - 1 && (n = read(fd, out + at, size - 1 - at)) > 0)
        at += (size_t)n;
    out[at] = '\0';
    close(fd);
}

pid_t start(char **argv, int *from_out, int *from_err)
{
    int out[2], err[2];
    assert_int_equal(pipe2(out, O_CLOEXEC), 0);
    assert_int_equal(pipe2(err, O_CLOEXEC), 0);
    pid_t pid = fork();
    if (pid == 0) {
        dup2(out[1], 1);
        dup2(err[1], 2);
        execv(ctl_path, argv);
        _exit(127);
    }
    close(out[1]);
    close(err[1]);
    *from_out = out[0];
    *from_err = err[0];
    return pid;
}

int end_of(pid_t pid)
{
    int status;
    waitpid(pid, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

int run_array(char **argv)
{
    int out, err;
    pid_t pid = start(argv, &out, &err);
    drain(out, output, sizeof output); /* complaints are short: they fit the pipe meanwhile */
    drain(err, complaint, sizeof complaint);
    return end_of(pid);
}

void shows(const char *text)
{
    if (strstr(output, text) == NULL)
        fail_msg("no '%s' in:\n%s%s", text, output, complaint);
}

void ctl_find(void)
{
    const char *build = getenv("ASSENT_BUILD_DIR");
    (void)snprintf(ctl_path, sizeof ctl_path, "%s/client/ctl/assentctl", build != NULL ? build : ".");
    signal(SIGPIPE, SIG_IGN);
    unsetenv("ASSENT_ENDPOINTS");
}
