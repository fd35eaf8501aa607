/* Plain requests, and the clusters of tests/lib/cluster.h with the options of a benchmark. */
#include "assent_bench.h"

#include <arpa/inet.h>
#include <jansson.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define START_MS_MAX   30000
#define REQUEST_MS_MAX 300000 /* a snapshot of a large state takes long */

/* The clusters of this process: atexit() must find them. */
static struct bench_cluster *running[BENCH_CLUSTERS_MAX];
static const struct bench_options *running_options;
/* For a start that failed: the logs say why. */
static const struct bench_options keep_options = {.keep = true};

/* ---- addresses and requests ---- */

static bool is_loopback(const char *host)
{
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "localhost") == 0;
}

uint32_t bench_addresses(const char *list, struct bench_address *out)
{
    uint32_t n = 0;
    while (*list != '\0') {
        size_t size = strcspn(list, ",");
        if (n == BENCH_ENDPOINTS_MAX || size == 0 || size >= sizeof out->text)
            bench_die("--endpoints takes up to %d of host:port,host:port", BENCH_ENDPOINTS_MAX);
        memcpy(out[n].text, list, size);
        out[n].text[size] = '\0';
        char host[64];
        snprintf(host, sizeof host, "%.*s", (int)strcspn(out[n].text, ":"), out[n].text);
        if (strchr(out[n].text, ':') == NULL || !is_loopback(host))
            bench_die("%s: only loopback addresses (127.x.x.x:port, localhost:port)", out[n].text);
        n++;
        list += size + (list[size] == ',');
    }
    return n;
}

int bench_connect(const char *address)
{
    const char *colon = strrchr(address, ':');
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(colon + 1))};
    char host[64];
    snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
    if (inet_pton(AF_INET, strcmp(host, "localhost") == 0 ? "127.0.0.1" : host, &to.sin_addr) != 1)
        return -1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;
    if (fd >= 0 && connect(fd, (struct sockaddr *)&to, sizeof to) != 0) {
        close(fd);
        return -1;
    }
    if (fd >= 0)
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    if (fd >= 0 && !bench_tls_connect(fd)) {
        close(fd);
        return -1;
    }
    return fd;
}

/* Read until the peer closes, the buffer is full or time is over. */
static size_t read_all(int fd, uint64_t until, char *buffer, size_t size)
{
    size_t have = 0;
    while (have < size - 1 && bench_now() < until && !bench_stopped()) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        if (poll(&p, 1, 20) > 0) {
            ssize_t got = bench_recv(fd, buffer + have, size - 1 - have);
            if (got <= 0)
                break;
            have += (size_t)got;
        }
    }
    buffer[have] = '\0';
    return have;
}

int bench_request(const char *address, const char *method, const char *path, const char *content,
                  uint32_t timeout_ms, char *body, size_t body_size)
{
    char request[1024], *answer;
    int fd = bench_connect(address), status = 0;
    body[0] = '\0';
    if (fd < 0)
        return 0;
    int size =
        snprintf(request, sizeof request,
                 "%s %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\nContent-Type: application/json\r\n"
                 "%sContent-Length: %zu\r\n\r\n%s",
                 method, path, address, bench_login_header(), strlen(content), content);
    answer = malloc(body_size + 4096);
    if (size > 0 && (size_t)size < sizeof request && bench_send(fd, request, (size_t)size) == size) {
        read_all(fd, bench_now() + timeout_ms * 1000000ull, answer, body_size + 4096);
        char *end = strstr(answer, "\r\n\r\n");
        if (end != NULL && sscanf(answer, "HTTP/1.%*d %d", &status) == 1)
            snprintf(body, body_size, "%s", end + 4);
    }
    free(answer);
    close(fd);
    return status;
}

/* Ask one node who leads; false: it does not know. */
static bool ask_leader(const char *address, uint64_t *id, struct bench_address *out)
{
    char body[8192];
    if (bench_request(address, "GET", "/api/v1/cluster", "", 500, body, sizeof body) != 200)
        return false;
    json_t *root = json_loads(body, 0, NULL), *data = json_object_get(root, "data"), *node;
    data = data != NULL ? data : root;
    *id = (uint64_t)json_integer_value(json_object_get(data, "leaderId"));
    bool found = false;
    size_t i;
    json_array_foreach(json_object_get(data, "nodes"), i, node)
    {
        const char *http = json_string_value(json_object_get(node, "httpAddress"));
        if (*id != 0 && (uint64_t)json_integer_value(json_object_get(node, "id")) == *id) {
            found = true;
            out->text[0] = '\0';
            if (http != NULL) {
                const char *host = strstr(http, "://");
                snprintf(out->text, sizeof out->text, "%s", host != NULL ? host + 3 : http);
            }
        }
    }
    json_decref(root);
    return found;
}

bool bench_leader(const struct bench_address *endpoints, uint32_t n, uint32_t wait_ms, uint64_t *id,
                  struct bench_address *out)
{
    uint64_t until = bench_now() + wait_ms * 1000000ull;
    do {
        for (uint32_t i = 0; i < n; i++)
            if (ask_leader(endpoints[i].text, id, out) && out->text[0] != '\0')
                return true;
        bench_sleep_ms(20);
    } while (bench_now() < until && !bench_stopped());
    return false;
}

/* ---- processes ---- */

static void set_address(struct bench_address *out, uint16_t port)
{
    snprintf(out->text, sizeof out->text, "127.0.0.1:%u", port);
}

void bench_free_addresses(struct bench_address *out, int n)
{
    for (int i = 0; i < n; i++)
        set_address(&out[i], cluster_ports(1));
}

void bench_cluster_stop(struct bench_cluster *c)
{
    if (c == NULL)
        return;
    running[running[0] != c] = NULL;
    c->cluster.keep = running_options->keep;
    if (c->cluster.keep)
        fprintf(stderr, "assent-bench: kept %s\n", c->cluster.dir);
    cluster_close(&c->cluster, false);
    free(c);
}

static void stop_running(void)
{
    for (int i = 0; i < BENCH_CLUSTERS_MAX; i++)
        bench_cluster_stop(running[i]);
}

bool cluster_wait_ready(struct bench_cluster *c, int node, uint32_t wait_ms)
{
    char body[1024];
    uint64_t until = bench_now() + wait_ms * 1000000ull;
    while (bench_now() < until && !bench_stopped()) {
        if (bench_request(c->nodes[node].http.text, "GET", "/readyz", "", 500, body, sizeof body) == 200)
            return true;
        if (waitpid(c->cluster.nodes[node].pid, NULL, WNOHANG) != 0) {
            c->cluster.nodes[node].pid = 0; /* it ended by itself */
            return false;
        }
        bench_sleep_ms(20);
    }
    return false;
}

int bench_cluster_leader(struct bench_cluster *c)
{
    const struct cluster_node *leader = bench_stopped() ? NULL : cluster_leader(&c->cluster);
    if (leader == NULL)
        bench_die(bench_stopped() ? "interrupted" : "there is no leader");
    return (int)leader->id - 1;
}

const char *cluster_request(struct bench_cluster *c, const char *method, const char *path,
                            const char *content)
{
    static char body[16384];
    const uint64_t until = bench_now() + REQUEST_MS_MAX * 1000000ull;
    for (;;) {
        const int leader = bench_cluster_leader(c);
        const int status = bench_request(c->nodes[leader].http.text, method, path, content, REQUEST_MS_MAX,
                                         body, sizeof body);
        if (status == 200)
            return body;
        /* 501: a new cluster has not reached its feature level yet */
        if ((status != 0 && status != 501 && status != 503 && status != 504) || bench_now() >= until)
            bench_die("%s %s: status %d, %.500s", method, path, status, body);
        bench_sleep_ms(20);
    }
}

uint64_t bench_json_number(const char *text, const char *name)
{
    char field[64];
    snprintf(field, sizeof field, "\"%s\":", name);
    const char *at = strstr(text, field);
    return at != NULL ? strtoull(at + strlen(field), NULL, 10) : 0;
}

struct bench_cluster *bench_cluster_start(const struct bench_options *o)
{
    static bool registered;
    static const char *flags[24] = {"--log-level", "warning"};
    uint32_t n = 2 + bench_tls_flags(flags + 2);
    if (o->ca_file != NULL)
        flags[n++] = "--tls-ca-file", flags[n++] = o->ca_file;
    flags[n] = NULL;
    running_options = o;
    struct bench_cluster *c = calloc(1, sizeof *c);
    cluster_init(&c->cluster, o->single_node ? 1 : BENCH_NODES, flags);
    c->cluster.program = o->assentd != NULL ? o->assentd : BUILT_ASSENTD;
    c->cluster.closed = true; /* the flags say whether it is */
    running[running[0] != NULL] = c;
    if (!registered) {
        atexit(stop_running);
        registered = true;
    }
    for (int i = 0; i < BENCH_NODES; i++) {
        c->cluster.nodes[i].https = bench_has_tls();
        set_address(&c->nodes[i].http, c->cluster.nodes[i].http);
        set_address(&c->nodes[i].native, c->cluster.nodes[i].rpc);
    }
    cluster_list(&c->cluster, false, c->http_list, sizeof c->http_list);
    cluster_list(&c->cluster, true, c->native_list, sizeof c->native_list);
    cluster_start_all(&c->cluster);
    for (int i = 0; i < (int)c->cluster.n; i++) {
        if (!cluster_wait_ready(c, i, START_MS_MAX)) {
            running_options = &keep_options;
            bench_die("node %d ended or was not ready within %d s; its log is %s", i + 1, START_MS_MAX / 1000,
                      c->cluster.nodes[i].log);
        }
    }
    return c;
}

uint64_t cluster_resident(const struct bench_cluster *c, int node, uint64_t *anonymous)
{
    char path[64], line[256];
    uint64_t resident = 0;
    *anonymous = 0;
    snprintf(path, sizeof path, "/proc/%d/status", (int)c->cluster.nodes[node].pid);
    FILE *f = fopen(path, "r");
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        unsigned long long kib;
        if (sscanf(line, "VmRSS: %llu", &kib) == 1)
            resident = kib * 1024;
        else if (sscanf(line, "RssAnon: %llu", &kib) == 1)
            *anonymous = kib * 1024;
    }
    if (f != NULL)
        fclose(f);
    return resident;
}
