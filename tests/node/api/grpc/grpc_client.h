/* A client of gRPC over the harness's connections: its frames are made by nghttp2, and waiting
 * turns the loop. */
#ifndef TESTS_GRPC_CLIENT_H
#define TESTS_GRPC_CLIENT_H

#include <nghttp2/nghttp2.h>
#include <protobuf-c/protobuf-c.h>

#include "harness.h"

struct grpc_client {
    struct client c;
    nghttp2_session *session;
    const char *headers[8]; /* further ones of each call: name, value, ..., NULL */
};

/* One call, and what came of it. */
struct grpc_try {
    struct grpc_client *client;
    int32_t stream;
    const uint8_t *out; /* frames to send */
    size_t out_size;
    bool open;        /* the client may say more */
    int http, status; /* -1: none came */
    char message[512];
    uint8_t in[65536]; /* frames */
    size_t in_size;
    bool over;
    uint32_t reset; /* code of HTTP/2 */
};

void grpc_client_open(struct grpc_client *g, struct harness *h, const char *address);
void grpc_client_close(struct grpc_client *g);
/* Begin a call with these frames (borrowed until it is over); `open`: more may come. */
void grpc_client_start(struct grpc_client *g, struct grpc_try *t, const char *path, const void *frames,
                       size_t size, bool open);
/* Send and receive once; false: nothing came for long, or the connection is closed. */
bool grpc_client_turn(struct grpc_client *g);
/* Wait for the end of the call. */
void grpc_client_wait(struct grpc_try *t);
/* A call with one message, to its end. */
void grpc_client_call(struct grpc_client *g, struct grpc_try *t, const char *path, const void *message,
                      size_t size);
void grpc_client_ask(struct grpc_client *g, struct grpc_try *t, const char *path,
                     const ProtobufCMessage *message);
/* The first message of the answer. */
struct assent_bytes grpc_try_message(const struct grpc_try *t);

#endif /* TESTS_GRPC_CLIENT_H */
