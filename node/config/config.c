/* What one node is told at its start, from flags, environment and file. */
#include "node/config/config.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "node/config/config_private.h"

/* Which options have been given. */
struct seen {
    bool option[CONFIG_OPTIONS_MAX];
};

static bool is_list(const struct option_def *o)
{
    return o->kind == OPTION_LISTENERS || o->kind == OPTION_LIST || o->kind == OPTION_RULES;
}

/* ---- setting one option ---- */

char *config_copy(const char *text)
{
    char *made = strdup(text);
    if (made == NULL)
        abort();
    return made;
}

bool config_number(const char *text, uint64_t *out)
{
    if (*text == 0 || strlen(text) > 20)
        return false;
    for (const char *c = text; *c != 0; c++)
        if (!isdigit((unsigned char)*c))
            return false;
    errno = 0;
    *out = strtoull(text, NULL, 10);
    return errno == 0;
}

static const struct {
    const char *name;
    enum config_serves bit;
} serves[] = {{"public", SERVES_PUBLIC},
              {"operator", SERVES_OPERATOR},
              {"metrics", SERVES_METRICS},
              {"dtm", SERVES_DTM}};
enum { SERVES_NR = sizeof serves / sizeof serves[0] };

uint8_t config_serves_bit(const char *text)
{
    const size_t size = strcspn(text, ",");
    for (int i = 0; i < SERVES_NR; i++)
        if (strlen(serves[i].name) == size && strncmp(serves[i].name, text, size) == 0)
            return (uint8_t)serves[i].bit;
    return 0;
}

static bool parse_bool(const char *text, bool *out)
{
    static const char *const yes[] = {"true", "yes", "on", "1"}, *const no[] = {"false", "no", "off", "0"};
    for (int i = 0; i < 4; i++) {
        if (strcasecmp(text, yes[i]) == 0 || strcasecmp(text, no[i]) == 0) {
            *out = strcasecmp(text, yes[i]) == 0;
            return true;
        }
    }
    return false;
}

/* The environment and a YAML list cut "host:port=public,metrics" at its comma: put it together. */
static bool join(struct config_list *list, const char *word)
{
    char *longer;
    if (list->n == 0 || strchr(list->item[list->n - 1], '=') == NULL || config_serves_bit(word) == 0)
        return false;
    if (asprintf(&longer, "%s,%s", list->item[list->n - 1], word) < 0)
        abort();
    free(list->item[list->n - 1]);
    list->item[list->n - 1] = longer;
    return true;
}

/* Set a value that came from `where` (for the sentence of the error). */
static bool set(struct config *config, const struct option_def *o, const char *text, const char *where,
                char *err, size_t err_size)
{
    void *field = (char *)config + o->offset;
    switch (o->kind) {
    case OPTION_TEXT: {
        char **slot = (char **)field;
        free(*slot);
        *slot = config_copy(text);
        return true;
    }
    case OPTION_UINT: {
        uint64_t v;
        if (!config_number(text, &v) || v < o->min || v > o->max) {
            snprintf(err, err_size, "%s: --%s takes a whole number from %llu to %llu, not '%.40s'", where,
                     o->name, (unsigned long long)o->min, (unsigned long long)o->max, text);
            return false;
        }
        *(uint64_t *)field = v;
        return true;
    }
    case OPTION_BOOL:
        if (!parse_bool(text, (bool *)field)) {
            snprintf(err, err_size, "%s: --%s takes true or false, not '%.40s'", where, o->name, text);
            return false;
        }
        return true;
    case OPTION_LISTENERS:
    case OPTION_LIST:
    case OPTION_RULES: {
        struct config_list *list = (struct config_list *)field;
        uint32_t max = o->kind == OPTION_LISTENERS ? CONFIG_LISTENERS_MAX : CONFIG_LIST_MAX;
        if (o->kind == OPTION_LISTENERS && join(list, text))
            return true;
        if (list->n == max) {
            snprintf(err, err_size, "%s: --%s may be given %u times at most", where, o->name, max);
            return false;
        }
        list->item[list->n++] = config_copy(text);
        return true;
    }
    }
    return false;
}

static bool *seen_at(struct seen *seen, const struct option_def *o)
{
    return &seen->option[o - config_options];
}

static void seen_add(struct seen *seen, const struct seen *more)
{
    for (uint32_t i = 0; i < config_options_n; i++)
        seen->option[i] = seen->option[i] || more->option[i];
}

/* ---- the sources ---- */

static enum config_answer load_flags(struct config *config, int argc, char **argv, struct seen *seen,
                                     char *err, size_t err_size)
{
    struct option longs[CONFIG_OPTIONS_MAX + 3] = {0};
    for (uint32_t i = 0; i < config_options_n; i++) {
        longs[i] = (struct option){config_options[i].name,
                                   config_options[i].kind == OPTION_BOOL ? no_argument : required_argument,
                                   NULL, (int)(256 + i)};
    }
    longs[config_options_n] = (struct option){"help", no_argument, NULL, 'h'};
    longs[config_options_n + 1] = (struct option){"version", no_argument, NULL, 'v'};
    optind = 0; /* glibc: start anew, so that a test may parse twice */
    opterr = 0;
    for (int c; (c = getopt_long(argc, argv, ":h", longs, NULL)) != -1;) {
        if (c == 'h')
            return CONFIG_HELP;
        if (c == 'v')
            return CONFIG_VERSION;
        if (c < 256) {
            snprintf(err, err_size, "%s '%.80s'; assentd --help lists the options",
                     c == ':' ? "a value is missing behind" : "there is no option", argv[optind - 1]);
            return CONFIG_ERROR;
        }
        const struct option_def *o = &config_options[c - 256];
        if (!is_list(o) && *seen_at(seen, o)) {
            snprintf(err, err_size, "--%s is given twice", o->name);
            return CONFIG_ERROR;
        }
        if (!set(config, o, o->kind == OPTION_BOOL ? "true" : optarg, "command line", err, err_size))
            return CONFIG_ERROR;
        *seen_at(seen, o) = true;
    }
    if (optind < argc) {
        snprintf(err, err_size, "'%.80s' is not an option; assentd --help lists them", argv[optind]);
        return CONFIG_ERROR;
    }
    return CONFIG_RUN;
}

/* ASSENT_HTTP_IDLE_S -> http-idle-s. */
static void env_to_name(const char *env, size_t size, char *name)
{
    for (size_t i = 0; i < size; i++)
        name[i] = env[i] == '_' ? '-' : (char)tolower((unsigned char)env[i]);
    name[size] = 0;
}

static bool set_env(struct config *config, const struct option_def *o, const char *value, char *err,
                    size_t err_size)
{
    if (!is_list(o))
        return set(config, o, value, "environment", err, err_size);
    char *whole = config_copy(value), *rest = whole;
    bool ok = true;
    for (char *item; ok && (item = strsep(&rest, o->kind == OPTION_RULES ? ";" : ",")) != NULL;)
        ok = set(config, o, item, "environment", err, err_size);
    free(whole);
    return ok;
}

static bool load_env(struct config *config, char **env, struct seen *seen, char *err, size_t err_size)
{
    static const char prefix[] = "ASSENT_";
    struct seen here = {0};
    for (; env != NULL && *env != NULL; env++) {
        if (strncmp(*env, prefix, sizeof prefix - 1) != 0)
            continue;
        const char *key = *env + sizeof prefix - 1, *value = strchr(key, '=');
        char name[64];
        if (value == NULL || (size_t)(value - key) >= sizeof name)
            continue;
        env_to_name(key, (size_t)(value - key), name);
        const struct option_def *o = config_option(name);
        if (o == NULL || *seen_at(seen, o))
            continue; /* other programs of the family share the prefix */
        if (!set_env(config, o, value + 1, err, err_size))
            return false;
        *seen_at(&here, o) = true;
    }
    seen_add(seen, &here);
    return true;
}

/* Walk of the file: a flat map from option to scalar or list of scalars. */
struct file_walk {
    struct config *config;
    struct seen seen; /* by a source of higher precedence */
    struct seen here; /* in this file */
    const char *path;
    const struct option_def *option; /* whose value comes next; NULL: a key */
    int depth;                       /* 0 outside, 1 in the map, 2 in a list */
    char *err;
    size_t err_size;
};

static bool walk_scalar(struct file_walk *w, const char *text, size_t line)
{
    char where[256];
    snprintf(where, sizeof where, "%.200s line %zu", w->path, line);
    if (w->depth == 0) {
        snprintf(w->err, w->err_size, "%s: the file must be a map from option to value", where);
        return false;
    }
    if (w->option == NULL) {
        w->option = config_option(text);
        if (w->option == NULL || strcmp(text, "config") == 0) {
            snprintf(w->err, w->err_size, "%s: there is no option '%.80s'; assentd --help lists them", where,
                     text);
            return false;
        }
        if (*seen_at(&w->here, w->option)) {
            snprintf(w->err, w->err_size, "%s: '%.80s' is given twice", where, text);
            return false;
        }
        *seen_at(&w->here, w->option) = true;
        return true;
    }
    const struct option_def *o = w->option;
    if (w->depth == 1)
        w->option = NULL;
    return *seen_at(&w->seen, o) || set(w->config, o, text, where, w->err, w->err_size);
}

static bool walk_event(struct file_walk *w, const yaml_event_t *event)
{
    size_t line = event->start_mark.line + 1;
    switch (event->type) {
    case YAML_SCALAR_EVENT:
        return walk_scalar(w, (const char *)event->data.scalar.value, line);
    case YAML_MAPPING_START_EVENT:
        if (w->depth == 0) {
            w->depth = 1;
            return true;
        }
        break;
    case YAML_SEQUENCE_START_EVENT:
        if (w->depth == 1 && w->option != NULL && is_list(w->option)) {
            w->depth = 2;
            return true;
        }
        break;
    case YAML_SEQUENCE_END_EVENT:
        w->option = NULL;
        w->depth = 1;
        return true;
    case YAML_MAPPING_END_EVENT:
        w->depth = 0;
        return true;
    case YAML_ALIAS_EVENT:
        break;
    default:
        return true;
    }
    snprintf(w->err, w->err_size, "%.200s line %zu: '%s' takes a single value", w->path, line,
             w->option ? w->option->name : "the file");
    return false;
}

static bool load_file(struct config *config, struct seen *seen, char *err, size_t err_size)
{
    FILE *in = fopen(config->config, "rb");
    if (in == NULL) {
        snprintf(err, err_size, "cannot read %.200s: %s", config->config, strerror(errno));
        return false;
    }
    yaml_parser_t parser;
    if (!yaml_parser_initialize(&parser))
        abort();
    yaml_parser_set_input_file(&parser, in);
    struct file_walk w = {
        .config = config, .seen = *seen, .path = config->config, .err = err, .err_size = err_size};
    bool ok = true, end = false;
    while (ok && !end) {
        yaml_event_t event;
        if (!yaml_parser_parse(&parser, &event)) {
            snprintf(err, err_size, "%.200s line %zu: not YAML: %s", config->config,
                     parser.problem_mark.line + 1, parser.problem ? parser.problem : "unreadable");
            ok = false;
            break;
        }
        end = event.type == YAML_STREAM_END_EVENT;
        ok = walk_event(&w, &event);
        yaml_event_delete(&event);
    }
    yaml_parser_delete(&parser);
    fclose(in);
    seen_add(seen, &w.here);
    return ok;
}

/* DTM's own names, below every other source: in DTM too the file wins.  Source:
 * docs/how-to/migrate-from-dtm.md. */
static const struct {
    const char *dtm, *option;
} dtm_names[] = {
    {"RETRY_INTERVAL", "dtm-retry-interval-s"},
    {"TIMEOUT_TO_FAIL", "dtm-timeout-to-fail-s"},
    {"REQUEST_TIMEOUT", "dtm-request-timeout-s"},
    {"HTTP_PORT", "dtm-http"},
    {"GRPC_PORT", "dtm-grpc"},
    {"ALERT_WEB_HOOK", "alert-url"},
    {"ALERT_RETRY_LIMIT", "alert-after"},
    {"LOG_LEVEL", "log-level"},
};

static const char *value_of(char **env, const char *name)
{
    size_t size = strlen(name);
    for (; env != NULL && *env != NULL; env++)
        if (strncmp(*env, name, size) == 0 && (*env)[size] == '=')
            return *env + size + 1;
    return NULL;
}

/* Set what DTM calls `name` and nobody else has set; an empty value is none. */
static bool set_dtm(struct config *config, const char *name, const struct option_def *o, const char *value,
                    char *err, size_t err_size)
{
    char where[48], text[32];
    snprintf(where, sizeof where, "environment (%s)", name);
    if (strcmp(name, "HTTP_PORT") == 0 || strcmp(name, "GRPC_PORT") == 0) {
        uint64_t port;
        if (!config_number(value, &port) || port == 0 || port > UINT16_MAX) {
            snprintf(err, err_size, "%s: a port is 1 to 65535, not '%.40s'", where, value);
            return false;
        }
        snprintf(text, sizeof text, "0.0.0.0:%u", (unsigned)port);
        value = text;
    }
    if (strcmp(name, "LOG_LEVEL") == 0 && strcmp(value, "warn") == 0)
        value = "warning";
    return set(config, o, value, where, err, err_size);
}

static bool load_dtm(struct config *config, char **env, struct seen *seen, char *err, size_t err_size)
{
    for (size_t i = 0; i < sizeof dtm_names / sizeof dtm_names[0]; i++) {
        const struct option_def *o = config_option(dtm_names[i].option);
        const char *value = value_of(env, dtm_names[i].dtm);
        assert(o != NULL);
        if (value == NULL || *value == 0 || *seen_at(seen, o))
            continue;
        if (!set_dtm(config, dtm_names[i].dtm, o, value, err, err_size))
            return false;
        *seen_at(seen, o) = true;
    }
    return true;
}
enum config_answer config_load(struct config *config, int argc, char **argv, char **env, char *err,
                               size_t err_size)
{
    *config = (struct config){0};
    struct seen seen = {0};
    enum config_answer answer = load_flags(config, argc, argv, &seen, err, err_size);
    if (answer != CONFIG_RUN)
        return answer;
    if (!load_env(config, env, &seen, err, err_size))
        return CONFIG_ERROR;
    if (config->config != NULL && !load_file(config, &seen, err, err_size))
        return CONFIG_ERROR;
    if (config->dtm_environment && !load_dtm(config, env, &seen, err, err_size))
        return CONFIG_ERROR;
    for (uint32_t i = 0; i < config_options_n; i++) {
        const struct option_def *o = &config_options[i];
        const void *field = (const char *)config + o->offset;
        bool absent = o->kind == OPTION_TEXT   ? *(char *const *)field == NULL
                      : is_list(o)             ? ((const struct config_list *)field)->n == 0
                      : o->kind == OPTION_UINT ? *(const uint64_t *)field == 0 && !*seen_at(&seen, o)
                                               : false;
        if (absent && o->absent != NULL && !set(config, o, o->absent, "default", err, err_size))
            return CONFIG_ERROR;
    }
    return config_check(config, err, err_size) ? CONFIG_RUN : CONFIG_ERROR;
}

void config_close(struct config *config)
{
    for (uint32_t i = 0; i < config_options_n; i++) {
        void *field = (char *)config + config_options[i].offset;
        if (config_options[i].kind == OPTION_TEXT)
            free(*(char **)field);
        if (is_list(&config_options[i])) {
            struct config_list *list = (struct config_list *)field;
            for (uint32_t k = 0; k < list->n; k++)
                free(list->item[k]);
        }
    }
    *config = (struct config){0};
}
