/* The words of gRPC on HTTP/2, for both ends: statuses, messages in their frames, time limits, and texts in
 * headers ("gRPC over HTTP2", github.com/grpc/grpc).  Pure; no memory of its own. */
#ifndef NODE_GRPC_WIRE_H
#define NODE_GRPC_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "assent/types.h"

enum grpc_status {
    GRPC_OK,
    GRPC_CANCELLED,
    GRPC_UNKNOWN,
    GRPC_INVALID_ARGUMENT,
    GRPC_DEADLINE_EXCEEDED,
    GRPC_NOT_FOUND,
    GRPC_ALREADY_EXISTS,
    GRPC_PERMISSION_DENIED,
    GRPC_RESOURCE_EXHAUSTED,
    GRPC_FAILED_PRECONDITION,
    GRPC_ABORTED,
    GRPC_OUT_OF_RANGE,
    GRPC_UNIMPLEMENTED,
    GRPC_INTERNAL,
    GRPC_UNAVAILABLE,
    GRPC_DATA_LOSS,
    GRPC_UNAUTHENTICATED,
    GRPC_STATUS_NR
};
/* "ABORTED"; "?" for a number that is none. */
const char *grpc_status_name(int status);
/* The value of grpc-status.  False: no number. */
bool grpc_status_read(struct assent_bytes text, int *out);

/* ---- messages ---- */

/* Before each message: is it compressed, and its size, the highest byte first. */
#define GRPC_FRAME_BYTES 5u
void grpc_frame_write(uint8_t out[GRPC_FRAME_BYTES], uint32_t size);

enum grpc_frame {
    GRPC_FRAME_PART,  /* more has to come: `message->size` is that of the whole, 0 if it is not known yet */
    GRPC_FRAME_WHOLE, /* `message` is the first one, borrowed from `bytes` */
    GRPC_FRAME_COMPRESSED, /* it is, and we offer no compression */
    GRPC_FRAME_BAD
};
enum grpc_frame grpc_frame_read(struct assent_bytes bytes, struct assent_bytes *message);

/* ---- headers ---- */

/* "100m": a time limit, at most 8 digits and a unit.  False: it is none.  Rounded up to milliseconds. */
bool grpc_timeout_read(struct assent_bytes text, uint64_t *ms);
#define GRPC_TIMEOUT_BYTES 12
void grpc_timeout_write(uint64_t ms, char out[GRPC_TIMEOUT_BYTES]);

/* The value of grpc-message: all but printable ASCII, and '%', is written as "%XX".  What does not
 * fit is left out.  `out` is terminated; returns its size. */
size_t grpc_message_write(struct assent_bytes text, char *out, size_t size);
/* Undo it; what is no code stays as it is. */
size_t grpc_message_read(struct assent_bytes value, char *out, size_t size);

/* A number in protobuf's variable-length encoding; returns its size. */
#define GRPC_VARINT_BYTES_MAX 10
size_t grpc_varint_write(uint8_t out[GRPC_VARINT_BYTES_MAX], uint64_t v);

#endif /* NODE_GRPC_WIRE_H */
