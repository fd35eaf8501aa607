/* Doors on TCP: listeners; connections that come, are let in, have their turn, and go. */
#include "node/api/tcp/tcp_door.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/descriptors.h"
#include "common/tls/tls_identity.h"
#include "node/replica/context.h"
#include "node/security/certificates.h"
#include "node/security/clients.h"

#define BACKLOG     1024
#define KEEPALIVE_S 60

/* ---- lifetimes ---- */

void tcp_door_hold(struct tcp_door *door)
{
    door->handles++;
}

void tcp_door_let_go(struct tcp_door *door)
{
    assert(door->handles > 0);
    if (--door->handles == 0 && door->closing)
        door->kind->gone(door);
}

static void free_when_done(struct tcp_connection *c)
{
    struct tcp_door *door = c->door;
    if (!c->closed || c->in_flight > 0 || c->dirty)
        return;
    if (c->let_in)
        door->kind->free(c);
    tcp_connection_free(c);
    tcp_door_let_go(door);
}

static void on_connection_closed(uv_handle_t *handle)
{
    struct tcp_connection *c = handle->data;
    c->closed = true;
    free_when_done(c);
}

void tcp_connection_close(struct tcp_connection *c)
{
    struct tcp_door *door = c->door;
    if (c->closing)
        return;
    c->closing = true;
    *(c->prev ? &c->prev->next : &door->connections) = c->next;
    if (c->next != NULL)
        c->next->prev = c->prev;
    door->metrics.connections--;
    if (c->let_in && door->kind->closes != NULL)
        door->kind->closes(c);
    clients_leave(door->node->clients, c->client, uv_now(door->node->loop));
    tls_sessions_remove(&c->tls_entry);
    uv_close((uv_handle_t *)&c->tcp, on_connection_closed);
}

void tcp_connection_landed(struct tcp_connection *c)
{
    assert(c->in_flight > 0);
    c->in_flight--;
    if (c->closed)
        free_when_done(c);
    else if (c->paused || c->ending)
        tcp_connection_mark(c);
}

/* ---- turns ---- */

void tcp_connection_mark(struct tcp_connection *c)
{
    if (c->dirty || c->closing)
        return;
    c->dirty = true;
    c->next_dirty = c->door->dirty;
    c->door->dirty = c;
    node_wake(c->door->node);
}

void tcp_door_turn(struct tcp_door *door)
{
    struct tcp_connection *c = door->dirty;
    door->dirty = NULL;
    while (c != NULL) {
        struct tcp_connection *next = c->next_dirty;
        c->dirty = false;
        if (!c->closing)
            tcp_connection_turn(c);
        if (!c->closing && !c->writing && door->kind->is_over(c))
            tcp_connection_close(c);
        free_when_done(c);
        c = next;
    }
}

uint32_t tcp_door_unsent(const struct tcp_door *door)
{
    uint32_t unsent = 0;
    for (const struct tcp_connection *c = door->connections; c != NULL; c = c->next)
        unsent += c->writing || c->dirty;
    return unsent;
}

/* ---- who comes ---- */

static struct tcp_connection *connection_new(const struct tcp_listener *listener)
{
    struct tcp_door *door = listener->door;
    struct tcp_connection *c = calloc(1, door->kind->connection_bytes);
    if (c == NULL)
        abort();
    c->door = door;
    c->serves = listener->serves;
    c->since_ms = uv_now(door->node->loop);
    uv_tcp_init(door->node->loop, &c->tcp);
    c->tcp.data = c;
    c->next = door->connections;
    if (c->next != NULL)
        c->next->prev = c;
    door->connections = c;
    door->metrics.connections++;
    tcp_door_hold(door);
    return c;
}

static void on_connection(uv_stream_t *server, int status)
{
    const struct tcp_listener *listener = server->data;
    struct tcp_door *door = listener->door;
    struct node *node = door->node;
    if (status != 0)
        return;
    struct tcp_connection *c = connection_new(listener);
    if (uv_accept(server, (uv_stream_t *)&c->tcp) != 0) {
        tcp_connection_close(c);
        return;
    }
    struct sockaddr_storage peer = {0};
    int size = sizeof peer;
    uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&peer, &size);
    uv_os_fd_t fd = 0;
    uv_fileno((uv_handle_t *)&c->tcp, &fd);
    if (door->metrics.connections > door->connections_max || !descriptors_admit_client(fd) ||
        !clients_admit(node->clients, (struct sockaddr *)&peer)) {
        door->metrics.refused++;
        tcp_connection_close(c);
        return;
    }
    door->metrics.accepted++;
    c->client = clients_enter(node->clients, (struct sockaddr *)&peer);
    address_text(&peer, c->peer, sizeof c->peer);
    if (door->with_tls && node->certificates != NULL)
        c->identity = tls_identity_ref(certificates_of_doors(node->certificates));
    uv_tcp_nodelay(&c->tcp, 1);
    uv_tcp_keepalive(&c->tcp, 1, KEEPALIVE_S);
    c->let_in = true;
    door->kind->let_in(c);
    tcp_connection_begin(c);
}

/* ---- opening and closing ---- */

static bool listen_on(struct tcp_listener *l, const char *where, char *err, size_t err_size)
{
    struct sockaddr_storage found;
    if (!address_resolve(where, &found, err, err_size))
        return false;
    int status = uv_tcp_bind(&l->tcp, (struct sockaddr *)&found, 0);
    int size = sizeof found;
    if (status == 0) /* a port in use is reported by listen */
        status = uv_listen((uv_stream_t *)&l->tcp, BACKLOG, on_connection);
    if (status == 0)
        status = uv_tcp_getsockname(&l->tcp, (struct sockaddr *)&found, &size);
    if (status != 0) {
        snprintf(err, err_size, "cannot serve %s on %.100s: %s", l->door->kind->what, where,
                 uv_strerror(status));
        return false;
    }
    address_text(&found, l->address, sizeof l->address);
    return true;
}

int tcp_door_open(struct tcp_door *door, const struct config_list *where, char *err, size_t err_size)
{
    struct node *node = door->node;
    uv_timer_init(node->loop, &door->sweep);
    door->sweep.data = door;
    tcp_door_hold(door);
    for (uint32_t i = 0; i < where->n; i++) {
        struct tcp_listener *l = &door->listener[door->listeners++];
        l->door = door;
        l->serves = where->serves[i];
        uv_tcp_init(node->loop, &l->tcp);
        l->tcp.data = l;
        tcp_door_hold(door);
        if (!listen_on(l, where->item[i], err, err_size))
            return ASSENT_IO;
    }
    return ASSENT_OK;
}

const char *tcp_door_address(const struct tcp_door *door, uint32_t i)
{
    return i < door->listeners ? door->listener[i].address : NULL;
}

static void on_listener_closed(uv_handle_t *handle)
{
    tcp_door_let_go(((const struct tcp_listener *)handle->data)->door);
}

static void on_sweep_closed(uv_handle_t *handle)
{
    tcp_door_let_go(handle->data);
}

void tcp_door_quiesce(struct tcp_door *door)
{
    if (door->quiet)
        return;
    door->quiet = true;
    for (uint32_t i = 0; i < door->listeners; i++)
        uv_close((uv_handle_t *)&door->listener[i].tcp, on_listener_closed);
    if (door->kind->quiet != NULL)
        door->kind->quiet(door);
}

void tcp_door_close(struct tcp_door *door)
{
    door->closing = true;
    tcp_door_turn(door);
    tcp_door_quiesce(door);
    tcp_door_turn(door);
    while (door->connections != NULL)
        tcp_connection_close(door->connections);
    tcp_door_turn(door);
    uv_close((uv_handle_t *)&door->sweep, on_sweep_closed);
}
