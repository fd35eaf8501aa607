/* The rows of the business catalogue.  Private to statemachine/. */
#ifndef STATEMACHINE_BUSINESS_H
#define STATEMACHINE_BUSINESS_H

#include "statemachine/transactions/txn.h"

/* A row: mode, description, arguments of the mode's command as a list; then the list of parameters, if it
 * declares any. */
struct business {
    enum txn_mode mode;
    struct assent_bytes description, arguments, parameters; /* borrowed from the store */
};

/* `type`: with its namespace. */
struct store_key business_key(struct assent_bytes type);
struct business business_decode(struct assent_bytes value);
/* Of a row from another cluster: could BUSINESS_PUT have stored these arguments and parameters? */
bool business_fits_schema(const struct business *b);
/* Refuse with NOT_FOUND. */
int business_not_found(struct apply *a, struct assent_bytes type);
/* The fields of the mode's command, which name `arguments`. */
const struct field *business_fields(enum txn_mode mode);
/* Writes the command that an execution stands for; nothing if its type is unknown or it is too large. */
void business_expand(struct apply *a, struct codec_writer *w);
/* Write a copy of a value in its stored encoding. */
void business_put_node(struct codec_writer *w, const struct codec_node *n);

#endif /* STATEMACHINE_BUSINESS_H */
