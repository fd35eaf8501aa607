/* Reads the configuration of libassent-tx: lines of words. */
#include <stdio.h>
#include <string.h>

#include "client/tx/manager.h"

static bool refuse(char detail[TX_DETAIL_BYTES], int line, const char *why)
{
    snprintf(detail, TX_DETAIL_BYTES, "configuration, line %d: %s", line, why);
    return false;
}

/* Cut the next word off `*text`, which then begins with what follows it. */
static char *word(char **text)
{
    char *start = *text + strspn(*text, " \t"), *end = start + strcspn(start, " \t");
    *text = end + strspn(end, " \t");
    *end = '\0';
    return start;
}

static bool copy(char *to, size_t size, const char *from)
{
    return from[0] != '\0' && (size_t)snprintf(to, size, "%s", from) < size;
}

#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"

static const char *take_resource(struct tx_manager *m, char *rest)
{
    struct tx_resource *r = &m->resources[m->n];
    if (m->n == ASSENT_TX_RESOURCES_MAX)
        return "too many resources";
    if (!copy(r->name, sizeof r->name, word(&rest)))
        return "a resource needs a name of at most 64 bytes";
    for (int i = 0; i < m->n; i++)
        if (strcmp(m->resources[i].name, r->name) == 0)
            return "two resources of this name";
    if (!copy(r->program, sizeof r->program, word(&rest)))
        return "a resource needs its kind: postgresql, mariadb, mysql, or library:symbol";
    if (strcmp(r->program, "postgresql") != 0 && strcmp(r->program, "mariadb") != 0 &&
        strcmp(r->program, "mysql") != 0 && strchr(r->program, ':') == NULL)
        return "the kind of a resource is postgresql, mariadb, mysql, or library:symbol";
    if (rest[0] != '\0' && !copy(r->info, sizeof r->info, rest))
        return "the open string is longer than 255 bytes";
    m->n++;
    return NULL;
}

static const char *const files[TX_FILES] = {"ca-file", "cert-file", "key-file", "token-file"};

/* NULL: the line is good. */
static const char *take_line(struct tx_manager *m, char *line)
{
    char *rest = line, *key = word(&rest);
    if (strcmp(key, "nodes") == 0)
        return copy(m->nodes, sizeof m->nodes, word(&rest)) ? NULL : "`nodes` needs host:port,host:port";
    if (strcmp(key, "name") == 0) {
        bool good = copy(m->app, sizeof m->app, word(&rest)) && m->app[strspn(m->app, LETTERS)] == '\0';
        return good ? NULL : "a name has 1 to 16 of A-Z a-z 0-9 _ -";
    }
    if (strcmp(key, "cluster-identity") == 0) {
        bool good =
            copy(m->cluster_identity, sizeof m->cluster_identity, rest) && cluster_is_valid_identity(rest);
        return good ? NULL : "a cluster identity is 16 lowercase hexadecimal digits: see `assentctl status`";
    }
    for (int i = 0; i < TX_FILES; i++)
        if (strcmp(key, files[i]) == 0)
            return copy(m->files[i], sizeof m->files[i], rest) ? NULL : "a path has 1 to 255 bytes";
    return strcmp(key, "resource") == 0 ? take_resource(m, rest) : "expected nodes, name or resource";
}

bool assent_tx_config(struct tx_manager *m, const char *text, char detail[TX_DETAIL_BYTES])
{
    int number = 0;
    while (*text != '\0') {
        char line[2048];
        size_t n = strcspn(text, "\n");
        number++;
        if (n >= sizeof line)
            return refuse(detail, number, "the line is too long");
        memcpy(line, text, n);
        while (n > 0 && strchr(" \t\r", line[n - 1]) != NULL)
            n--;
        line[n] = '\0';
        text += strcspn(text, "\n");
        text += *text == '\n';
        const char *start = line + strspn(line, " \t");
        const char *why = *start == '\0' || *start == '#' ? NULL : take_line(m, line);
        if (why != NULL)
            return refuse(detail, number, why);
    }
    const char *missing = m->nodes[0] == '\0' ? "`nodes` is missing"
                          : m->app[0] == '\0' ? "`name` is missing"
                          : m->n == 0         ? "there is no `resource`"
                                              : NULL;
    if (missing != NULL)
        snprintf(detail, TX_DETAIL_BYTES, "configuration: %s", missing);
    return missing == NULL;
}
