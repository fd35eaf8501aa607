/* The stream of events, from whichever node is there (server-sent events, docs/modes/http.md).
 *
 * The happy path: connect to a node, hand out each event when it is complete, remember its id.  The
 * failures: the connection breaks or is silent for too long, the node stops or is too busy: the next
 * node goes on after the remembered id, and nothing is told twice.  When no node answers for the time
 * limit, that is the end. */
#include "client/ctl/follow.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/ctl/cluster.h"

#define LINE_BYTES_MAX (1u << 20) /* an event is far smaller */
#define SILENCE_S      45L        /* a node says something every 15 s unless it is configured otherwise */
#define SURVEY_MS      1000       /* in the first round over the nodes; each round adds as much */
#define PAUSE_MS       200        /* after a round in which no node answered */

/* An event is complete.  After an end another node is asked; what has a type of no word is not for us. */
static void dispatch(struct follow *f)
{
    bool known = f->type[strspn(f->type, "abcdefghijklmnopqrstuvwxyz")] == '\0';
    if (f->object != NULL && known && strcmp(f->type, "end") != 0)
        f->stopped = !f->take(f->data, f->type, f->id, f->object);
    if (f->id[0] != '\0' && !f->stopped)
        (void)snprintf(f->last, sizeof f->last, "%s", f->id);
    free(f->object);
    f->object = NULL;
    f->id[0] = f->type[0] = '\0';
}

/* ---- the stream ---- */

/* A line without its end: "field: value", a comment, or nothing, which ends the event. */
static void take_line(struct follow *f, char *line)
{
    char *value = strchr(line, ':');
    if (line[0] == '\0') {
        dispatch(f);
        return;
    }
    if (value == NULL || value == line)
        return;
    *value++ = '\0';
    value += *value == ' ';
    if (strcmp(line, "id") == 0) {
        (void)snprintf(f->id, sizeof f->id, "%s", value);
    } else if (strcmp(line, "event") == 0) {
        (void)snprintf(f->type, sizeof f->type, "%s", value);
    } else if (strcmp(line, "data") == 0) {
        free(f->object);
        f->object = strdup(value);
    }
}

static void on_connected(struct follow *f)
{
    f->connected = true;
    if (!f->ctl->json)
        show_error("following %s%s%s", f->node, f->last[0] != '\0' ? " after event " : "", f->last);
}

static size_t receive(char *bytes, size_t one, size_t n, void *data)
{
    struct follow *f = data;
    long status = 0;
    curl_easy_getinfo(f->curl, CURLINFO_RESPONSE_CODE, &status);
    if (status == 200 && !f->connected)
        on_connected(f);
    if (f->size + one * n + 1 > f->room) {
        f->room = 2 * (f->size + one * n + 1);
        char *grown = f->room <= LINE_BYTES_MAX ? realloc(f->line, f->room) : NULL;
        if (grown == NULL)
            return 0;
        f->line = grown;
    }
    memcpy(f->line + f->size, bytes, one * n);
    f->size += one * n;
    f->line[f->size] = '\0';
    char *at = f->line, *end;
    while (f->connected && !f->stopped && (end = strchr(at, '\n')) != NULL) {
        *end = '\0';
        take_line(f, at);
        at = end + 1;
    }
    f->size -= (size_t)(at - f->line);
    memmove(f->line, at, f->size + 1);
    return f->stopped ? 0 : one * n;
}

/* Called by libcurl about once a second, also when nothing comes. */
static int watch(void *data, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    struct follow *f = data;
    (void)a, (void)b, (void)c, (void)d;
    f->stopped = f->stopped || !f->turn(f->data);
    return f->stopped;
}

/* Follow one node until it ends.  What it said when it has no stream for us is in `a`. */
static void ask(struct follow *f, struct answer *a)
{
    char last[128], ns[96];
    struct curl_slist *headers = curl_slist_append(NULL, "Accept: text/event-stream");
    (void)snprintf(last, sizeof last, "Last-Event-ID: %s", f->last);
    (void)snprintf(ns, sizeof ns, "X-Assent-Namespace: %s", f->ctl->ns);
    if (f->last[0] != '\0')
        headers = curl_slist_append(headers, last);
    if (f->ctl->ns[0] != '\0')
        headers = curl_slist_append(headers, ns);
    headers = cluster_add_headers(f->ctl, headers);
    f->size = 0;
    curl_easy_reset(f->curl);
    api_aim(f->ctl, f->curl, f->node, f->path);
    curl_easy_setopt(f->curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(f->curl, CURLOPT_CONNECTTIMEOUT_MS, 1000L);
    curl_easy_setopt(f->curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(f->curl, CURLOPT_LOW_SPEED_TIME, SILENCE_S);
    curl_easy_setopt(f->curl, CURLOPT_WRITEFUNCTION, receive);
    curl_easy_setopt(f->curl, CURLOPT_WRITEDATA, f);
    curl_easy_setopt(f->curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(f->curl, CURLOPT_XFERINFOFUNCTION, watch);
    curl_easy_setopt(f->curl, CURLOPT_XFERINFODATA, f);
    CURLcode rc = curl_easy_perform(f->curl);
    api_judge(f->curl, rc, f->line, f->size, a);
    (void)snprintf(a->endpoint, sizeof a->endpoint, "%s", f->node);
    curl_slist_free_all(headers);
    free(f->object); /* half an event: it comes again */
    f->object = NULL;
    f->id[0] = f->type[0] = '\0';
}

static enum exit_code follow_nodes(struct follow *f)
{
    struct answer a = {.code = EXIT_DONE};
    char why[sizeof a.message] = "";
    int64_t until = ctl_now_ms() + f->ctl->timeout_ms;
    for (uint32_t i = 0, failures = 0; ctl_now_ms() < until; i++) {
        const int64_t survey_ms = (int64_t)SURVEY_MS * (1 + failures / f->ctl->endpoints_n);
        f->connected = false;
        if (cluster_survey_endpoints(f->ctl, survey_ms, true, &a)) {
            while (!cluster_has_endpoint(f->ctl, i % f->ctl->endpoints_n, &a))
                i++;
            f->node = f->ctl->endpoints[i % f->ctl->endpoints_n];
            ask(f, &a);
            if (strcmp(a.error, "FOREIGN") == 0) /* it has changed since the survey */
                a.code = EXIT_UNREACHABLE;
        } else {
            f->stopped = !f->turn(f->data);
        }
        failures = f->connected ? 0 : failures + 1;
        if (f->stopped) {
            api_close(&a);
            return EXIT_DONE;
        }
        if (!f->connected && a.code == EXIT_REFUSED)
            return show_failure(f->ctl, &a);
        if (f->connected)
            until = ctl_now_ms() + f->ctl->timeout_ms;
        else
            (void)snprintf(why, sizeof why, "%s", a.message);
        api_close(&a);
        if (failures > 0 || (i + 1) % f->ctl->endpoints_n == 0)
            ctl_pause(PAUSE_MS);
    }
    api_nobody(f->ctl, why, &a);
    (void)show_failure(f->ctl, &a);
    if (f->last[0] != '\0')
        show_error("to go on from here: assentctl events --after %s", f->last);
    return EXIT_UNREACHABLE;
}

enum exit_code follow_events(struct follow *f)
{
    f->stopped = false;
    f->curl = curl_easy_init();
    enum exit_code code = f->curl != NULL ? follow_nodes(f) : EXIT_UNREACHABLE;
    curl_easy_cleanup(f->curl);
    free(f->line);
    f->line = NULL;
    f->size = f->room = 0;
    return code;
}
