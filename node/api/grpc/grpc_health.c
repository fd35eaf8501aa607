/* grpc.health.v1: a node serves as long as /readyz says so, and so does each of its services. */
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "health.pb-c.h"
#include "node/api/grpc/grpc_private.h"
#include "node/api/http/local.h"

typedef Grpc__Health__V1__HealthCheckRequest check_request;
typedef Grpc__Health__V1__HealthCheckResponse check_response;
enum {
    SERVING = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING,
    NOT_SERVING = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING,
    SERVICE_UNKNOWN = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN,
};

static int status_now(const struct grpc *grpc)
{
    return local_not_ready(grpc->node) == NULL ? SERVING : NOT_SERVING;
}

/* The doors are asked by the beginning of the paths that it would have. */
static bool is_known(const struct grpc *grpc, const char *service)
{
    char path[GRPC_PATH_MAX];
    const int size = snprintf(path, sizeof path, "/%s/", service);
    bool known = service[0] == 0;
    for (const struct request_door *const *door = grpc->doors; !known && *door != NULL; door++)
        known = size < (int)sizeof path && (*door)->owns(bytes_of(path));
    return known;
}

static void tell(struct grpc_call *call, int status)
{
    check_response response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    uint8_t bytes[16];
    response.status = (Grpc__Health__V1__HealthCheckResponse__ServingStatus)status;
    grpc_call_send(
        call, (struct assent_bytes){bytes, grpc__health__v1__health_check_response__pack(&response, bytes)});
}

/* Its status; -1: the message is none, and the call has ended. */
static int look_up(struct grpc_call *call, struct assent_bytes message)
{
    check_request *request = grpc__health__v1__health_check_request__unpack(NULL, message.size, message.base);
    if (request == NULL) {
        grpc_call_end(call, GRPC_INVALID_ARGUMENT, "this is no HealthCheckRequest");
        return -1;
    }
    const struct grpc *grpc = call->connection->grpc;
    const int status = is_known(grpc, request->service) ? status_now(grpc) : SERVICE_UNKNOWN;
    grpc__health__v1__health_check_request__free_unpacked(request, NULL);
    return status;
}

static void on_check(struct grpc_call *call, struct assent_bytes message)
{
    const int status = look_up(call, message);
    if (status == SERVICE_UNKNOWN) {
        grpc_call_end(call, GRPC_NOT_FOUND, "this address serves no such service");
    } else if (status >= 0) {
        tell(call, status);
        grpc_call_end(call, GRPC_OK, NULL);
    }
}

static void on_watch(struct grpc_call *call, struct assent_bytes message)
{
    const int status = call->watched < 0 ? look_up(call, message) : -1;
    if (status < 0) {
        grpc_call_end(call, GRPC_INVALID_ARGUMENT, "Watch takes one request");
        return;
    }
    call->watched = status;
    tell(call, status);
}

/* Watch goes on until the client has heard enough. */
static void on_said(struct grpc_call *call)
{
    if (call->watched < 0)
        grpc_call_end(call, GRPC_INVALID_ARGUMENT, "the call has no HealthCheckRequest");
}

bool grpc_health_watches(const struct grpc_call *call)
{
    return call->watched >= 0;
}

void grpc_health_look(struct grpc_call *call)
{
    const int status = status_now(call->connection->grpc);
    if (call->watched == SERVICE_UNKNOWN || call->watched == status)
        return;
    call->watched = status;
    tell(call, status);
}

const struct grpc_method grpc_health_methods[] = {
    {"/grpc.health.v1.Health/Check", on_check, on_said},
    {"/grpc.health.v1.Health/Watch", on_watch, on_said},
    {NULL, NULL, NULL},
};
