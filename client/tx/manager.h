/* What all threads of a program share: the configuration, the switches of its resource
 * managers, and the client of the cluster.  Private to client/tx. */
#ifndef CLIENT_TX_MANAGER_H
#define CLIENT_TX_MANAGER_H

#include <stdbool.h>
#include <sys/types.h>

#include "assent/tx.h"
#include "assent/xopen/xa.h"
#include "client/xa/switch.h"
#include "common/cluster_identity.h"

#define TX_NAME_BYTES   64
#define TX_APP_BYTES    16
#define TX_DETAIL_BYTES 512

struct assent_client;

/* What TLS needs, in the order of the statements in config.c. */
enum tx_file { TX_CA_FILE, TX_CERT_FILE, TX_KEY_FILE, TX_TOKEN_FILE, TX_FILES };

struct tx_resource {
    char name[TX_NAME_BYTES + 1];
    char program[256]; /* "postgresql", "mariadb" or "library:symbol" */
    char info[MAXINFOSIZE];
    char location[XA_LOCATION_BYTES]; /* empty: not known */
    const struct xa_switch_t *sw;
};

struct tx_manager {
    char nodes[1024], app[TX_APP_BYTES + 1];
    char cluster_identity[CLUSTER_DIGITS + 1]; /* empty: not given */
    char files[TX_FILES][256];                 /* empty: not given */
    int n;
    struct tx_resource resources[ASSENT_TX_RESOURCES_MAX]; /* the index is the rmid */
    struct assent_client *client;
    bool is_located;
    pid_t pid; /* of the process that has opened the client */
};

/* Read a configuration (assent/tx.h).  False: `detail` says which line is wrong, and why. */
bool assent_tx_config(struct tx_manager *m, const char *text, char detail[TX_DETAIL_BYTES]);

/* The program's manager, made by the first thread that wants it.  NULL: `detail` says why.
 * Give each back once; the last one ends it. */
struct tx_manager *assent_tx_manager(char detail[TX_DETAIL_BYTES]);
void assent_tx_manager_release(void);
/* Ask the calling thread's connections which databases they lead to, unless that has been done. */
void assent_tx_locate_resources(struct tx_manager *m);
/* Give a child process a client of its own, unless it has one.  False: see `detail`. */
bool assent_tx_replace_client(struct tx_manager *m, char detail[TX_DETAIL_BYTES]);

#endif /* CLIENT_TX_MANAGER_H */
