/* What the publishers of messages need from their node. */
#include <assert.h>
#include <stdlib.h>

#include "node/executor/brokers/brokers.h"
#include "node/node_app.h"
#include "node/node_private.h"

struct leadership_check {
    struct raftlog_read read;
    struct node *node;
    uint64_t number;
};

static void on_read(struct raftlog_read *read, int status)
{
    struct leadership_check *check = read->data;
    if (check->node->brokers != NULL)
        brokers_report_leadership(check->node->brokers, check->number, status == ASSENT_OK && read->local);
    free(check);
}

static void check_leadership(void *data, uint64_t number)
{
    struct leadership_check *check = malloc(sizeof(*check));
    assert(check != NULL);
    *check = (struct leadership_check){.read.data = check, .node = data, .number = number};
    const int status = raftlog_read(check->node->log, &check->read, on_read);
    if (status != ASSENT_OK)
        on_read(&check->read, status);
}

static uint64_t get_cluster_tag(void *data)
{
    const struct node *node = data;
    return sm_resources_tag(node->sm);
}

static void report_login_failure(void *data, const char *resource, const char *text)
{
    struct node *node = data;
    log_write(&node->logger, LOG_WARNING, "broker_login_failed", "resource=%s why=%s", resource, text);
}

struct brokers *node_open_brokers(struct node *node)
{
    const struct config *c = node->config;
    return brokers_open(&(struct brokers_config){
        .loop = node->loop,
        .ca_file = c->tls_ca_file,
        .cert_file = c->tls_call_cert_file,
        .key_file = c->tls_call_key_file,
        .networks = node->networks,
        .data = node,
        .get_cluster_tag = get_cluster_tag,
        .check_leadership = check_leadership,
        .report_login_failure = report_login_failure,
    });
}
