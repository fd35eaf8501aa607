/* In place of node/executor/lean.c: every call is one for libcurl. */
#include "assent/error.h"
#include "node/executor/lean.h"

int lean_open(struct lean **lean, uv_loop_t *loop, uint32_t connection_s, const struct networks *networks)
{
    (void)loop, (void)connection_s, (void)networks;
    *lean = NULL;
    return ASSENT_OK;
}

void lean_close(struct lean *lean, void (*cb)(void *data), void *data)
{
    (void)lean;
    cb(data);
}

bool lean_start(struct lean *lean, struct caller_call *call, const struct caller_request *request)
{
    (void)lean, (void)call, (void)request;
    return false;
}

void lean_drop(struct caller_call *call)
{
    (void)call;
}

void lean_learn(struct lean *lean, const char *url, const char *address)
{
    (void)lean, (void)url, (void)address;
}
