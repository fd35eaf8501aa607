/* The state that the modules of a node share, and the few services that all of them use.
 *
 * Subsystems of higher layers are pointers to incomplete types: only a module that may include
 * their header can use them.  node/node.h opens and closes the whole. */
#ifndef NODE_REPLICA_CONTEXT_H
#define NODE_REPLICA_CONTEXT_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uv.h>

#include "common/cluster_identity.h"
#include "common/codec/codec.h"
#include "common/version.h"
#include "node/base/log.h"
#include "node/config/config.h"
#include "node/replica/counters.h"
#include "node/replica/event_watch.h"
#include "node/replica/events.h"
#include "node/replica/room.h"
#include "node/replica/seal_watch.h"
#include "node/replica/turns.h"
#include "node/replica/upgrade.h"
#include "raftlog/raftlog.h"
#include "statemachine/statemachine.h"

#define NODE_VERSION ASSENT_VERSION
/* Exit status when the replica cannot go on (sysexits: EX_SOFTWARE). */
#define NODE_EXIT_BROKEN 70
/* Of a crash that a rule of --simulate asked for. */
#define NODE_EXIT_SIMULATED 86

struct access;
struct alerts;
struct archive_writer;
struct spans;
struct certificates;
struct clients;
struct comparison;
struct brokers;
struct databases;
struct development;
struct dtm;
struct dtm_registry;
struct executor;
struct forward;
struct grpc;
struct http;
struct http_requests;
struct manager_calls;
struct networks;
struct archived_ends;
struct failover_checks;
struct orphans;
struct proposal_registry;
struct pruning;
struct outcomes;
struct read_gate;
struct relay;
struct requests;
struct resource_call;
struct resource_left;
struct rpc;
struct seal;
struct seata;
struct streams;
struct throttle;
struct tso_service;
struct utilization;

/*   RUNNING ---> HANDING_OVER ---> DRAINING ---> CLOSING ---> CLOSED
 *   serves       no new            leadership    no request   everything is closed,
 *                connections; the  is elsewhere  is left, or  the loop runs empty
 *                calls under way   or nowhere    time is up
 *                end first */
enum node_state { NODE_RUNNING, NODE_HANDING_OVER, NODE_DRAINING, NODE_CLOSING, NODE_CLOSED, NODE_STATE_NR };

struct node {
    uv_loop_t *loop;
    const struct config *config;
    struct log logger;
    struct raftlog *log;
    struct sm *sm;
    int lock_fd;              /* of the data directory */
    char restored_digest[17]; /* restore_files.h */
    enum node_state state;

    enum raftlog_role role;
    uint64_t term, leader; /* leader 0: unknown */
    bool ready;            /* this node leads and may read and propose */
    bool settled;          /* since its start it has led, or known another leader */
    uint64_t applied_index;
    struct event_id applied_end; /* no event up to there has a larger id */
    bool tagged;                 /* the state knows the tag of its cluster */
    bool state_damaged;          /* what the last stop had kept did not match its checksum */
    uint32_t other_coordinators; /* instances that Nacos lists under the name of this cluster */
    struct room room;            /* in the state */

    pthread_mutex_t sm_mutex; /* held by the worker that restores a snapshot */
    struct sm_command *batch; /* of apply, reused */
    uint32_t batch_capacity;
    struct codec_arena answers; /* of the executor's commands */

    struct certificates *certificates; /* NULL: without TLS */
    struct access *access;
    struct clients *clients; /* what each takes */
    struct http *http;
    struct rpc *rpc;
    struct seata *seata;
    struct grpc *grpc;
    struct dtm_registry *dtm_registry; /* NULL: not used */
    uint32_t other_dtm_coordinators;   /* entries that etcd lists beside those of this cluster */
    struct executor *executor;
    struct networks *networks; /* where calls may go */
    struct seal *seal;         /* keys of sealed texts; NULL: there are none */
    struct seal_watch seal_watch;
    struct databases *databases;
    struct brokers *brokers;
    struct resource_call *resource_calls; /* under way; NULL: none */
    struct resource_left *resource_left;  /* of resource_call.c; NULL: nothing */
    struct manager_calls *manager_calls;
    struct requests *requests; /* these and the following are never NULL */
    struct http_requests *http_requests;
    struct read_gate *reads;
    struct tso_service *tso;
    struct forward *forward;
    struct dtm *dtm;
    struct streams *streams;
    struct alerts *alerts;
    struct spans *spans;
    struct orphans *orphans;
    struct pruning *pruning;
    struct archived_ends *archived_ends;
    struct failover_checks *failover_checks;
    bool expects_failover_check; /* one runs, or a database is away; the archive then settles nothing */
    struct relay *relay;
    struct development *development; /* NULL unless this is a development node */
    struct archive_writer *archive_writer;
    struct outcomes *outcomes;
    struct comparison *comparison;
    struct proposal_registry *proposals;
    struct throttle *throttle;
    struct utilization *utilization;
    bool can_link_state; /* into the directory of snapshots */
    struct upgrade upgrade;
    struct cluster_identity cluster; /* empty until it is known; read it with cluster_get_identity() */
    char mark[16 + 1];               /* likewise, with cluster_get_mark() */
    /* The hosts of --cluster, which the log borrows if the node joins again after it has diverged. */
    char initial_hosts[ASSENT_NODES_MAX][128], *initial_names[ASSENT_NODES_MAX];
    struct events events;
    struct event_watches watches;
    struct metrics metrics;
    struct turns turns;
    char advert[1024]; /* what peers are told: lines of key=value */

    /* private to node*.c */
    uv_check_t turn;
    uv_idle_t awake; /* runs while a turn is wanted, so that the loop does not sleep */
    uv_timer_t due_timer, keep_timer, stop_timer;
    int64_t due_us; /* what due_timer waits for; INT64_MAX: nothing */
    struct raftlog_propose tick;
    bool tick_pending, awake_wanted, role_changed;
    uint64_t settled_term; /* in which the known leader was last taken notice of */
    struct raftlog_member transfer;
    bool transfer_pending;
    bool leaving;      /* RUNNING: says that it is not ready, and stops after stop-delay-ms */
    bool calls_ending; /* HANDING_OVER: leadership is kept until they are reported */
    uint64_t stop_started_ms, handed_over_ms, started_ms;
};

/* Is this a practice copy, from `assentd restore --isolated`?  It must contact nobody but its peers. */
bool node_is_isolated(const struct node *node);

/* Has it been asked to stop? */
bool node_stops(const struct node *node);

/* Have the end of this turn of the loop run soon: call it when something was queued for it. */
void node_wake(struct node *node);

/* Microseconds since 1970 by this machine's clock: for people, never for a limit. */
int64_t node_now_us(void);
/* The same on the scale of the state's wall times, which includes what a development node has skipped. */
int64_t node_wall_us(const struct node *node);
/* The elapsed time of the cluster, by which everything in the state is due. */
int64_t node_elapsed_us(const struct node *node);

/* Guard for every use of `sm` outside the callbacks of raftlog: false while a snapshot is
 * being restored. */
bool node_sm_enter(struct node *node);
void node_sm_leave(struct node *node);

/* Value of a key in a peer's advert ("name", "http", "rpc", "version"); empty when absent. */
struct assent_bytes node_advert_get(struct assent_bytes advert, const char *key);

/* Address of the leader by advert key; false when unknown. */
bool node_leader_address(const struct node *node, const char *key, char *out, size_t out_size);

#endif /* NODE_REPLICA_CONTEXT_H */
