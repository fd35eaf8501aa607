/* False signals that the leader's process has ended: followers lose their connections to a leader that lives,
 * and its address refuses new ones.
 *
 * A local route in the follower's namespace leads the leader's address to the follower's own kernel, where
 * nothing listens on it.  The leader notices only silence, and its clients still reach it. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "nemesis.h"

#define CONNECT_TIMEOUT_S 10

enum shape { SHAPE_ONE, SHAPE_MAJORITY, SHAPE_RESET };
static const char *const refuse_shapes[] = {"one", "majority", "reset", NULL};

static void change_routes(struct run *r, const char *verb)
{
    const struct refusal *f = &r->nemesis->refusal;
    for (uint32_t i = 0; i < r->sut.n; i++)
        if (!f->only_resets && (f->followers & 1u << i) != 0)
            sut_command(r->sut.nodes[i].ns, "ip route %s local %s/32 dev lo", verb,
                        r->sut.nodes[f->leader].host);
}

static void reset_connections(struct run *r)
{
    const struct refusal *f = &r->nemesis->refusal;
    for (uint32_t i = 0; i < r->sut.n; i++) {
        assert(r->sut.nodes[i].ns >= 0);
        if ((f->followers & 1u << i) != 0)
            sut_command(r->sut.nodes[i].ns, "ss --kill --tcp --numeric dst %s", r->sut.nodes[f->leader].host);
    }
}

static void start_refusal(struct run *r, struct refusal refusal)
{
    r->nemesis->refusal = refusal;
    change_routes(r, "replace");
    reset_connections(r);
}

static bool begin_fault(struct run *r, uint32_t shape, char *text, size_t size)
{
    const struct lot lot = nemesis_lot(r);
    if (lot.leader < 0 || lot.n < 2)
        return false;
    struct refusal refusal = {.leader = (uint32_t)lot.leader, .only_resets = shape == SHAPE_RESET};
    uint32_t left = shape == SHAPE_ONE ? 1 : lot.n / 2 + 1;
    for (uint32_t i = 0; i < lot.n && left > 0; i++) {
        if (lot.order[i] != refusal.leader) {
            refusal.followers |= 1u << lot.order[i];
            left--;
        }
    }
    char names[128];
    whom_text(refusal.followers, names, sizeof names);
    snprintf(text, size, "connections of %s to the leader node-%d are %s", names, lot.leader + 1,
             refusal.only_resets ? "reset again and again" : "refused");
    start_refusal(r, refusal);
    return true;
}

static void continue_fault(struct run *r)
{
    if (r->nemesis->refusal.only_resets)
        reset_connections(r);
}

static void end_fault(struct run *r)
{
    change_routes(r, "del");
    r->nemesis->refusal.followers = 0;
}

/* Connects from the namespace of node 2 to the peer address of node 1.  Returns the socket, or -errno. */
static int connect_probe(struct sut *s)
{
    const struct timeval timeout = {.tv_sec = CONNECT_TIMEOUT_S};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(s->nodes[0].raft)};
    inet_pton(AF_INET, s->nodes[0].host, &to.sin_addr);
    network_enter(s->nodes[1].ns);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    network_enter(s->own_ns);
    if (fd < 0)
        return -errno;
    if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
        connect(fd, (struct sockaddr *)&to, sizeof to) == 0)
        return fd;
    const int error = errno;
    close(fd);
    return -error;
}

/* Returns the error of the attempt to connect or of the connection, or 0. */
static int close_probe(int fd)
{
    int error = -fd;
    socklen_t size = sizeof error;
    if (fd < 0)
        return error;
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
        error = errno;
    close(fd);
    return error;
}

static bool calibrate_fault(struct run *r, char *why, size_t size)
{
    if (r->sut.n < 2) {
        snprintf(why, size, "one node has no follower");
        return false;
    }
    const int old = connect_probe(&r->sut);
    start_refusal(r, (struct refusal){.leader = 0, .followers = 1u << 1});
    const bool reset = close_probe(old) == ECONNABORTED;
    const bool refused = close_probe(connect_probe(&r->sut)) == ECONNREFUSED;
    end_fault(r);
    const bool healed = close_probe(connect_probe(&r->sut)) == 0;
    snprintf(why, size, "%s",
             !reset     ? "ss --kill did not end a connection; the kernel needs CONFIG_INET_DIAG_DESTROY"
             : !refused ? "a new connection was not refused"
                        : "no connection was possible afterwards");
    return reset && refused && healed;
}

const struct fault fault_refuse = {.name = "refuse",
                                   .what = "a leader that lives refuses or resets its followers' connections",
                                   .shapes = refuse_shapes,
                                   .begin = begin_fault,
                                   .tick = continue_fault,
                                   .end = end_fault,
                                   .calibrate = calibrate_fault,
                                   .needs = SUT_NETWORK};
