/* Streaming decoders for the content codings of HTTP (RFC 9110, 8.4.1).
 *
 * libcurl's own decoders accept a truncated stream and stop after the first member of a gzip file.  Either
 * could hide a FAILURE in the body. */
#ifndef NODE_DECODER_H
#define NODE_DECODER_H

#include <stdbool.h>
#include <stddef.h>

#include "assent/types.h"

enum decoder_coding {
    DECODER_IDENTITY,
    DECODER_GZIP,
    DECODER_DEFLATE, /* with the zlib wrapper or without */
    DECODER_BROTLI,
    DECODER_ZSTD,
    DECODER_UNKNOWN /* also several codings on top of each other */
};

struct decoder;
/* Receives decoded bytes.  False stops the decoder. */
typedef bool (*decoder_sink)(void *data, const char *bytes, size_t size);

/* The coding after one more Content-Encoding header with this value. */
enum decoder_coding decoder_add_codings(enum decoder_coding coding, struct assent_bytes value);

/* For a coding other than IDENTITY and UNKNOWN.  NULL: out of memory. */
struct decoder *decoder_new(enum decoder_coding coding);
void decoder_free(struct decoder *d); /* NULL: nothing */
/* False: the input is corrupt, or `sink` returned false. */
bool decoder_write(struct decoder *d, const void *bytes, size_t size, decoder_sink sink, void *data);
/* Is the input so far a complete stream? */
bool decoder_is_complete(const struct decoder *d);

#endif /* NODE_DECODER_H */
