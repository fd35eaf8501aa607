/* The services that all modules of a node use: clocks, the state machine's lock, adverts, wake-up. */
#include "node/replica/context.h"

#include <string.h>
#include <time.h>

#include "common/codec/bytes.h"

int64_t node_now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

int64_t node_wall_us(const struct node *node)
{
    return node_now_us() + (node->log != NULL ? raftlog_get_wall_lead_us(node->log) : 0);
}

int64_t node_elapsed_us(const struct node *node)
{
    return node->log != NULL ? raftlog_time_us(node->log) : 0;
}

bool node_is_isolated(const struct node *node)
{
    struct raftlog_status status;
    if (node->log == NULL)
        return false;
    raftlog_status(node->log, &status);
    return (status.incarnation & RAFTLOG_ISOLATED) != 0;
}

bool node_sm_enter(struct node *node)
{
    return pthread_mutex_trylock(&node->sm_mutex) == 0;
}

void node_sm_leave(struct node *node)
{
    pthread_mutex_unlock(&node->sm_mutex);
}

struct assent_bytes node_advert_get(struct assent_bytes advert, const char *key)
{
    size_t key_size = strlen(key);
    const uint8_t *at = advert.base, *end = advert.base + advert.size;
    while (at < end) {
        const uint8_t *stop = memchr(at, '\n', (size_t)(end - at));
        if (stop == NULL)
            stop = end;
        if ((size_t)(stop - at) > key_size && memcmp(at, key, key_size) == 0 && at[key_size] == '=')
            return (struct assent_bytes){at + key_size + 1, (size_t)(stop - at) - key_size - 1};
        at = stop + 1;
    }
    return (struct assent_bytes){NULL, 0};
}

bool node_leader_address(const struct node *node, const char *key, char *out, size_t out_size)
{
    struct assent_bytes advert = bytes_of(node->advert), value;
    struct raftlog_peer peer;
    if (node->leader == 0 || node->log == NULL)
        return false;
    if (node->leader != node->config->id) {
        if (!raftlog_peer(node->log, node->leader, &peer))
            return false;
        advert = peer.advert;
    }
    value = node_advert_get(advert, key);
    if (value.size == 0 || value.size >= out_size)
        return false;
    memcpy(out, value.base, value.size);
    out[value.size] = 0;
    return true;
}

static void on_awake(uv_idle_t *idle)
{
    (void)idle; /* it only keeps the loop from sleeping */
}

void node_wake(struct node *node)
{
    node->awake_wanted = true;
    if (!uv_is_active((uv_handle_t *)&node->awake) && !uv_is_closing((uv_handle_t *)&node->awake))
        uv_idle_start(&node->awake, on_awake);
}

bool node_stops(const struct node *node)
{
    return node->state != NODE_RUNNING || node->leaving;
}
