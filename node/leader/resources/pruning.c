/* Decides how old a guard row must be before it is deleted, and prunes one database after the other. */
#include "node/leader/resources/pruning.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "node/replica/context.h"

#define HOUR_S    UINT64_C(3600)
#define DAY_S     (24 * HOUR_S)
#define AGE_S_MAX (20000 * DAY_S) /* PostgreSQL's intervals end at 2^31 seconds */
/* Rows are dated by the database's clock, on MariaDB in the time zone of whoever wrote them. */
#define MARGIN_S   (2 * DAY_S)
#define TIMEOUT_MS 5000u
#define PAUSE_MS   5000u /* between two requests, so that the database's connection is mostly free */

/* The state's time stands still between commands, while the rows grow older by the database's clock.  The
 * margin covers what is less than an hour. */
static uint64_t measure_idle_s(struct node *node)
{
    const int64_t idle_us =
        MAX(node_elapsed_us(node) - sm_time_us(node->sm), node_now_us() - sm_wall_us(node->sm));
    return (uint64_t)MAX(idle_us, 0) / 1000000 / HOUR_S * HOUR_S;
}

int pruning_plan_order(struct node *node, uint64_t age_s, struct prune_order *order, const char **why)
{
    if (!node->ready || !node_sm_enter(node))
        return ASSENT_BUSY;
    const struct sm_horizon horizon = sm_find_horizon(node->sm);
    const uint64_t idle_s = measure_idle_s(node);
    order->tag = sm_resources_tag(node->sm);
    node_sm_leave(node);
    if (horizon.lost) {
        *why = "the cluster was restored or recovered, so guard rows may be the only evidence of lost "
               "transactions";
        return ASSENT_CONFLICT;
    }
    const uint64_t needed_s = (uint64_t)horizon.age_us / 1000000 + idle_s + MARGIN_S;
    order->draw = horizon.draw;
    order->age_s = MIN(MAX(age_s, needed_s), AGE_S_MAX);
    return ASSENT_OK;
}

static void on_timer(uv_timer_t *timer);

static void on_pruned(void *data, const struct databases_answer *answer)
{
    struct pruning *p = data;
    p->request = NULL;
    p->cursor[0] = 0;
    if (answer->outcome == SM_OUTCOME_SUCCESS && answer->rows > 0) {
        const struct assent_bytes cursor = answer->cells[PRUNE_CURSOR];
        if (cursor.size > 0)
            snprintf(p->cursor, sizeof p->cursor, "%.*s", (int)cursor.size, (const char *)cursor.base);
    } else {
        log_write(&p->node->logger, LOG_WARNING, "database_not_pruned", "resource=%s err=%s", p->resource,
                  answer->error);
    }
    uv_timer_start(&p->timer, on_timer, PAUSE_MS, 0);
}

/* False: the round is complete. */
static bool choose_next_database(struct pruning *p)
{
    struct sm_resource resource;
    if (!node_sm_enter(p->node))
        return false;
    bool found = sm_resource_next(p->node->sm, bytes_of(p->resource), &resource);
    while (found && !sm_resource_is_database(&resource))
        found = sm_resource_next(p->node->sm, resource.name, &resource);
    if (found)
        snprintf(p->resource, sizeof p->resource, "%.*s", (int)resource.name.size,
                 (const char *)resource.name.base);
    node_sm_leave(p->node);
    return found;
}

static void wait_for_round(struct pruning *p, uint64_t delay_ms)
{
    p->resource[0] = p->cursor[0] = 0;
    uv_timer_start(&p->timer, on_timer, delay_ms, 0);
}

static void on_timer(uv_timer_t *timer)
{
    struct pruning *p = timer->data;
    struct prune_order order = {.after = bytes_of(p->cursor)};
    const char *why;
    if (pruning_plan_order(p->node, PRUNING_AGE_S_DEFAULT, &order, &why) == ASSENT_OK &&
        (p->cursor[0] != 0 || choose_next_database(p)))
        p->request =
            prune_resource(p->node->databases, bytes_of(p->resource), &order, TIMEOUT_MS, on_pruned, p);
    if (p->request == NULL)
        wait_for_round(p, PRUNING_ROUND_MS);
}

void pruning_init(struct pruning *p, struct node *node)
{
    *p = (struct pruning){.node = node};
    uv_timer_init(node->loop, &p->timer);
    p->timer.data = p;
}

void pruning_set_role(struct pruning *p, bool leads)
{
    if (leads == p->leads)
        return;
    p->leads = leads;
    uv_timer_stop(&p->timer);
    if (p->request != NULL)
        databases_drop(p->request);
    p->request = NULL;
    if (leads)
        wait_for_round(p, PRUNING_FIRST_MS);
}

void pruning_close(struct pruning *p)
{
    pruning_set_role(p, false);
    uv_close((uv_handle_t *)&p->timer, NULL);
}
