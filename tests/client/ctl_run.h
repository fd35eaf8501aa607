/* assentctl as its users run it, and the nodes that it asks: each a thread that answers from a script. */
#ifndef TESTS_CLIENT_CTL_RUN_H
#define TESTS_CLIENT_CTL_RUN_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* ---- a node: one thread, one request a connection ---- */

struct reply {
    int status; /* 0: read the request and hang up */
    const char *body;
};

struct node {
    bool hold; /* leave the connection to the client after an answer */
    int fd;
    char address[32];
    pthread_t thread;
    struct reply script[8]; /* in order; the last repeats */
    int scripted;
    int requests;
    int requests_max; /* after so many it refuses connections; 0: no limit */
    char seen[8192];  /* the last request of the script */
};

/* A socket that listens on `host`; -1: the port is taken. */
int listen_on(const char *host, int port, char address[32]);
/* Read one request into `out`.  False: the peer said nothing. */
bool read_request(int fd, char *out, size_t size);
void answer(int fd, const struct reply *r);
void node_start(struct node *node, struct reply first, struct reply then);
void node_stop(struct node *node);

/* ---- running assentctl ---- */

extern char ctl_path[4096], output[65536], complaint[8192];

/* Find the program, and forget what the environment says of endpoints; before anything else. */
void ctl_find(void);
/* Start it; `out` and `err` get the ends to read from. */
pid_t start(char **argv, int *from_out, int *from_err);
/* Its exit status. */
int end_of(pid_t pid);
/* Run it to its end: its texts are in `output` and `complaint`. */
int run_array(char **argv);

/* Arguments up to NULL. */
#define run(...) run_array((char *[]){ctl_path, __VA_ARGS__, NULL})
#define T(text)  ((char[]){text})
/* Who acts, and why. */
#define BY_ANN T("--by"), T("ann"), T("--reason=ledger is back")

void shows(const char *text);

#endif /* TESTS_CLIENT_CTL_RUN_H */
