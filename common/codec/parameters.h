/* The parameters that a business type declares: the members of businessData, their types and bounds.
 *
 * The state machine cannot check businessData, which may be encrypted.  The leader checks it and adds its
 * verdict to the command, with a digest of the declaration that it used.  Applying the command refuses it as
 * BUSY if the declaration is another one by then, and the leader checks again. */
#ifndef CODEC_PARAMETERS_H
#define CODEC_PARAMETERS_H

#include <stddef.h>

#include "common/codec/codec.h"

#define PARAMETERS_MAX            64
#define PARAMETER_BOUND_BYTES_MAX 64
#define PARAMETER_TYPES           "integer number string boolean object array"

/* In the order of PARAMETER_TYPES. */
enum parameter_type {
    PARAMETER_INTEGER,
    PARAMETER_NUMBER,
    PARAMETER_STRING,
    PARAMETER_BOOLEAN,
    PARAMETER_OBJECT,
    PARAMETER_ARRAY,
    PARAMETER_TYPE_NR
};

/* Positions of the fields of one parameter. */
enum {
    PARAMETER_NAME,
    PARAMETER_TYPE,
    PARAMETER_MINIMUM,
    PARAMETER_MAXIMUM,
    PARAMETER_SCALE,
    PARAMETER_MIN_LENGTH,
    PARAMETER_MAX_LENGTH,
    PARAMETER_OPTIONAL,
    PARAMETER_FIELD_NR
};

/* One declaration; borrows from its node. */
struct parameter {
    struct assent_bytes name;
    enum parameter_type type;               /* PARAMETER_TYPE_NR: an unknown word */
    struct assent_bytes minimum, maximum;   /* decimal numbers; empty: none */
    uint64_t scale, min_length, max_length; /* absent: UINT64_MAX, 0, UINT64_MAX */
    bool optional;
};
struct parameter parameter_read(const struct codec_node *node);

/* Is the list a consistent declaration?  False: `why` has the error, which becomes replicated state. */
bool parameters_validate(const struct codec_node *list, char *why, size_t why_size);

/* Compare two JSON numbers without exponents exactly: below, equal to or above 0. */
int parameter_compare_numbers(struct assent_bytes a, struct assent_bytes b);

#endif /* CODEC_PARAMETERS_H */
