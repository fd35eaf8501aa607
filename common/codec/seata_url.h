/* The address of a branch at a resource manager, which is a process that runs Seata's client:
 *
 *   seata://APPLICATION/TYPE/RESOURCE?client=IP:PORT
 *   seata://stock-service/AT/jdbc:mysql://10.0.0.5:3306/stock?client=10.0.0.7:41234
 *
 * TYPE is one of AT, TCC, SAGA, XA and SAGA_ANNOTATION.  APPLICATION and RESOURCE are what the
 * process has registered; bytes with a meaning in a URL are percent-encoded there.  `client` is the
 * connection that registered the branch: it is asked first, and without it anybody of the
 * application.  Pure; no memory. */
#ifndef STATEMACHINE_SEATA_URL_H
#define STATEMACHINE_SEATA_URL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "assent/limits.h"
#include "assent/types.h"

/* For refusals. */
#define SEATA_URL_FORM "seata://APPLICATION/TYPE/RESOURCE, TYPE one of AT, TCC, SAGA, XA"

/* Numbers of Seata's protocol. */
enum seata_url_type {
    SEATA_URL_AT = 0,
    SEATA_URL_TCC = 1,
    SEATA_URL_SAGA = 2,
    SEATA_URL_XA = 3,
    SEATA_URL_SAGA_ANNOTATION = 4,
    SEATA_URL_TYPE_NR
};

struct seata_url {
    enum seata_url_type type;
    struct assent_bytes application, resource; /* as registered; 1 byte at least */
    struct assent_bytes client;                /* "ip:port"; empty: not known */
    uint8_t room[ASSENT_URL_BYTES_MAX];        /* private: what was read */
};

/* Write it, without a NUL.  0: it is longer than a URL may be, or a part is missing. */
size_t seata_url_write(char out[ASSENT_URL_BYTES_MAX], const struct seata_url *url);
/* False: not one that seata_url_write() wrote.  The parts point into `out->room`. */
bool seata_url_read(struct seata_url *out, struct assent_bytes text);

/* By its beginning: is it meant to be such an address? */
bool seata_url_is(struct assent_bytes text);

#endif /* STATEMACHINE_SEATA_URL_H */
