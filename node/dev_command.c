/* `assentd dev`; see dev_command.h. */
#include "node/dev_command.h"

#include <getopt.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/directory.h"
#include "common/value.h"
#include "node/api/http/http.h"
#include "node/api/rpc/rpc.h"
#include "node/leader/development/development.h"
#include "node/node.h"

static constexpr uint16_t HTTP_PORT = 8080;
static constexpr uint16_t RPC_PORT = 7080;

static void print_help(void)
{
    (void)fputs("assentd dev: run one node for development and tests\n\n"
                "  assentd dev [--data DIR] [--port N] [--json] [--until-stdin-closes]\n\n"
                "  --data DIR            Keep the state in this directory. Default: a temporary\n"
                "                        one, which is removed at the end.\n"
                "  --port N              HTTP port on 127.0.0.1; 0 takes a free one. Default:\n"
                "                        8080, or a free one if that is taken.\n"
                "  --json                Print one line of JSON when the node is ready.\n"
                "  --until-stdin-closes  Stop at the end of standard input.\n\n"
                "The node has no authentication. Every local program can skip its time and\n"
                "delete its transactions, so it is not for production.\n",
                stdout);
}

static enum config_answer read_options(struct dev_command *dev, int argc, char **argv, char *err,
                                       size_t err_size)
{
    static const struct option longs[] = {
        {"data", required_argument, nullptr, 'd'}, {"port", required_argument, nullptr, 'p'},
        {"json", no_argument, nullptr, 'j'},       {"until-stdin-closes", no_argument, nullptr, 's'},
        {"help", no_argument, nullptr, 'h'},       {}};
    opterr = 0;
    for (int c; (c = getopt_long(argc, argv, "-:h", longs, nullptr)) != -1;) {
        if (c == 'h') {
            print_help();
            return CONFIG_HELP;
        }
        if (c == 'd' && optarg[0] != 0) {
            (void)snprintf(dev->dir, sizeof dev->dir, "%s", optarg);
        } else if (c == 'p') {
            dev->port = optarg;
        } else if (c == 'j') {
            dev->json = true;
        } else if (c == 's') {
            dev->watches_stdin = true;
        } else {
            (void)snprintf(err, err_size, "%s '%.80s'; assentd dev --help lists the options",
                           c == ':' || c == 'd' ? "a value is missing behind" : "there is no option",
                           c == 'd' ? "--data" : argv[optind - 1]);
            return CONFIG_ERROR;
        }
    }
    return CONFIG_RUN;
}

/* Returns 0 if the port is taken. */
static uint16_t probe_port(uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    if (fd < 0)
        return 0;
    const bool is_free = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                         bind(fd, (const struct sockaddr *)&address, sizeof address) == 0;
    close(fd);
    return is_free ? port : 0;
}

static bool create_temporary_directory(struct dev_command *dev, char *err, size_t err_size)
{
    const char *parent = getenv("TMPDIR");
    parent = parent != nullptr && parent[0] != 0 ? parent : "/tmp";
    (void)snprintf(dev->dir, sizeof dev->dir, "%s/assentd-dev-XXXXXX", parent);
    dev->is_temporary = mkdtemp(dev->dir) != nullptr;
    if (!dev->is_temporary)
        (void)snprintf(err, err_size, "cannot create a directory in %.300s: %s", parent, strerror(errno));
    return dev->is_temporary;
}

/* The environment is not read, since its ASSENT_ variables are meant for services or for other nodes. */
static enum config_answer load_config(struct dev_command *dev, struct config *config, uint16_t port,
                                      char *err, size_t err_size)
{
    char http[32], rpc[32], timeout[24];
    (void)snprintf(http, sizeof http, "127.0.0.1:%u", dev->port != nullptr ? port : probe_port(HTTP_PORT));
    (void)snprintf(rpc, sizeof rpc, "127.0.0.1:%u", dev->port != nullptr ? 0 : probe_port(RPC_PORT));
    (void)snprintf(timeout, sizeof timeout, "%llu", (unsigned long long)DEVELOPMENT_REQUEST_MS);
    /* clang-format off */
    const char *args[] = {
        "assentd", "--id=1", "--data", dev->dir, "--cluster=1=127.0.0.1:0", "--cluster-name=development",
        "--http", http, "--rpc", rpc, "--request-timeout-ms", timeout, "--http-threads=0",
        "--insecure", "--allow-simulated-faults", "--log-format=text", "--log-level=warning",
        "--log-presize-mb=0", "--state-memory-mb=32", "--min-free-mb=1", "--drain-ms=100",
        "--branch-report-lazy-ms=0",
        "--branch-breaker-failures=0", /* a breaker stays open for real time, which cannot be skipped */
        nullptr};
    /* clang-format on */
    const enum config_answer answer =
        config_load(config, sizeof args / sizeof args[0] - 1, (char **)args, nullptr, err, err_size);
    config->development = true;
    return answer;
}

enum config_answer dev_command_open(struct dev_command *dev, struct config *config, int argc, char **argv,
                                    char *err, size_t err_size)
{
    uint64_t port = 0;
    *dev = (struct dev_command){};
    *config = (struct config){};
    const enum config_answer answer = read_options(dev, argc, argv, err, err_size);
    if (answer != CONFIG_RUN)
        return answer;
    if (dev->port != nullptr && (!value_parse_number(dev->port, nullptr, &port) || port > UINT16_MAX)) {
        (void)snprintf(err, err_size, "--port takes a number from 0 to 65535, not '%.40s'", dev->port);
        return CONFIG_ERROR;
    }
    if ((dev->dir[0] == 0 && !create_temporary_directory(dev, err, err_size)) ||
        development_files_open(dev->dir, dev->key, err, err_size) != ASSENT_OK)
        return CONFIG_ERROR;
    return load_config(dev, config, (uint16_t)port, err, err_size);
}

static void print_instructions(const struct dev_command *dev, const char *address)
{
    printf("A development node is running. Stop it with Ctrl-C.\n\n"
           "  Console          http://%s/\n"
           "  Native protocol  %s\n"
           "  Data             %s\n\n"
           "Give each service these variables, and its own URL in ASSENT_SERVICE_URL:\n\n"
           "  export ASSENT_ENDPOINTS=%s\n"
           "  export ASSENT_PROPAGATION_KEY=%s\n\n",
           address, rpc_address(dev->node->rpc),
           dev->is_temporary ? "temporary; --data DIR keeps the state and the key" : dev->dir, address,
           dev->key);
}

static void on_started(void *data, int status)
{
    struct dev_command *dev = data;
    const char *address = http_address(dev->node->http);
    dev->has_failed = status != ASSENT_OK;
    if (dev->has_failed) {
        (void)fprintf(stderr, "assentd: cannot write the state: %s\n", assent_error_sentence(status));
        node_stop(dev->node);
    } else if (dev->json) {
        printf("{\"endpoints\": \"%s\", \"console\": \"http://%s/\", \"propagationKey\": \"%s\"}\n", address,
               address, dev->key);
    } else {
        print_instructions(dev, address);
    }
    (void)fflush(stdout);
}

/* A thread, because the loop cannot poll every kind of file. */
static void *watch_stdin(void *)
{
    char ignored[512];
    for (ssize_t size; (size = read(STDIN_FILENO, ignored, sizeof ignored)) != 0;)
        if (size < 0 && errno != EINTR)
            break;
    (void)kill(getpid(), SIGTERM);
    return nullptr;
}

void dev_command_attach(struct dev_command *dev, struct node *node)
{
    pthread_t thread;
    dev->node = node;
    development_await_start(node->development, on_started, dev);
    if (dev->watches_stdin &&
        (pthread_create(&thread, nullptr, watch_stdin, nullptr) != 0 || pthread_detach(thread) != 0))
        abort();
}

void dev_command_close(struct dev_command *dev)
{
    const int error = dev->is_temporary ? directory_remove(dev->dir) : 0;
    if (error != 0)
        (void)fprintf(stderr, "assentd: cannot remove %s: %s\n", dev->dir, strerror(error));
}
