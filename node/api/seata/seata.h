/* The door for unmodified clients of Seata: the cluster is their transaction coordinator.
 *
 *   seata.c            connections: bytes in, bytes out, limits
 *   seata_frame.h      where a frame begins and ends
 *   seata_pack.h       compressed bodies; seata_unpack.c keeps large ones from the loop
 *   seata_body.h       the messages in it
 *   seata_register.c   registration and authentication
 *   seata_messages.c   what a message asks for; merged ones are answered together
 *   seata_calls.c      each request as a command or query, and its answer, whoever leads
 *   seata_registry.c   the `raft` registry, by HTTP on the same port (seata_http.h, seata_members.h)
 *   nacos.h            registration with Nacos
 *   managers.h         resource managers that are connected here, and what they are asked
 *
 * A door translates and holds no rules.  docs/migrate/seata.md says what is different from
 * Seata's own server. */
#ifndef NODE_SEATA_H
#define NODE_SEATA_H

#include <stddef.h>
#include <stdint.h>

struct caller_config;
struct node;
struct seata;

struct seata_metrics {
    uint64_t accepted, refused, malformed, slow_closed;
    uint64_t requests, failed; /* failed: answered so */
    uint64_t unanswered;       /* their outcome was not known in time, so the client was told nothing */
    uint64_t ignored;          /* frames that no one could use */
    uint64_t asked, asked_failed;
    uint32_t connections, managers, in_flight; /* now */
};

/* Bind and listen on every --seata; without one the door is closed. */
int seata_open(struct seata **seata, struct node *node, char *err, size_t err_size);
/* Register with --seata-nacos, if it is given, once the node is serving. */
int seata_open_nacos(struct seata *seata, const struct caller_config *caller, char *err, size_t err_size);
/* Address of listener `i` with its real port; NULL: there are fewer. */
const char *seata_address_at(const struct seata *seata, uint32_t i);
/* Say where it listens; watch the connections from now on. */
void seata_serve(struct seata *seata);

/* End of the turn: write what gathered, read on where reading was stopped. */
void seata_turn(struct seata *seata);

/* Accept no more connections, and close the idle ones once their clients can know of another node. */
void seata_quiesce(struct seata *seata);
/* Requests under way, and answers that are not written yet. */
uint32_t seata_busy(const struct seata *seata);
/* Write what can be written, close every connection; `seata` is gone when the loop has run empty. */
void seata_close(struct seata *seata);

void seata_metrics(const struct seata *seata, struct seata_metrics *out);

#endif /* NODE_SEATA_H */
