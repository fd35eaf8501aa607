/* A scripted participant that is called by gRPC, on the test's loop.  What it answers follows from
 * the method:
 *
 *   Ok                OK, with an empty message
 *   Refuse            ABORTED "no stock"
 *   Short             ABORTED, in Chinese
 *   Pay               OK, with "p-1" in field 1
 *   Old               ABORTED "ONGOING"
 *   Later             FAILED_PRECONDITION the first time, then OK
 *   Fail              INTERNAL
 *   Down              UNAVAILABLE
 *   Mute              200 without any status
 *   Once              INTERNAL the first time, then OK */
#ifndef TESTS_GRPC_PARTICIPANT_H
#define TESTS_GRPC_PARTICIPANT_H

#include <stdint.h>
#include <uv.h>

struct grpc_participant {
    uv_loop_t *loop;
    uint16_t port;
    uint32_t connections, requests, tries; /* tries: of Later and Once */
    char path[256];                        /* of the last request, and what came with it */
    char headers[8192];                    /* "name: value\n" */
    uint8_t body[65536];                   /* with the frame */
    size_t body_size;
    uv_tcp_t server; /* private from here on */
    struct grpc_peer *peers;
};

void grpc_participant_open(struct grpc_participant *p, uv_loop_t *loop);
/* Close its connections; it takes new ones. */
void grpc_participant_drop(struct grpc_participant *p);
/* Run the loop to let its connections go. */
void grpc_participant_close(struct grpc_participant *p);

#endif /* TESTS_GRPC_PARTICIPANT_H */
