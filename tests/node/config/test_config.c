/* Claims about options: precedence, ranges, sentences; and about the lines of the log
 * they shape. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/base/address.h"
#include "node/config/config.h"
#include "raftlog/raftlog.h"
#include "text_file.h"

#define BASE     "--id", "2", "--data", "d", "--cluster", "1=a:1,2=b:2,3=c:3", "--insecure"
#define ARGS_MAX 32

/* Run config_load() over arguments that end with NULL. */
static enum config_answer load(struct config *c, char **env, char *err, const char *first, ...)
{
    const char *argv[ARGS_MAX] = {"assentd"};
    int argc = 1;
    va_list args;
    va_start(args, first);
    for (const char *a = first; a != NULL; a = va_arg(args, const char *))
        argv[argc++] = a;
    va_end(args);
    return config_load(c, argc, (char **)(uintptr_t)argv, env, err, CONFIG_ERROR_BYTES);
}

static void defaults_fill_what_is_not_given(void **state)
{
    (void)state;
    struct config c;
    char err[CONFIG_ERROR_BYTES];
    assert_int_equal(load(&c, NULL, err, BASE, NULL), CONFIG_RUN);
    assert_int_equal(c.id, 2);
    assert_string_equal(c.name, "node-2");
    assert_string_equal(c.raft_listen, "b:2");
    assert_int_equal(c.servers_n, 3);
    assert_int_equal(c.servers[2].id, 3);
    assert_string_equal(c.servers[2].address, "c:3");
    assert_true(c.servers[0].voter);
    assert_int_equal(c.heartbeat_ms, 30);
    assert_int_equal(c.election_ms, 300);
    assert_int_equal(c.http.n, 1);
    assert_string_equal(c.http.item[0], "127.0.0.1:8080");
    config_close(&c);
}

static void a_flag_beats_environment_beats_file(void **state)
{
    (void)state;
    char path[] = "/tmp/assent-config-XXXXXX", err[CONFIG_ERROR_BYTES], assignment[] = "ASSENT_HOLD_MS=20";
    char second[] = "ASSENT_HTTP=127.0.0.1:1,127.0.0.1:2", other[] = "ASSENT_SOMETHING_ELSE=1";
    text_file(path,
              "hold-ms: 10\ndrain-ms: 11\nqueue-mb: 12\nrpc: [127.0.0.1:3, '127.0.0.1:4']\njoin: false\n");
    char *env[] = {assignment, second, other, NULL};
    struct config c;
    assert_int_equal(load(&c, env, err, BASE, "--config", path, "--queue-mb", "30", NULL), CONFIG_RUN);
    assert_int_equal(c.queue_mb, 30);
    assert_int_equal(c.hold_ms, 20);
    assert_int_equal(c.drain_ms, 11);
    assert_int_equal(c.http.n, 2);
    assert_string_equal(c.http.item[1], "127.0.0.1:2");
    assert_int_equal(c.rpc.n, 2);
    assert_string_equal(c.rpc.item[1], "127.0.0.1:4");
    config_close(&c);
    unlink(path);
}

static void an_address_may_say_what_it_serves(void **state)
{
    (void)state;
    char path[] = "/tmp/assent-config-XXXXXX", err[CONFIG_ERROR_BYTES];
    char list[] = "ASSENT_HTTP=127.0.0.1:1=public,metrics,127.0.0.1:2,127.0.0.1:3=operator";
    text_file(path, "rpc: [127.0.0.1:4=public, operator, '127.0.0.1:5']\n");
    char *env[] = {list, NULL};
    struct config c, other;
    assert_int_equal(load(&c, env, err, BASE, "--config", path, NULL), CONFIG_RUN);
    assert_int_equal(c.http.n, 3);
    assert_string_equal(c.http.item[0], "127.0.0.1:1");
    assert_int_equal(c.http.serves[0], SERVES_PUBLIC | SERVES_METRICS);
    assert_int_equal(c.http.serves[1], 0);
    assert_int_equal(c.http.serves[2], SERVES_OPERATOR);
    assert_int_equal(c.rpc.n, 2);
    assert_int_equal(c.rpc.serves[0], SERVES_PUBLIC | SERVES_OPERATOR);
    assert_string_equal(c.rpc.item[1], "127.0.0.1:5");
    assert_int_equal(load(&other, NULL, err, BASE, "--http", "127.0.0.1:1=public", "--config", path, NULL),
                     CONFIG_RUN);
    config_differences(&c, &other, err, sizeof err);
    assert_string_equal(err, "http");
    config_close(&c);
    config_close(&other);
    unlink(path);
}

static void values_are_taken_as_people_type_them(void **state)
{
    (void)state;
    char path[] = "/tmp/assent-config-XXXXXX", url[] = "@/tmp/assent-url-XXXXXX", err[CONFIG_ERROR_BYTES];
    char *env[] = {"ASSENT_CALL_DENY=10.0.0.0/8, 10.1.0.0/16\r", "ASSENT_HOST=h\r", "ASSENT_DRAIN_MS= 2s",
                   NULL};
    text_file(path, "Http_Idle_S: 1h\nqueue-mb: 2 GiB\nlog-level: WARN\nlog-format: Text\nhttp: a:1=Public\n"
                    "cluster: 1 = a:1, 2 = b:2\ncall-etcd: [e:1, 'HTTPS://f:2/']\n");
    text_file(url + 1, "\xef\xbb\xbfhttp://u:p@proxy:3128\r\n");
    struct config c;
    assert_int_equal(load(&c, env, err, "--id", "2", "--data", "d", "--insecure=TRUE", "--join=no",
                          "--config", path, "--call-proxy", url, NULL),
                     CONFIG_RUN);
    assert_int_equal(c.http_idle_s, 3600);
    assert_int_equal(c.queue_mb, 2048);
    assert_int_equal(c.drain_ms, 2000);
    assert_true(c.insecure && !c.join);
    assert_int_equal(c.http.serves[0], SERVES_PUBLIC);
    assert_string_equal(c.log_level, "warning");
    assert_string_equal(c.log_format, "text");
    assert_string_equal(c.raft_listen, "b:2");
    assert_string_equal(c.host, "h");
    assert_string_equal(c.call_deny.item[1], "10.1.0.0/16");
    assert_string_equal(c.call_proxy, "http://u:p@proxy:3128");
    assert_string_equal(c.call_etcd.item[0], "http://e:1");
    assert_string_equal(c.call_etcd.item[1], "https://f:2");
    config_close(&c);
    unlink(path);
    unlink(url + 1);
}

static void null_sets_nothing(void **state)
{
    (void)state;
    char path[] = "/tmp/assent-config-XXXXXX", err[CONFIG_ERROR_BYTES];
    text_file(path, "name: null\nhold-ms: ~\nhttp:\ncall-deny: [NULL]\nhost: !!null ''\njoin:\n"
                    "cluster-name: 'null'\njwt-issuer: !!str null\n---\n");
    struct config c;
    assert_int_equal(load(&c, NULL, err, BASE, "--config", path, NULL), CONFIG_RUN);
    assert_string_equal(c.name, "node-2");
    assert_int_equal(c.hold_ms, 3000);
    assert_string_equal(c.http.item[0], "127.0.0.1:8080");
    assert_int_equal(c.call_deny.n, 0);
    assert_null(c.host);
    assert_string_equal(c.cluster_name, "null");
    assert_string_equal(c.jwt_issuer, "null");
    config_close(&c);
    unlink(path);
}

static void zero_is_a_value_like_any_other(void **state)
{
    (void)state;
    char path[] = "/tmp/assent-config-XXXXXX", err[CONFIG_ERROR_BYTES];
    text_file(path, "drain-ms: 0\n");
    struct config c;
    assert_int_equal(load(&c, NULL, err, BASE, "--config", path, "--hold-ms", "0", NULL), CONFIG_RUN);
    assert_int_equal(c.hold_ms, 0);
    assert_int_equal(c.drain_ms, 0);
    config_close(&c);
    unlink(path);
}

static void mistakes_get_a_sentence(void **state)
{
    (void)state;
    static const struct {
        const char *args[6], *part;
    } rows[] = {
        {{"--nonsense", "1"}, "there is no option '--nonsense'"},
        {{"--hold-ms"}, "a value is missing"},
        {{"--hold-ms", "x"}, "--hold-ms takes a whole number from 0 to 60000"},
        {{"--hold-ms", "60001"}, "not '60001'"},
        {{"--hold-ms", "-1"}, "not '-1'"},
        {{"--hold-ms", "1", "--hold-ms", "2"}, "given twice"},
        {{"--hold-ms", "2m"}, "0 to 60000 ms (or a duration such as 30s), not '2m'"},
        {{"--alert-url", "@/nonexistent/url"}, "--alert-url: /nonexistent/url: No such file"},
        {{"--call-etcd", "e"}, "--call-etcd takes one http://HOST:PORT"},
        {{"--call-etcd-login-file", "/dev/null"}, "needs --call-etcd"},
        {{"stray"}, "'stray' is not an option"},
        {{"--http", "nowhere"}, "--http takes host:port"},
        {{"--rpc", "a:99999"}, "--rpc takes host:port"},
        {{"--http", "a:1=all"}, "--http a:1 may serve public, operator, metrics and dtm, not 'all'"},
        {{"--http", "a:1="}, "not ''"},
        {{"--http", "a:1=public,"}, "not ''"},
        {{"--http", "public"}, "--http takes host:port"},
        {{"--rpc", "a:1=metrics"}, "--rpc a:1 may serve public and operator, not 'metrics'"},
        {{"--dtm-http", "a:1=dtm"}, "--dtm-http takes host:port"},
        {{"--seata-advertise", "assent-0.assent.production.svc.local.com:8091"},
         "--seata-advertise takes 44 bytes at most, not 45"},
        {{"--seata-nacos", "nacos:8848"}, "--seata-nacos needs --seata too"},
        {{"--http-advertise", "x"}, "--http-advertise takes host:port"},
        {{"--log-format", "xml"}, "json or text"},
        {{"--log-level", "loud"}, "debug, info, warning or error"},
        {{"--heartbeat-ms", "100", "--election-ms", "900"}, "at least 10 times"},
        {{"--name", ""}, "--name takes 1 to 128 bytes"},
        {{"--name", "two\nlines"}, "control characters"},
        {{"--config", "/nonexistent/file"}, "cannot read /nonexistent/file"},
        {{"--tls-ca-file", "/nonexistent/ca"}, "--tls-ca-file /nonexistent/ca: No such file"},
        {{"--tls-call-cert-file", "/dev/null"}, "--tls-call-cert-file needs --tls-call-key-file too"},
        {{"--tls-call-key-file", "/dev/null"}, "--tls-call-key-file needs --tls-call-cert-file too"},
        {{"--http-advertise", "my host:80"}, "--http-advertise takes host:port, not 'my host:80'"},
        {{"--cluster-name", ""}, "--cluster-name takes 1 to 128 bytes"},
        {{"--branch-timeout-ms", "0"}, "--branch-timeout-ms takes a whole number from 1"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct config c;
        char err[CONFIG_ERROR_BYTES] = "";
        assert_int_equal(load(&c, NULL, err, BASE, rows[i].args[0], rows[i].args[1], rows[i].args[2],
                              rows[i].args[3], rows[i].args[4], NULL),
                         CONFIG_ERROR);
        assert_non_null(strstr(err, rows[i].part));
        config_close(&c);
    }
}

static void what_is_required_is_asked_for(void **state)
{
    (void)state;
    struct config c;
    char err[CONFIG_ERROR_BYTES];
    assert_int_equal(load(&c, NULL, err, NULL), CONFIG_ERROR);
    assert_string_equal(err, "--id and --data are required: the number of this node and its data directory");
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, "--data", "d", NULL), CONFIG_ERROR);
    assert_string_equal(err, "--id is required: the number of this node");
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, "--id", "1", NULL), CONFIG_ERROR);
    assert_string_equal(err, "--data is required: the data directory of this node");
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, "--id", "1", "--data", "d", "--cluster", "1=a:1", NULL),
                     CONFIG_ERROR);
    assert_non_null(
        strstr(err, "give it --tls-cert-file, --tls-key-file, --peer-ca-file and --admin-token-file ("));
    assert_non_null(strstr(err, "--insecure"));
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, "--id", "1", "--data", "d", "--cluster", "1=a:1", "--tls-key-file",
                          "k", "--admin-token-file", "t", NULL),
                     CONFIG_ERROR);
    assert_non_null(strstr(err, "give it --tls-cert-file and --peer-ca-file ("));
    config_close(&c);
    assert_int_equal(
        load(&c, NULL, err, "--id", "4", "--data", "d", "--cluster", "1=a:1", "--insecure", NULL),
        CONFIG_ERROR);
    assert_non_null(strstr(err, "--cluster must name this node"));
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, "--id", "4", "--data", "d", "--join", "--insecure", NULL),
                     CONFIG_ERROR);
    assert_non_null(strstr(err, "--raft-listen"));
    config_close(&c);
    assert_int_equal(
        load(&c, NULL, err, "--id", "4", "--data", "d", "--join", "--insecure", "--raft-listen", "h:1", NULL),
        CONFIG_RUN);
    config_close(&c);
}

static void a_certificate_needs_its_key(void **state)
{
    (void)state;
    static const struct {
        const char *given, *says;
    } rows[] = {{"--tls-cert-file", "--tls-cert-file needs --tls-key-file too"},
                {"--tls-key-file", "--tls-key-file needs --tls-cert-file too"},
                {"--tls-client-ca-file", "--tls-client-ca-file needs --tls-cert-file too"}};
    struct config c;
    char err[CONFIG_ERROR_BYTES];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(load(&c, NULL, err, BASE, rows[i].given, "f", NULL), CONFIG_ERROR);
        assert_string_equal(err, rows[i].says);
        config_close(&c);
    }
    assert_int_equal(load(&c, NULL, err, BASE, "--tls-cert-file", "f", "--tls-key-file", "g", NULL),
                     CONFIG_RUN);
    config_close(&c);
}

static void links_know_three_modes(void **state)
{
    (void)state;
#define PAIR "--tls-cert-file", "f", "--tls-key-file", "g"
    static const struct {
        const char *flags[8], *peer, *rpc, *says;
    } rows[] = {
        {{NULL}, "off", "off", NULL},
        {{PAIR}, "off", "both", NULL},
        {{PAIR, "--peer-tls", "both", "--peer-ca-file", "h"}, "both", "both", NULL},
        {{PAIR, "--peer-tls", "required", "--tls-client-ca-file", "h"}, "required", "both", NULL},
        {{PAIR, "--rpc-tls", "required"}, "off", "required", NULL},
        {{PAIR, "--peer-tls", "both"}, NULL, NULL, "--peer-tls both needs --peer-ca-file"},
        {{"--peer-tls", "required"}, NULL, NULL, "--peer-tls required needs --tls-cert-file"},
        {{"--rpc-tls", "both"}, NULL, NULL, "--rpc-tls both needs --tls-cert-file"},
        {{PAIR, "--rpc-tls", "on"}, NULL, NULL, "--rpc-tls takes off, both or required, not 'on'"},
    };
    struct config c;
    char err[CONFIG_ERROR_BYTES];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *const *f = rows[i].flags;
        enum config_answer answer =
            load(&c, NULL, err, BASE, f[0], f[1], f[2], f[3], f[4], f[5], f[6], f[7], NULL);
        assert_int_equal(answer, rows[i].says == NULL ? CONFIG_RUN : CONFIG_ERROR);
        if (rows[i].says != NULL)
            assert_non_null(strstr(err, rows[i].says));
        else
            assert_true(strcmp(c.peer_tls, rows[i].peer) == 0 && strcmp(c.rpc_tls, rows[i].rpc) == 0);
        config_close(&c);
    }
}

static void what_is_for_tests_is_refused_elsewhere(void **state)
{
    (void)state;
    struct config c;
    char err[CONFIG_ERROR_BYTES];
    assert_int_equal(
        load(&c, NULL, err, "--id", "1", "--data", "d", "--cluster", "1=a:1", "--branch-insecure", NULL),
        CONFIG_ERROR);
    assert_string_equal(err, "--branch-insecure is for tests: it needs --insecure too");
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, "--id", "1", "--data", "d", "--cluster", "1=a:1", "--simulate",
                          "fault=refuse", "--allow-simulated-faults", NULL),
                     CONFIG_ERROR);
    assert_string_equal(err, "--simulate is for tests: it needs --insecure too");
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, BASE, "--simulate", "fault=refuse", NULL), CONFIG_ERROR);
    assert_non_null(strstr(err, "--allow-simulated-faults"));
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, BASE, "--simulate", "fault=refuse,op=try", "--simulate",
                          "fault=crash", "--allow-simulated-faults", "--branch-insecure", NULL),
                     CONFIG_RUN);
    assert_int_equal(c.simulate.n, 2);
    assert_true(c.branch_insecure);
    config_close(&c);
}

/* Rules hold commas, so in the environment they are separated by semicolons. */
static void rules_come_from_the_environment_too(void **state)
{
    (void)state;
    struct config c;
    char err[CONFIG_ERROR_BYTES];
    char *env[] = {"ASSENT_SIMULATE=fault=refuse,op=try;fault=crash,count=1",
                   "ASSENT_BRANCH_SECRET=http://a=/k/a,http://b=/k/b", "ASSENT_ALLOW_SIMULATED_FAULTS=yes",
                   NULL};
    assert_int_equal(load(&c, env, err, BASE, NULL), CONFIG_RUN);
    assert_int_equal(c.simulate.n, 2);
    assert_string_equal(c.simulate.item[0], "fault=refuse,op=try");
    assert_string_equal(c.simulate.item[1], "fault=crash,count=1");
    assert_int_equal(c.branch_secret.n, 2);
    assert_string_equal(c.branch_secret.item[1], "http://b=/k/b");
    config_close(&c);
}

static void names_of_dtm_are_taken_when_asked_for(void **state)
{
    (void)state;
    char path[] = "/tmp/assent-config-XXXXXX", err[CONFIG_ERROR_BYTES];
    text_file(path, "dtm-environment: true\ndtm-timeout-to-fail-s: 50\n");
    char *env[] = {"RETRY_INTERVAL=20",
                   "TIMEOUT_TO_FAIL=60",
                   "REQUEST_TIMEOUT=5",
                   "HTTP_PORT=36789",
                   "ALERT_WEB_HOOK=http://h/alert",
                   "ALERT_RETRY_LIMIT=7",
                   "LOG_LEVEL=warn",
                   "STORE_DRIVER=mysql",
                   "ASSENT_DTM_REQUEST_TIMEOUT_S=4",
                   NULL};
    struct config c;
    assert_int_equal(load(&c, env, err, BASE, "--alert-after", "2", "--config", path, NULL), CONFIG_RUN);
    assert_int_equal(c.dtm_retry_interval_s, 20);
    assert_int_equal(c.dtm_timeout_to_fail_s, 50); /* the file's */
    assert_int_equal(c.dtm_request_timeout_s, 4);  /* our own name */
    assert_int_equal(c.alert_after, 2);            /* the flag */
    assert_int_equal(c.dtm_http.n, 1);
    assert_string_equal(c.dtm_http.item[0], "0.0.0.0:36789");
    assert_string_equal(c.alert_url, "http://h/alert");
    assert_string_equal(c.log_level, "warning");
    config_close(&c);
    unlink(path);
    assert_int_equal(load(&c, env, err, BASE, NULL), CONFIG_RUN); /* nobody asked */
    assert_int_equal(c.dtm_retry_interval_s, 10);
    assert_int_equal(c.dtm_http.n, 0);
    assert_null(c.alert_url);
    assert_string_equal(c.log_level, "info");
    config_close(&c);
    char *empty[] = {"ALERT_WEB_HOOK=", NULL};
    assert_int_equal(load(&c, empty, err, BASE, "--dtm-environment", NULL), CONFIG_RUN);
    assert_null(c.alert_url);
    config_close(&c);
}

static void a_mistake_in_a_name_of_dtm_says_where_it_is(void **state)
{
    (void)state;
    static const struct {
        char *assignment;
        const char *part;
    } rows[] = {
        {"HTTP_PORT=0", "environment (HTTP_PORT): a port is 1 to 65535, not '0'"},
        {"HTTP_PORT=65536", "environment (HTTP_PORT)"},
        {"HTTP_PORT=localhost:1", "environment (HTTP_PORT)"},
        {"RETRY_INTERVAL=soon", "environment (RETRY_INTERVAL): --dtm-retry-interval-s"},
        {"LOG_LEVEL=loud", "--log-level"},
        {"ALERT_WEB_HOOK=h/alert", "--alert-url"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct config c;
        char err[CONFIG_ERROR_BYTES], *env[] = {rows[i].assignment, NULL};
        assert_int_equal(load(&c, env, err, BASE, "--dtm-environment", NULL), CONFIG_ERROR);
        assert_non_null(strstr(err, rows[i].part));
        config_close(&c);
    }
}

static void clusters_are_checked(void **state)
{
    (void)state;
    static const char *const bad[] = {"1=a:1,1=b:2", "a:1",   "0=a:1",        "1=a",
                                      "1=",          "x=a:1", "1=a:1,,2=b:2", "1=a:1,"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct config c;
        char err[CONFIG_ERROR_BYTES] = "";
        assert_int_equal(
            load(&c, NULL, err, "--id", "1", "--data", "d", "--insecure", "--cluster", bad[i], NULL),
            CONFIG_ERROR);
        assert_non_null(strstr(err, "--cluster"));
        config_close(&c);
    }
}

static void files_are_checked(void **state)
{
    (void)state;
    static const struct {
        const char *text, *part;
    } rows[] = {
        {"hold-ms: 1\nnonsense: 2\n", "line 2: there is no option 'nonsense'"},
        {"hold-ms: [1, 2]\n", "'hold-ms' takes a single value"},
        {"hold-ms: {a: 1}\n", "'hold-ms' takes a single value"},
        {"- a\n- b\n", "takes a single value"},
        {"just text\n", "must be a map"},
        {"hold-ms: 1\nhold-ms: 2\n", "given twice"},
        {"hold-ms: soon\n", "line 1: --hold-ms takes a whole number"},
        {"hold-ms: 'open\n", "not YAML"},
        {"hold-ms:\u00a01\n", "(line 1 has a no-break space)"},
        {"join: no\nhold-ms\uff1a1\n", "(line 2 has a full-width colon)"},
        {"config: other\n", "there is no option 'config'"},
        {"join: perhaps\n", "takes true or false"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char path[] = "/tmp/assent-config-XXXXXX", err[CONFIG_ERROR_BYTES] = "";
        text_file(path, "%s", rows[i].text);
        struct config c;
        assert_int_equal(load(&c, NULL, err, BASE, "--config", path, NULL), CONFIG_ERROR);
        assert_non_null(strstr(err, rows[i].part));
        config_close(&c);
        unlink(path);
    }
}

static void help_and_version_are_answers(void **state)
{
    (void)state;
    struct config c;
    char err[CONFIG_ERROR_BYTES];
    assert_int_equal(load(&c, NULL, err, "--help", NULL), CONFIG_HELP);
    config_close(&c);
    assert_int_equal(load(&c, NULL, err, "--id", "1", "--version", NULL), CONFIG_VERSION);
    config_close(&c);
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    config_help(out);
    config_manual(out);
    fclose(out);
    assert_non_null(strstr(text, "--http-idle-s"));
    const char *first = strstr(text, "\nEssentials of a secured cluster:\n  --id ");
    assert_non_null(first);
    uint32_t essentials = 0;
    for (const char *at = first, *end = strstr(first, "\n\n"); (at = strstr(at + 1, "\n  --")) < end;)
        essentials++;
    assert_int_equal(essentials, 10);
    assert_non_null(strstr(text, "| `http-idle-s` | 1 to 86400 s | 75 |"));
    free(text);
}

static void internal_options_are_accepted_but_not_listed(void **state)
{
    (void)state;
    static const char *const flags[] = {
        "--inflight-entries",     "--snapshot-trailing", "--snapshot-chunk-kb", "--snapshot-log-mb",
        "--snapshot-log-entries", "--log-map-gb",        "--log-presize-mb",    "--branch-report-lazy-ms",
        "--rpc-inflight",         "--event-heartbeat-ms"};
    char *text = NULL, err[CONFIG_ERROR_BYTES];
    size_t size;
    FILE *out = open_memstream(&text, &size);
    config_help(out);
    config_manual(out);
    fclose(out);
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        struct config c;
        assert_null(strstr(text, flags[i] + 2));
        assert_int_equal(load(&c, NULL, err, BASE, flags[i], "128", NULL), CONFIG_RUN);
        config_close(&c);
    }
    free(text);
}

/* Whoever opens a log without a configuration gets what a node gets. */
static void the_log_has_the_same_defaults(void **state)
{
    (void)state;
    struct config c;
    struct raftlog_config log;
    char err[CONFIG_ERROR_BYTES];
    assert_int_equal(load(&c, NULL, err, BASE, NULL), CONFIG_RUN);
    raftlog_config_init(&log);
    assert_int_equal(log.heartbeat_ms, c.heartbeat_ms);
    assert_int_equal(log.election_ms, c.election_ms);
    assert_int_equal(log.inflight_entries, c.inflight_entries);
    assert_int_equal(log.max_skew_us, c.max_skew_ms * 1000);
    assert_int_equal(log.snapshot_log_bytes, c.snapshot_log_mb << 20);
    assert_int_equal(log.snapshot_log_entries, c.snapshot_log_entries);
    assert_int_equal(log.snapshot_trailing, c.snapshot_trailing);
    assert_int_equal(log.snapshot_chunk_bytes, c.snapshot_chunk_kb << 10);
    assert_int_equal(log.disk_map_bytes, c.log_map_gb << 30);
    assert_int_equal(log.disk_presize_bytes, c.log_presize_mb << 20);
    assert_int_equal(log.queue_bytes_max, c.queue_mb << 20);
    assert_int_equal(log.min_free_bytes, c.min_free_mb << 20);
    config_close(&c);
}

static void addresses_are_taken_apart(void **state)
{
    (void)state;
    char host[32], out[64];
    uint16_t port;
    assert_true(address_split("10.0.0.1:80", host, sizeof host, &port));
    assert_string_equal(host, "10.0.0.1");
    assert_int_equal(port, 80);
    assert_true(address_split("[::1]:8080", host, sizeof host, &port));
    assert_string_equal(host, "::1");
    static const char *const bad[] = {
        "",      ":80",   "host",  "host:",        "host:x",      "host:65536", "::1:80",
        "[]:1",  "h:1 ",  "a b:1", " h:1",         "a..b:1",      ".a:1",       ".:1",
        "a/b:1", "u@h:1", "h\n:1", "[a::b:c:x]:1", "[:]:1",       "[::1%]:1",   "[h:1",
        "h]:1",  "(h):1", "a,b:1", "a=b:1",        "h\xc3\xa9:1", "[::1 ]:1",   "http://h:1"};
    static const char *const good[] = {
        "localhost:0",      "a.b.example.:1",      "node_1:1",    "127.1:1", "x--1.y-:65535",
        "[fe80::1%eth0]:1", "[::ffff:10.0.0.1]:1", "[10.0.0.1]:1"};
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++)
        assert_true(address_split(good[i], host, sizeof host, &port));
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert_false(address_split(bad[i], host, sizeof host, &port));
    address_advertise("a:1", "b", "0.0.0.0:2", out, sizeof out);
    assert_string_equal(out, "a:1");
    address_advertise(NULL, "b", "0.0.0.0:2", out, sizeof out);
    assert_string_equal(out, "b:2");
    address_advertise(NULL, "::1", "[::]:2", out, sizeof out);
    assert_string_equal(out, "[::1]:2");
    address_advertise(NULL, NULL, "0.0.0.0:2", out, sizeof out);
    assert_string_equal(out, "0.0.0.0:2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(defaults_fill_what_is_not_given),
        cmocka_unit_test(a_flag_beats_environment_beats_file),
        cmocka_unit_test(an_address_may_say_what_it_serves),
        cmocka_unit_test(values_are_taken_as_people_type_them),
        cmocka_unit_test(null_sets_nothing),
        cmocka_unit_test(zero_is_a_value_like_any_other),
        cmocka_unit_test(mistakes_get_a_sentence),
        cmocka_unit_test(what_is_required_is_asked_for),
        cmocka_unit_test(a_certificate_needs_its_key),
        cmocka_unit_test(links_know_three_modes),
        cmocka_unit_test(what_is_for_tests_is_refused_elsewhere),
        cmocka_unit_test(rules_come_from_the_environment_too),
        cmocka_unit_test(names_of_dtm_are_taken_when_asked_for),
        cmocka_unit_test(a_mistake_in_a_name_of_dtm_says_where_it_is),
        cmocka_unit_test(clusters_are_checked),
        cmocka_unit_test(files_are_checked),
        cmocka_unit_test(help_and_version_are_answers),
        cmocka_unit_test(internal_options_are_accepted_but_not_listed),
        cmocka_unit_test(the_log_has_the_same_defaults),
        cmocka_unit_test(addresses_are_taken_apart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
