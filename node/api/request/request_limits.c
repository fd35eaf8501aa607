/* The limits on clients that all protocols share. */
#include "node/api/request/request_limits.h"

#include "node/replica/context.h"
#include "node/security/access/principal.h"
#include "node/security/clients.h"

const char *request_admit_address(struct node *node, struct client *address)
{
    return clients_ask(node->clients, address, uv_now(node->loop))
               ? NULL
               : "this client address makes more requests a second than client-requests-per-s";
}

const char *request_admit_identity(struct node *node, const struct principal *p, struct client **identity)
{
    *identity = NULL;
    return p->known ? clients_begin(node->clients, p->name, uv_now(node->loop), identity) : NULL;
}

void request_release_identity(struct node *node, struct client *identity)
{
    clients_leave(node->clients, identity, uv_now(node->loop));
}

bool request_fits_listener(const struct node *node, uint64_t total, const struct request_buffer *b,
                           uint64_t size)
{
    return size <= b->held || total - b->held + size <= node->config->http_body_mb * 1024 * 1024;
}

const char *request_check_buffer(struct node *node, const struct request_buffer *b, uint64_t size)
{
    if (!clients_fit(node->clients, b->address, b->held, size))
        return "the requests of this client address take client-body-mb already";
    if (!clients_fit(node->clients, b->identity, b->held, size))
        return "the requests of this identity take identity-body-mb already";
    return NULL;
}

void request_hold_buffer(struct node *node, uint64_t *total, struct request_buffer *b, uint64_t size)
{
    clients_hold(node->clients, b->address, b->held, size, uv_now(node->loop));
    clients_hold(node->clients, b->identity, b->held, size, uv_now(node->loop));
    *total += size - b->held;
    b->held = size;
}
