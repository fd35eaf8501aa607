/* assentd: reads what it is told, runs one node until it is asked to stop. */
#include <dlfcn.h>
#include <getopt.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/codec/bytes.h"
#include "common/descriptors.h"
#include "common/system_ca.h"
#include "common/version.h"
#include "node/base/json_room.h"
#include "node/console/console.h"
#include "node/databases/conn.h"
#include "node/dev_command.h"
#include "node/executor/brokers/brokers.h"
#include "node/exhaustion.h"
#include "node/node.h"
#include "node/notify.h"
#include "node/reload.h"
#include "node/replica/backup.h"
#include "node/replica/restore_files.h"
#include "node/replica/restore_report.h"
#include "node/replica/verify.h"
#include "node/validate.h"

extern char **environ;

#define EXIT_USAGE 64 /* sysexits: EX_USAGE */

/* The features are those that depend on what the build found. */
static void print_version(void)
{
    const struct {
        const char *name;
        bool built;
    } features[] = {
        {"postgresql", conn_postgresql != NULL},
        {"mariadb", conn_mariadb != NULL},
        {"charts", console_find(bytes_of(CONSOLE_BASE "chart.min.js")) != NULL},
        {"kafka", brokers_has_driver(BROKER_KIND_KAFKA)},
        {"rabbitmq", brokers_has_driver(BROKER_KIND_RABBITMQ)},
#ifdef ASSENT_TEST_HOOKS
        {"test-hooks", true},
#endif
    };
    bool any = false;
    printf("assentd %s\ncommit: %s\nfeatures:", ASSENT_VERSION, version_commit);
    for (size_t i = 0; i < sizeof features / sizeof features[0]; i++) {
        if (features[i].built)
            printf(" %s", features[i].name);
        any |= features[i].built;
    }
    puts(any ? "" : " none");
}

/* ---- assentd recover ---- */

static void recover_help(FILE *out)
{
    fputs("assentd recover: make a surviving node the only voter of its cluster, after the\n"
          "majority was lost PERMANENTLY\n\n"
          "  assentd recover --id ID --data DIR --raft-address HOST:PORT\n"
          "                  --accept-lost-entries\n\n"
          "Stop the node first. Committed entries that it does not have are lost, so choose\n"
          "the survivor with the highest assent_raft_last_index in its metrics. The other\n"
          "nodes are rejected from then on: wipe them and add them again under new ids.\n"
          "The cluster starts closed, as after 'assentd restore'.\n",
          out);
}

static int recover(int argc, char **argv)
{
    static const struct option longs[] = {{"id", required_argument, NULL, 'i'},
                                          {"data", required_argument, NULL, 'd'},
                                          {"raft-address", required_argument, NULL, 'r'},
                                          {"accept-lost-entries", no_argument, NULL, 'a'},
                                          {"help", no_argument, NULL, 'h'},
                                          {0}};
    unsigned long long id = 0;
    const char *data = NULL, *address = NULL;
    bool accepted = false;
    for (int c; (c = getopt_long(argc, argv, "h", longs, NULL)) != -1;) {
        char *end = NULL;
        switch (c) {
        case 'i':
            id = strtoull(optarg, &end, 10);
            id = *end == 0 ? id : 0;
            break;
        case 'd':
            data = optarg;
            break;
        case 'r':
            address = optarg;
            break;
        case 'a':
            accepted = true;
            break;
        case 'h':
            recover_help(stdout);
            return EXIT_SUCCESS;
        default:
            return EXIT_USAGE;
        }
    }
    if (id == 0 || data == NULL || address == NULL || !accepted || optind < argc) {
        recover_help(stderr);
        fprintf(stderr,
                "\nassentd: --id, --data, --raft-address and --accept-lost-entries are all required\n");
        return EXIT_USAGE;
    }
    char err[512] = "";
    int status = raftlog_recover(data, id, address, err, sizeof err);
    if (status == ASSENT_OK)
        status = restore_files_write_token(data, err, sizeof err);
    if (status == ASSENT_OK)
        status = backup_give_to_owner(data, err, sizeof err);
    if (status != ASSENT_OK) {
        fprintf(stderr, "assentd: recover failed: %s\n", err[0] ? err : assent_error_sentence(status));
        return EXIT_FAILURE;
    }
    printf("Node %llu is the only voter of its cluster now.  Start it with --cluster %llu=%s, then add fresh "
           "nodes.\n"
           "Nodes of the lost majority are refused for ever: wipe them and give them new ids.\n",
           id, id, address);
    restore_print_closure(data);
    puts("Then follow 'assentctl restore verify'.");
    return EXIT_SUCCESS;
}

/* ---- assentd check ---- */

static int report_check(bool is_valid)
{
    fprintf(stderr, "assentd: the configuration is %s\n", is_valid ? "valid" : "not valid");
    return is_valid ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int check_config(const struct config *config)
{
    char err[CONFIG_ERROR_BYTES];
    const bool is_valid = validate_config(config, environ, err, sizeof err);
    if (!is_valid)
        fprintf(stderr, "assentd: %s\n", err);
    return report_check(is_valid);
}

/* ---- assentd ---- */

struct process {
    struct node node; /* large */
    struct notify notify;
    struct reload reload;
};

static void on_signal(uv_signal_t *signal, int number)
{
    struct process *p = signal->data;
    if (node_stops(&p->node) && p->node.config->development)
        return; /* it stops quickly, and may have a temporary directory to remove */
    if (node_stops(&p->node)) {
        log_write(&p->node.logger, LOG_WARNING, "killed", "signal=%d reason=asked twice to stop", number);
        _Exit(128 + number);
    }
    notify_stopping(&p->notify);
    node_stop(&p->node);
}

static void on_reload(uv_signal_t *signal, int number)
{
    struct process *p = signal->data;
    (void)number;
    if (node_stops(&p->node))
        return;
    notify_reloading(&p->notify);
    reload_node(&p->reload, &p->node);
    notify_ready(&p->notify);
}

/* Many connections need many descriptors; the hard limit is the administrator's word. */
static void raise_file_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        setrlimit(RLIMIT_NOFILE, &limit);
    }
}

/* `dev` is NULL unless it is a development node. */
static int run(const struct config *config, int argc, char **argv, struct dev_command *dev)
{
    static struct process process; /* the only one */
    uv_loop_t loop;
    static const struct {
        int number;
        uv_signal_cb cb;
    } numbers[] = {{SIGTERM, on_signal}, {SIGINT, on_signal}, {SIGHUP, on_reload}};
    uv_signal_t signals[3];
    char err[CONFIG_ERROR_BYTES];
    signal(SIGPIPE, SIG_IGN);
    raise_file_limit();
    if (descriptors_read_limit() < DESCRIPTORS_MIN) {
        fprintf(stderr,
                "assentd: the hard limit of %u open files is too low: a node needs at least %u "
                "(LimitNOFILE, ulimit -Hn)\n",
                descriptors_read_limit(), DESCRIPTORS_MIN);
        return EXIT_FAILURE;
    }
    exhaustion_watch((struct log){
        .fd = STDERR_FILENO, .json = strcmp(config->log_format, "json") == 0, .node = config->id});
    uv_loop_init(&loop);
    int opened = node_open(&process.node, &loop, config, err, sizeof err);
    if (opened != ASSENT_OK) {
        char cause[512];
        const bool exhausted = exhaustion_explain(err, cause, sizeof cause);
        fprintf(stderr, "assentd: %s\n", exhausted ? cause : err);
        uv_loop_close(&loop);
        /* Who starts us again must be able to tell a damaged log from a port in use. */
        return opened == ASSENT_CORRUPT && !exhausted ? NODE_EXIT_BROKEN : EXIT_FAILURE;
    }
    notify_open(&process.notify, &loop, environ);
    process.reload = (struct reload){argc, argv, environ};
    /* Without anything to read again SIGHUP ends the process, as at the end of a terminal. */
    const int n = reload_has_use(config) || notify_wanted(&process.notify) || dev != NULL ? 3 : 2;
    for (int i = 0; i < n; i++) {
        uv_signal_init(&loop, &signals[i]);
        signals[i].data = &process;
        uv_signal_start(&signals[i], dev != NULL ? on_signal : numbers[i].cb, numbers[i].number);
        uv_unref((uv_handle_t *)&signals[i]);
    }
    if (dev != NULL)
        dev_command_attach(dev, &process.node);
    notify_ready(&process.notify);
    uv_run(&loop, UV_RUN_DEFAULT);
    node_close(&process.node);
    if (dev != NULL)
        dev_command_close(dev); /* while signals are still handled */
    for (int i = 0; i < n; i++)
        uv_close((uv_handle_t *)&signals[i], NULL);
    if (dev != NULL)
        signal(SIGTERM, SIG_IGN); /* its input may end now */
    notify_close(&process.notify);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    return EXIT_SUCCESS;
}

static int run_development(int argc, char **argv)
{
    static struct dev_command dev;
    struct config config;
    char err[CONFIG_ERROR_BYTES] = "";
    const enum config_answer answer = dev_command_open(&dev, &config, argc, argv, err, sizeof err);
    int status = answer == CONFIG_ERROR ? EXIT_USAGE : EXIT_SUCCESS;
    if (answer == CONFIG_ERROR)
        fprintf(stderr, "assentd: %s\n", err);
    if (answer == CONFIG_RUN)
        status = run(&config, argc, argv, &dev);
    dev_command_close(&dev);
    config_close(&config);
    return dev.has_failed ? EXIT_FAILURE : status;
}

/* Detached threads of MariaDB connections may still be in OpenSSL when the process exits, so it must not
 * free its state then.  Only other libraries link it, and this has to precede their first use of it. */
static void disable_openssl_cleanup(void)
{
    const uint64_t no_atexit = 0x00080000; /* OPENSSL_INIT_NO_ATEXIT */
    int (*init)(uint64_t, const void *);
    *(void **)&init = dlsym(RTLD_DEFAULT, "OPENSSL_init_crypto");
    if (init != NULL)
        (void)init(no_atexit, NULL);
}

/* The libraries of `make dist` look for these files where Debian has them.  Variables reach those that have no
 * option for it, and precede all threads.  Those that the user has set stay. */
static void locate_library_files(void)
{
    char program[PATH_MAX] = "", plugins[PATH_MAX + 32];
    if (readlink("/proc/self/exe", program, sizeof program - 1) <= 0)
        return;
    snprintf(plugins, sizeof plugins, "%s/../lib/assent/mariadb", dirname(program));
    if (access(plugins, X_OK) != 0)
        return;
    setenv("MARIADB_PLUGIN_DIR", plugins, 0);
    setenv("SSL_CERT_FILE", system_ca_find_file(), 0);
}

int main(int argc, char **argv)
{
    exhaustion_watch((struct log){.fd = STDERR_FILENO});
    locate_library_files();
    disable_openssl_cleanup();
    if (argc > 1 && strcmp(argv[1], "recover") == 0)
        return recover(argc - 1, argv + 1);
    if (argc > 1 && strcmp(argv[1], "restore") == 0)
        return backup_restore_main(argc - 1, argv + 1, environ);
    if (argc > 1 && strcmp(argv[1], "verify") == 0)
        return verify_run_command(argc - 1, argv + 1);
    if (argc > 1 && strcmp(argv[1], "manual") == 0) {
        config_manual(stdout);
        return EXIT_SUCCESS;
    }
    json_room_install();
    if (argc > 1 && strcmp(argv[1], "dev") == 0)
        return run_development(argc - 1, argv + 1);
    struct config config;
    char err[CONFIG_ERROR_BYTES] = "";
    int status = EXIT_SUCCESS;
    const bool checks = argc > 1 && strcmp(argv[1], "check") == 0;
    switch (config_load(&config, argc - checks, argv + checks, environ, err, sizeof err)) {
    case CONFIG_HELP:
        config_help(stdout);
        break;
    case CONFIG_VERSION:
        print_version();
        break;
    case CONFIG_ERROR:
        fprintf(stderr, "assentd: %s\n", err);
        status = checks ? report_check(false) : EXIT_USAGE;
        break;
    case CONFIG_RUN:
        status = checks ? check_config(&config) : run(&config, argc, argv, NULL);
        break;
    }
    config_close(&config);
    return status;
}
