/* What the values of the options mean together. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "common/codec/service_url.h"
#include "common/value.h"
#include "node/base/address.h"
#include "node/base/log.h"
#include "node/config/config_private.h"
#include "node/config/members.h"

static bool check_address(const char *option, const char *text, char *err, size_t err_size)
{
    char host[128];
    uint16_t port;
    if (address_split(text, host, sizeof host, &port))
        return true;
    snprintf(err, err_size, "--%s takes host:port, not '%.100s'", option, text);
    return false;
}

/* Take host:port=public,metrics apart; `may` are the words that the option takes. */
static bool check_listeners(const char *option, struct config_list *list, uint8_t may, char *err,
                            size_t err_size)
{
    for (uint32_t i = 0; i < list->n; i++) {
        char *words = may != 0 ? strchr(list->item[i], '=') : NULL;
        if (words != NULL)
            *words++ = 0;
        if (!check_address(option, list->item[i], err, err_size))
            return false;
        for (const char *word = words; word != NULL;
             word = strchr(word, ',') ? strchr(word, ',') + 1 : NULL) {
            const uint8_t bit = config_serves_bit(word) & may;
            if (bit == 0) {
                snprintf(err, err_size, "--%s %.100s may serve %s, not '%.40s'", option, list->item[i],
                         may == RPC_SERVES ? "public and operator" : "public, operator, metrics and dtm",
                         word);
                return false;
            }
            list->serves[i] |= bit;
        }
    }
    return true;
}

/* Take --cluster apart. */
static bool parse_cluster(struct config *config, char *err, size_t err_size)
{
    char *whole = config_copy(config->cluster), *rest = whole;
    bool ok = true;
    for (char *item; ok && (item = strsep(&rest, ",")) != NULL;) {
        char *address = strchr(item, '=');
        uint64_t id = 0;
        if (address != NULL) {
            *address = 0;
            address = config_trim(address + 1);
        }
        if (address == NULL || !value_parse_number(item, NULL, &id) || id == 0 ||
            strlen(address) >= sizeof config->servers[0].address) {
            snprintf(err, err_size, "--cluster takes id=host:port,id=host:port,..., not '%.100s'",
                     config->cluster);
            ok = false;
            break;
        }
        ok = check_address("cluster", address, err, err_size);
        for (uint32_t i = 0; ok && i < config->servers_n; i++) {
            if (config->servers[i].id == id) {
                snprintf(err, err_size, "--cluster names node %llu twice", (unsigned long long)id);
                ok = false;
            }
        }
        if (ok && config->servers_n == ASSENT_NODES_MAX) {
            snprintf(err, err_size, "--cluster takes %d nodes at most", ASSENT_NODES_MAX);
            ok = false;
        }
        if (ok) {
            struct raftlog_server *s = &config->servers[config->servers_n++];
            *s = (struct raftlog_server){.id = id, .voter = true};
            memcpy(s->address, address, strlen(address));
        }
    }
    free(whole);
    return ok;
}

bool config_replace_members(struct config *config, const char *list, char *err, size_t err_size)
{
    free(config->cluster);
    config->cluster = config_copy(list);
    config->servers_n = 0;
    return parse_cluster(config, err, err_size);
}

/* The node's own raft address, unless it has been given. */
static bool check_members(struct config *config, char *err, size_t err_size)
{
    if (config->cluster != NULL && !parse_cluster(config, err, err_size))
        return false;
    for (uint32_t i = 0; i < config->servers_n; i++)
        if (config->servers[i].id == config->id && config->raft_listen == NULL)
            config->raft_listen = config_copy(config->servers[i].address);
    if (config->raft_listen == NULL) {
        snprintf(
            err, err_size, "%s",
            config->join
                ? "--join needs --raft-listen host:port, the address other nodes reach this one by"
                : "--cluster must name this node: --cluster <id>=host:port,... with the --id given, or use "
                  "--join to enter a running cluster");
        return false;
    }
    return check_address("raft-listen", config->raft_listen, err, err_size) &&
           (config->raft_advertise == NULL ||
            check_address("raft-advertise", config->raft_advertise, err, err_size));
}

static bool check_name(const char *option, const char *name, char *err, size_t err_size)
{
    if (*name != 0 && strlen(name) <= ASSENT_NAME_BYTES_MAX)
        return true;
    snprintf(err, err_size, "--%s takes 1 to %d bytes", option, ASSENT_NAME_BYTES_MAX);
    return false;
}

static bool check_words(struct config *config, char *err, size_t err_size)
{
    if (strcmp(config->log_format, "json") != 0 && strcmp(config->log_format, "text") != 0) {
        snprintf(err, err_size, "--log-format takes json or text, not '%.40s'", config->log_format);
        return false;
    }
    if (log_level_by_name(config->log_level) < 0) {
        snprintf(err, err_size, "--log-level takes debug, info, warning or error, not '%.40s'",
                 config->log_level);
        return false;
    }
    for (const char *c = config->name; *c != 0; c++) {
        if (iscntrl((unsigned char)*c)) {
            snprintf(err, err_size, "--name must not hold control characters");
            return false;
        }
    }
    return check_name("name", config->name, err, err_size) &&
           check_name("cluster-name", config->cluster_name, err, err_size);
}

/* A way to speak, or its default. */
static bool check_mode(const struct config *config, const char *name, char **mode, const char *absent,
                       char *err, size_t err_size)
{
    if (*mode == NULL)
        *mode = config_copy(absent);
    if (strcmp(*mode, "off") != 0 && strcmp(*mode, "both") != 0 && strcmp(*mode, "required") != 0)
        snprintf(err, err_size, "--%s takes off, both or required, not '%.40s'", name, *mode);
    else if (strcmp(*mode, "off") != 0 && config->tls_cert_file == NULL)
        snprintf(err, err_size, "--%s %s needs --tls-cert-file", name, *mode);
    else if (strcmp(*mode, "off") == 0 && !config->insecure)
        snprintf(err, err_size, "--%s off needs --insecure", name);
    else
        return true;
    return false;
}

static bool check_links(struct config *config, char *err, size_t err_size)
{
    const char *rpc = !config->insecure ? "required" : config->tls_cert_file != NULL ? "both" : "off";
    if (!check_mode(config, "peer-tls", &config->peer_tls, config->insecure ? "off" : "required", err,
                    err_size) ||
        !check_mode(config, "rpc-tls", &config->rpc_tls, rpc, err, err_size))
        return false;
    if (strcmp(config->peer_tls, "off") != 0 && config->peer_ca_file == NULL &&
        config->tls_client_ca_file == NULL) {
        snprintf(err, err_size, "--peer-tls %s needs --peer-ca-file: who signs the certificates of the nodes",
                 config->peer_tls);
        return false;
    }
    if (strcmp(config->peer_tls, "off") != 0 && config->join && config->peer_name.n == 0) {
        snprintf(
            err, err_size,
            "with TLS, --join needs --peer-name: the hosts in the certificates of the cluster's members");
        return false;
    }
    return true;
}

static bool check_url(const char *option, const char *url, char *err, size_t err_size)
{
    if (url == NULL || strncmp(url, "http://", 7) == 0 || strncmp(url, "https://", 8) == 0)
        return true;
    snprintf(err, err_size, "--%s takes an http:// or https:// URL, not '%.200s'", option, url);
    return false;
}

static bool check_readable(const char *option, const char *path, char *err, size_t err_size)
{
    if (path == NULL || access(path, R_OK) == 0)
        return true;
    snprintf(err, err_size, "--%s %.200s: %s", option, path, strerror(errno));
    return false;
}

/* An endpoint without a scheme gets http://, as etcd's own clients assume. */
static bool check_etcd(struct config *config, char *err, size_t err_size)
{
    for (uint32_t i = 0; i < config->call_etcd.n; i++) {
        char *given = config->call_etcd.item[i];
        const bool tls = strncasecmp(given, "https://", 8) == 0;
        struct assent_bytes address = bytes_of(given + (tls                                     ? 8
                                                        : strncasecmp(given, "http://", 7) == 0 ? 7
                                                                                                : 0));
        address.size -= address.size > 0 && address.base[address.size - 1] == '/';
        if (!service_is_address(address)) {
            snprintf(err, err_size,
                     "--call-etcd takes one http://HOST:PORT or https://HOST:PORT, not '%.100s'", given);
            return false;
        }
        if (asprintf(&config->call_etcd.item[i], "%s://%.*s", tls ? "https" : "http", (int)address.size,
                     (const char *)address.base) < 0)
            abort();
        free(given);
    }
    if (config->call_etcd_login_file != NULL && config->call_etcd.n == 0) {
        snprintf(err, err_size, "--call-etcd-login-file needs --call-etcd: no other etcd gets the password");
        return false;
    }
    return check_readable("call-etcd-login-file", config->call_etcd_login_file, err, err_size);
}

/* "--a, --b and --c": the files of a closed node that are not given. */
static void put_missing(const struct config *config, char *out, size_t size)
{
    const struct {
        const char *option, *value;
    } files[] = {{"--tls-cert-file", config->tls_cert_file},
                 {"--tls-key-file", config->tls_key_file},
                 {"--peer-ca-file", config->peer_ca_file},
                 {"--admin-token-file", config->admin_token_file}};
    size_t missing = 0, at = 0;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        missing += files[i].value == NULL;
    out[0] = 0;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (files[i].value != NULL)
            continue;
        missing--;
        at += (size_t)snprintf(out + at, size - at, "%s%s", files[i].option,
                               missing > 1    ? ", "
                               : missing == 1 ? " and "
                                              : "");
    }
}

static bool check_nacos(const struct config *config, char *err, size_t err_size)
{
    if (config->seata_nacos.n == 0)
        return true;
    if (config->seata.n == 0) {
        snprintf(err, err_size, "--seata-nacos needs --seata too");
        return false;
    }
    for (uint32_t i = 0; i < config->seata_nacos.n; i++) {
        const char *server = config->seata_nacos.item[i];
        if (strpbrk(server, ",;@? ") != NULL) {
            snprintf(err, err_size,
                     "--seata-nacos takes one server without credentials: repeat it for others, and use "
                     "--seata-nacos-login-file");
            return false;
        }
        if (strstr(server, "://") != NULL ? !check_url("seata-nacos", server, err, err_size)
                                          : !check_address("seata-nacos", server, err, err_size))
            return false;
    }
    return check_name("seata-nacos-namespace", config->seata_nacos_namespace, err, err_size) &&
           check_name("seata-nacos-group", config->seata_nacos_group, err, err_size) &&
           check_name("seata-nacos-service", config->seata_nacos_service, err, err_size) &&
           check_name("seata-nacos-cluster", config->seata_nacos_cluster, err, err_size);
}

/* An xid is this address, a colon and up to 19 digits; XA allows it 64 bytes. */
#define SEATA_ADVERTISE_BYTES_MAX 44

static bool check_seata(const struct config *config, char *err, size_t err_size)
{
    const char *advertise = config->seata_advertise;
    if (advertise != NULL && !check_address("seata-advertise", advertise, err, err_size))
        return false;
    if (advertise != NULL && strlen(advertise) > SEATA_ADVERTISE_BYTES_MAX) {
        snprintf(err, err_size,
                 "--seata-advertise takes %d bytes at most, not %zu: it begins each xid, and XA limits those "
                 "to 64 bytes; use a shorter name or an IP address, or leave it out and set --host",
                 SEATA_ADVERTISE_BYTES_MAX, strlen(advertise));
        return false;
    }
    return check_nacos(config, err, err_size);
}

bool config_check(struct config *config, char *err, size_t err_size)
{
    if (config->id == 0 || config->data == NULL) {
        snprintf(err, err_size, "%s",
                 config->data != NULL ? "--id is required: the number of this node"
                 : config->id != 0
                     ? "--data is required: the data directory of this node"
                     : "--id and --data are required: the number of this node and its data directory");
        return false;
    }
    if (!config->insecure && (config->branch_insecure || config->simulate.n > 0)) {
        snprintf(err, err_size, "--%s is for tests: it needs --insecure too",
                 config->branch_insecure ? "branch-insecure" : "simulate");
        return false;
    }
    if (!config->insecure && config->tls_cert_file == NULL) {
        char files[128];
        put_missing(config, files, sizeof files);
        snprintf(err, err_size,
                 "a node needs TLS to protect credentials and payloads: give it %s "
                 "(docs/operate/access.md has the steps), or disable authentication with --insecure "
                 "and keep its ports on a private network",
                 files);
        return false;
    }
    if ((config->tls_cert_file == NULL) != (config->tls_key_file == NULL) ||
        (config->tls_client_ca_file != NULL && config->tls_cert_file == NULL)) {
        snprintf(err, err_size, "--%s needs --%s too",
                 config->tls_cert_file != NULL  ? "tls-cert-file"
                 : config->tls_key_file != NULL ? "tls-key-file"
                                                : "tls-client-ca-file",
                 config->tls_cert_file != NULL ? "tls-key-file" : "tls-cert-file");
        return false;
    }
    if (!check_links(config, err, err_size))
        return false;
    if (config->jwt_key_file.n > 0 && (config->jwt_issuer == NULL || config->jwt_issuer[0] == 0)) {
        snprintf(err, err_size,
                 "--jwt-key-file needs --jwt-issuer: a provider may sign the tokens of other customers with "
                 "the same key");
        return false;
    }
    if ((config->tls_call_cert_file == NULL) != (config->tls_call_key_file == NULL)) {
        const bool cert = config->tls_call_cert_file != NULL;
        snprintf(err, err_size, "--tls-call-%s-file needs --tls-call-%s-file too", cert ? "cert" : "key",
                 cert ? "key" : "cert");
        return false;
    }
    if (!check_readable("tls-call-cert-file", config->tls_call_cert_file, err, err_size) ||
        !check_readable("tls-call-key-file", config->tls_call_key_file, err, err_size) ||
        !check_readable("tls-ca-file", config->tls_ca_file, err, err_size))
        return false;
    if (!check_url("alert-url", config->alert_url, err, err_size) ||
        !check_url("spans-url", config->spans_url, err, err_size) || !check_etcd(config, err, err_size))
        return false;
    if (config->simulate.n > 0 && !config->allow_simulated_faults) {
        snprintf(
            err, err_size,
            "--simulate makes calls to branches fail on purpose: say --allow-simulated-faults if this node "
            "is there for tests, else take the rules out");
        return false;
    }
    if (config->election_ms < 10 * config->heartbeat_ms) {
        snprintf(err, err_size, "--election-ms (%llu) must be at least 10 times --heartbeat-ms (%llu)",
                 (unsigned long long)config->election_ms, (unsigned long long)config->heartbeat_ms);
        return false;
    }
    if (config->name == NULL && asprintf(&config->name, "node-%llu", (unsigned long long)config->id) < 0)
        abort();
    if (!check_listeners("http", &config->http, HTTP_SERVES, err, err_size) ||
        !check_listeners("dtm-http", &config->dtm_http, 0, err, err_size) ||
        !check_listeners("dtm-grpc", &config->dtm_grpc, 0, err, err_size) ||
        !check_listeners("rpc", &config->rpc, RPC_SERVES, err, err_size) ||
        !check_listeners("seata", &config->seata, 0, err, err_size))
        return false;
    if ((config->http_advertise && !check_address("http-advertise", config->http_advertise, err, err_size)) ||
        (config->rpc_advertise && !check_address("rpc-advertise", config->rpc_advertise, err, err_size)) ||
        !check_seata(config, err, err_size))
        return false;
    return check_words(config, err, err_size) && check_members(config, err, err_size);
}
