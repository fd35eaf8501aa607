/* Chooses a client's cluster, and describes the choice. */
#include "common/cluster_survey.h"

#include <stdio.h>

struct cluster_name {
    char text[64];
};

static struct cluster_name name_cluster(const struct cluster_identity *cluster)
{
    struct cluster_name name = {"a cluster without an identity"};
    if (strcmp(cluster->identity, cluster->generation) != 0)
        (void)snprintf(name.text, sizeof name.text, "cluster %s (generation %s)", cluster->identity,
                       cluster->generation);
    else if (cluster->identity[0] != '\0')
        (void)snprintf(name.text, sizeof name.text, "cluster %s", cluster->identity);
    return name;
}

void cluster_begin_survey(struct cluster_survey *s)
{
    for (uint32_t i = 0; i < s->n; i++)
        s->found[i] = (struct cluster_identity){CLUSTER_UNKNOWN, ""};
}

/* Empty: any. */
static const char *get_wanted(const struct cluster_survey *s)
{
    if (s->configured != NULL)
        return s->configured;
    return s->is_bound ? s->own.identity : "";
}

/* As a filter: every cluster that has an identity. */
#define ANY_IDENTITY "*"

struct tally {
    const struct cluster_identity *first; /* NULL: no endpoint counts */
    uint32_t count;
    bool differ;
};

static struct tally count_endpoints(const struct cluster_survey *s, const char *identity)
{
    struct tally t = {NULL, 0, false};
    for (const struct cluster_identity *found = s->found; found < s->found + s->n; found++) {
        const bool matches = strcmp(identity, ANY_IDENTITY) == 0
                                 ? found->identity[0] != '\0'
                                 : identity[0] == '\0' || strcmp(found->identity, identity) == 0;
        if (!matches || cluster_is_unknown(found))
            continue;
        t.first = t.first != NULL ? t.first : found;
        t.differ = t.differ || !cluster_is_same(found, t.first);
        t.count++;
    }
    return t;
}

/* NULL: none can be chosen. */
static const struct cluster_identity *choose_cluster(const struct cluster_survey *s)
{
    for (uint32_t i = 0; s->is_bound && i < s->n; i++)
        if (cluster_is_same(&s->found[i], &s->own))
            return &s->found[i];
    const struct tally wanted = count_endpoints(s, get_wanted(s)), all = count_endpoints(s, "");
    if (wanted.count > 0)
        return wanted.differ ? NULL : wanted.first;
    return s->configured == NULL && all.count == s->n && !all.differ ? all.first : NULL;
}

static enum cluster_choice describe_failure(const struct cluster_survey *s,
                                            char message[CLUSTER_MESSAGE_BYTES])
{
    const bool ambiguous = count_endpoints(s, get_wanted(s)).differ;
    const uint32_t responses = count_endpoints(s, "").count;
    if (responses == 0)
        return CLUSTER_WAIT;
    int size = ambiguous
                   ? snprintf(message, CLUSTER_MESSAGE_BYTES, "the endpoints belong to different clusters")
                   : snprintf(message, CLUSTER_MESSAGE_BYTES,
                              "cluster %s does not respond, and another cluster does", get_wanted(s));
    const char *separator = ":";
    for (uint32_t i = 0; i < s->n && size < CLUSTER_MESSAGE_BYTES; i++) {
        if (cluster_is_unknown(&s->found[i]))
            continue;
        size += snprintf(message + size, (size_t)(CLUSTER_MESSAGE_BYTES - size), "%s %s is in %s", separator,
                         s->endpoints[i], name_cluster(&s->found[i]).text);
        separator = ",";
    }
    if (ambiguous && !count_endpoints(s, ANY_IDENTITY).differ)
        return CLUSTER_WAIT; /* at an upgrade, nodes get the identity one after the other */
    return ambiguous || responses == s->n ? CLUSTER_REFUSED : CLUSTER_WAIT;
}

enum cluster_choice cluster_conclude_survey(struct cluster_survey *s, char message[CLUSTER_MESSAGE_BYTES],
                                            void (*warn)(void *data, const char *message), void *data)
{
    const struct cluster_identity *chosen = choose_cluster(s);
    char warning[CLUSTER_MESSAGE_BYTES];
    message[0] = '\0';
    if (chosen == NULL)
        return describe_failure(s, message);
    if (s->is_bound && s->own.identity[0] != '\0' && !cluster_is_same(chosen, &s->own)) {
        const bool restored = strcmp(chosen->identity, s->own.identity) == 0;
        (void)snprintf(warning, sizeof warning, "%s has replaced %s: %s", name_cluster(chosen).text,
                       name_cluster(&s->own).text, restored ? "it was restored" : "only new work goes there");
        warn(data, warning);
    }
    s->own = *chosen;
    s->is_bound = true;
    for (uint32_t i = 0; i < s->n; i++) {
        if (s->warned[i] || cluster_is_unknown(&s->found[i]) || cluster_is_same(&s->found[i], chosen))
            continue;
        s->warned[i] = true;
        (void)snprintf(warning, sizeof warning, "%s is skipped: it belongs to %s, not to %s", s->endpoints[i],
                       name_cluster(&s->found[i]).text, name_cluster(chosen).text);
        warn(data, warning);
    }
    return CLUSTER_CHOSEN;
}
