/* SIGHUP: read again what may change while a node runs. */
#include "node/reload.h"

#include <string.h>

#include "node/config/secrets.h"
#include "node/node.h"
#include "node/security/access/access.h"
#include "node/security/certificates.h"

bool reload_has_use(const struct config *config)
{
    return config->tls_cert_file != NULL || config->config != NULL;
}

void reload_node(const struct reload *r, struct node *node)
{
    struct config next;
    char err[CONFIG_ERROR_BYTES] = "", differ[512];
    if (node->certificates != NULL)
        certificates_reload(node->certificates);
    access_reload(node->access);
    secrets_look(node->config, &node->logger);
    if (config_load(&next, r->argc, r->argv, r->env, err, sizeof err) != CONFIG_RUN) {
        log_write(&node->logger, LOG_WARNING, "reload_refused",
                  "reason=\"%s\" result=\"the old options stay\"", err);
        config_close(&next);
        return;
    }
    log_set_level(&node->logger, (enum log_level)log_level_by_name(next.log_level));
    /* what has just been taken over needs nothing more */
    char *given = next.log_level;
    next.log_level = node->config->log_level;
    config_differences(node->config, &next, differ, sizeof differ);
    next.log_level = given;
    log_write(&node->logger, LOG_INFO, "reloaded", "certificates=%s log_level=%s restart_for=%s",
              node->config->tls_cert_file != NULL ? "true" : "false", next.log_level,
              differ[0] != 0 ? differ : "nothing");
    config_close(&next);
}
