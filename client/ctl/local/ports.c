/* Which ports of 127.0.0.1 a cluster can listen on. */
#include "client/ctl/local/ports.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

#define PROPOSE_STEP 1000 /* 9080 for 8080: easy to type */

/* Take the port without listening: that would be in the way of a program which begins to serve there just
 * now.  A descriptor, or -1 with errno. */
static int hold(int port)
{
    struct sockaddr_in at = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;
    if (fd < 0)
        return -1;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (bind(fd, (const struct sockaddr *)&at, sizeof at) == 0)
        return fd;
    int why = errno;
    (void)close(fd);
    errno = why;
    return -1;
}

static bool among(int port, const int *ports, int n)
{
    for (int i = 0; i < n; i++)
        if (ports[i] == port)
            return true;
    return false;
}

int ports_taken(const int *ports, int n)
{
    assert(n <= PORTS_MAX);
    for (int i = 0; i < n; i++) {
        int fd = hold(ports[i]);
        if (fd < 0)
            return ports[i];
        (void)close(fd);
        if (among(ports[i], ports, i)) {
            errno = EADDRINUSE;
            return ports[i];
        }
    }
    return 0;
}

int ports_propose(int busy, int most, int step, int count)
{
    for (int port = busy + PROPOSE_STEP; port <= most; port += PROPOSE_STEP) {
        int ports[PORTS_MAX], n = 0;
        for (int i = 0; i < count; i++)
            for (int kind = 0; kind < 3; kind++)
                ports[n++] = port + kind * step + i;
        if (ports_taken(ports, n) == 0)
            return port;
    }
    return 0;
}
