/* Linked into the assentd of tests whose subject is not elections.  It sets the length of the election
 * timer.
 *
 * A node that a loaded machine stalls keeps its connections, and a node that a test kills loses them.  So the
 * timeout is long for a follower that is connected to its leader, and for a leader that is connected to a
 * majority.  Otherwise it is short, and the first or next leader is elected promptly. */
#include "raftlog/consensus/core_state.h"
#include "raftlog/transport/transport.h"

#define LONG_MS  20000
#define SHORT_MS 300

/* A process has one of each. */
static struct transport *transport;
static uint64_t leader; /* sent the last AppendEntries, and has neither disconnected nor campaigned since */

static bool is_connected(uint64_t id)
{
    return transport != NULL && transport_connected(transport, id);
}

static bool is_steady(const struct core *c)
{
    if (!core_is_leader(c))
        return leader != 0 && leader == core_leader(c);
    unsigned voters = 0, reached = 0;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *server = &c->raft.configuration.servers[i];
        if (server->role == RAFT_VOTER) {
            voters++;
            reached += server->id == c->config.id || is_connected(server->id);
        }
    }
    return 2 * reached > voters;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap */
typeof(core_receive) __real_core_receive, __wrap_core_receive;
typeof(transport_open) __real_transport_open, __wrap_transport_open;
typeof(transport_close) __real_transport_close, __wrap_transport_close;
typeof(core_deadline_ms) __real_core_deadline_ms, __wrap_core_deadline_ms;

int __wrap_core_receive(struct core *c, uint64_t now_ms, const struct message *m, const char *address)
{
    if (m->type == MESSAGE_RAFT && m->raft.raft.type == RAFT_APPEND_ENTRIES)
        leader = m->from;
    else if (m->type == MESSAGE_RAFT && m->raft.raft.type == RAFT_REQUEST_VOTE && m->from == leader)
        leader = 0;
    return __real_core_receive(c, now_ms, m, address);
}

int __wrap_transport_open(struct transport **t, uv_loop_t *loop, const struct transport_config *config,
                          const struct transport_callbacks *callbacks, char *err, size_t err_size)
{
    const int rv = __real_transport_open(t, loop, config, callbacks, err, err_size);
    transport = rv == 0 ? *t : NULL;
    return rv;
}

void __wrap_transport_close(struct transport *t, void (*closed)(void *data), void *data)
{
    transport = NULL;
    __real_transport_close(t, closed, data);
}

/* The driver asks for the deadline before each tick. */
uint64_t __wrap_core_deadline_ms(const struct core *c)
{
    if (!is_connected(leader))
        leader = 0;
    const unsigned timeout_ms = is_steady(c) ? LONG_MS : SHORT_MS;
    if (c->raft.election_timeout != timeout_ms)
        raft_set_election_timeout((struct raft *)&c->raft, timeout_ms);
    return __real_core_deadline_ms(c);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
