/* Surveys the endpoints over HTTP, and holds the chosen cluster for the rest of the process. */
#include "client/ctl/cluster.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/cluster_survey.h"

#define SURVEY_MS 1000
#define PAUSE_MS  100

static_assert(ENDPOINTS_MAX <= CLUSTER_ENDPOINTS_MAX, "a survey covers every endpoint");

static struct cluster_survey surveys[2]; /* by `is_second` */

static const char *read_header(CURL *curl, const char *name)
{
    struct curl_header *header;
    return curl_easy_header(curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value : "";
}

static struct cluster_identity read_cluster(CURL *curl)
{
    const char *identity = read_header(curl, CLUSTER_HEADER);
    const char *generation = read_header(curl, CLUSTER_GENERATION_HEADER);
    struct cluster_identity cluster = {"", ""};
    if (identity[0] == '\0')
        return cluster;
    if (!cluster_is_valid_identity(identity) || !cluster_is_valid_identity(generation))
        return (struct cluster_identity){CLUSTER_UNKNOWN, ""};
    memcpy(cluster.identity, identity, sizeof cluster.identity);
    memcpy(cluster.generation, generation, sizeof cluster.generation);
    return cluster;
}

struct probe {
    CURL *curl;
    bool asks_api; /* its second request */
};

static size_t discard_body(char *bytes, size_t one, size_t n, void *data)
{
    (void)bytes;
    (void)data;
    return one * n;
}

static void set_failure(struct answer *a, enum exit_code code, const char *error, const char *message)
{
    api_close(a);
    *a = (struct answer){.code = code};
    (void)snprintf(a->error, sizeof a->error, "%s", error);
    (void)snprintf(a->message, sizeof a->message, "%s", message);
}

/* False: ask again, below /api/v1, because a proxy may pass nothing else, or respond to health checks
 * itself. */
static bool record_probe(const struct ctl *ctl, struct probe *p, uint32_t index, CURLcode rc,
                         struct answer *a)
{
    long status = 0;
    long sent = 0;
    curl_easy_getinfo(p->curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(p->curl, CURLINFO_REQUEST_SIZE, &sent);
    const struct cluster_identity cluster = read_cluster(p->curl);
    const bool anonymous = cluster.identity[0] == '\0';
    if (rc == CURLE_OK && anonymous && (status != 200 || ctl->cluster_identity != NULL) && !p->asks_api)
        return false;
    if (rc == CURLE_OK && cluster_is_unknown(&cluster))
        set_failure(a, EXIT_UNREACHABLE, "NO_LEADER",
                    "the nodes do not know the identity of their cluster yet");
    else if (rc == CURLE_OK && (!anonymous || status < 502 || status > 504))
        surveys[ctl->is_second].found[index] = cluster;
    else if (strcmp(a->error, "NO_LEADER") != 0)
        set_failure(a, EXIT_UNREACHABLE, "UNREACHABLE",
                    sent > 0 ? "it accepts connections but does not respond" : api_describe_failure(rc));
    return true;
}

static void run_probes(const struct ctl *ctl, CURLM *multi, struct probe *probes, struct answer *a)
{
    for (uint32_t open = ctl->endpoints_n; open > 0;) {
        int count;
        if (curl_multi_poll(multi, NULL, 0, PAUSE_MS, NULL) != CURLM_OK ||
            curl_multi_perform(multi, &count) != CURLM_OK)
            return;
        for (const CURLMsg *done; (done = curl_multi_info_read(multi, &count)) != NULL;) {
            uint32_t i = 0;
            while (i + 1 < ctl->endpoints_n && probes[i].curl != done->easy_handle)
                i++;
            if (record_probe(ctl, &probes[i], i, done->data.result, a)) {
                open--;
                continue;
            }
            probes[i].asks_api = true;
            (void)curl_multi_remove_handle(multi, probes[i].curl);
            api_aim(ctl, probes[i].curl, ctl->endpoints[i], "/api/v1/whoami");
            open -= curl_multi_add_handle(multi, probes[i].curl) != CURLM_OK;
        }
    }
}

static void probe_endpoints(const struct ctl *ctl, int64_t limit_ms, struct answer *a)
{
    struct probe probes[ENDPOINTS_MAX] = {{NULL, false}};
    CURLM *multi = curl_multi_init();
    bool ready = multi != NULL;
    for (uint32_t i = 0; ready && i < ctl->endpoints_n; i++) {
        CURL *curl = probes[i].curl = curl_easy_init();
        if (curl != NULL) {
            api_aim(ctl, curl, ctl->endpoints[i], "/livez");
            curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)MAX(limit_ms, 1));
            curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, discard_body);
        }
        ready = curl != NULL && curl_multi_add_handle(multi, curl) == CURLM_OK;
    }
    if (ready)
        run_probes(ctl, multi, probes, a);
    for (uint32_t i = 0; i < ctl->endpoints_n && probes[i].curl != NULL; i++) {
        (void)curl_multi_remove_handle(multi, probes[i].curl);
        curl_easy_cleanup(probes[i].curl);
    }
    (void)curl_multi_cleanup(multi);
}

static void show_warning(void *data, const char *message)
{
    (void)data;
    show_error("%s", message);
}

bool cluster_survey_endpoints(const struct ctl *ctl, int64_t limit_ms, bool may_move, struct answer *a)
{
    struct cluster_survey *survey = &surveys[ctl->is_second];
    char message[CLUSTER_MESSAGE_BYTES];
    const struct cluster_identity before = survey->own;
    survey->n = ctl->endpoints_n;
    for (uint32_t i = 0; i < survey->n; i++)
        survey->endpoints[i] = ctl->endpoints[i];
    cluster_begin_survey(survey);
    set_failure(a, EXIT_UNREACHABLE, "UNREACHABLE", "");
    /* Its own cluster gets more time to respond before a client leaves it. */
    probe_endpoints(ctl, MIN(survey->is_bound ? 2 * limit_ms : limit_ms, (int64_t)ctl->timeout_ms), a);
    survey->configured = before.identity[0] != '\0' && !may_move ? before.identity : ctl->cluster_identity;
    const enum cluster_choice choice = cluster_conclude_survey(survey, message, show_warning, NULL);
    survey->configured = NULL;
    if (message[0] != '\0')
        set_failure(a, choice == CLUSTER_REFUSED ? EXIT_REFUSED : EXIT_UNREACHABLE, "FOREIGN", message);
    return choice == CLUSTER_CHOSEN;
}

bool cluster_check_endpoints(const struct ctl *ctl, struct answer *a)
{
    const int64_t until = ctl_now_ms() + ctl->timeout_ms;
    if (ctl->endpoints_n == 1 && ctl->cluster_identity == NULL && cluster_get_own(ctl) == NULL)
        return true;
    while (!cluster_survey_endpoints(ctl, SURVEY_MS, false, a) && strcmp(a->error, "FOREIGN") == 0) {
        if (a->code == EXIT_REFUSED || ctl_now_ms() >= until)
            return false;
        ctl_pause(PAUSE_MS);
    }
    return true;
}

const struct cluster_identity *cluster_get_own(const struct ctl *ctl)
{
    const struct cluster_survey *survey = &surveys[ctl->is_second];
    return survey->is_bound ? &survey->own : NULL;
}

bool cluster_has_endpoint(const struct ctl *ctl, uint32_t index, struct answer *a)
{
    const struct cluster_survey *survey = &surveys[ctl->is_second];
    char message[CLUSTER_MESSAGE_BYTES];
    if (cluster_is_same(&survey->found[index], &survey->own))
        return true;
    if (cluster_is_unknown(&survey->found[index]))
        return false; /* the survey has written the reason */
    (void)snprintf(message, sizeof message, "%s belongs to another cluster", ctl->endpoints[index]);
    set_failure(a, EXIT_UNREACHABLE, "UNREACHABLE", message);
    return false;
}

struct curl_slist *cluster_add_headers(const struct ctl *ctl, struct curl_slist *headers)
{
    const struct cluster_survey *survey = &surveys[ctl->is_second];
    char line[64];
    if (survey->own.identity[0] == '\0')
        return headers;
    (void)snprintf(line, sizeof line, CLUSTER_HEADER ": %s", survey->own.identity);
    headers = curl_slist_append(headers, line);
    (void)snprintf(line, sizeof line, CLUSTER_GENERATION_HEADER ": %s", survey->own.generation);
    return curl_slist_append(headers, line);
}

bool cluster_is_own_response(const struct ctl *ctl, CURL *curl)
{
    const struct cluster_survey *survey = &surveys[ctl->is_second];
    const struct cluster_identity cluster = read_cluster(curl);
    return survey->is_bound && cluster_is_same(&cluster, &survey->own);
}
