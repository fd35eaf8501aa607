/* What one node is told at its start, from flags, environment and file. */
#include "node/config/config.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "common/secret_file.h"
#include "common/value.h"
#include "node/config/config_private.h"

#define URL_FILE_BYTES_MAX 4096
#define OPTION_NAME_BYTES  64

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

char *config_trim(char *text)
{
    text += strspn(text, " \t\r\n");
    for (size_t size = strlen(text); size > 0 && isspace((unsigned char)text[size - 1]); size--)
        text[size - 1] = 0;
    return text;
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
        if (strlen(serves[i].name) == size && strncasecmp(serves[i].name, text, size) == 0)
            return (uint8_t)serves[i].bit;
    return 0;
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

/* One of the words of an option such as "off|both|required", in lower case. */
static char *copy_word(const char *text)
{
    char *typed = config_copy(text), *word = config_trim(typed);
    for (char *c = word; *c != 0; c++)
        *c = (char)tolower((unsigned char)*c);
    word = config_copy(strcmp(word, "warn") == 0 ? "warning" : word);
    free(typed);
    return word;
}

/* A URL may hold a password, so it may be given as @FILE. */
static bool set_text(char **slot, const struct option_def *o, const char *text, const char *where, char *err,
                     size_t err_size)
{
    const char *unit = o->unit != NULL ? o->unit : "";
    char url[URL_FILE_BYTES_MAX];
    if (strcmp(unit, "URL") == 0 && text[0] == '@') {
        const char *why = secret_file_read_token(text + 1, url, sizeof url);
        if (why != NULL) {
            snprintf(err, err_size, "%s: --%s: %.200s: %s", where, o->name, text + 1, why);
            return false;
        }
        text = url;
    }
    free(*slot);
    *slot = strchr(unit, '|') != NULL ? copy_word(text) : config_copy(text);
    return true;
}

static bool set_number(uint64_t *slot, const struct option_def *o, const char *text, const char *where,
                       char *err, size_t err_size)
{
    const char *also = value_describe_unit(o->unit);
    char in_unit[64] = "";
    if (value_parse_number(text, o->unit, slot) && *slot >= o->min && *slot <= o->max)
        return true;
    if (also != NULL)
        snprintf(in_unit, sizeof in_unit, " %s (or %s)", o->unit, also);
    snprintf(err, err_size, "%s: --%s takes a whole number from %llu to %llu%s, not '%.40s'", where, o->name,
             (unsigned long long)o->min, (unsigned long long)o->max, in_unit, text);
    return false;
}

/* Set a value that came from `where` (for the sentence of the error). */
static bool set(struct config *config, const struct option_def *o, const char *text, const char *where,
                char *err, size_t err_size)
{
    void *field = (char *)config + o->offset;
    switch (o->kind) {
    case OPTION_TEXT:
        return set_text((char **)field, o, text, where, err, err_size);
    case OPTION_UINT:
        return set_number((uint64_t *)field, o, text, where, err, err_size);
    case OPTION_BOOL:
        if (!value_parse_bool(text, (bool *)field)) {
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
        longs[i] =
            (struct option){config_options[i].name,
                            config_options[i].kind == OPTION_BOOL ? optional_argument : required_argument,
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
        const char *value = optarg != NULL ? optarg : "true";
        const struct option_def *o = &config_options[c - 256];
        if (!is_list(o) && *seen_at(seen, o)) {
            snprintf(err, err_size, "--%s is given twice", o->name);
            return CONFIG_ERROR;
        }
        if (!set(config, o, value, "command line", err, err_size))
            return CONFIG_ERROR;
        *seen_at(seen, o) = true;
    }
    if (optind < argc) {
        snprintf(err, err_size, "'%.80s' is not an option; assentd --help lists them", argv[optind]);
        return CONFIG_ERROR;
    }
    return CONFIG_RUN;
}

/* The option's name for a variable or a key of the file: HTTP_IDLE_S is http-idle-s.  Empty: it is too long. */
static void spell_as_option(const char *key, size_t size, char name[OPTION_NAME_BYTES])
{
    if (size >= OPTION_NAME_BYTES)
        size = 0;
    for (size_t i = 0; i < size; i++)
        name[i] = key[i] == '_' ? '-' : (char)tolower((unsigned char)key[i]);
    name[size] = 0;
}

static bool set_env(struct config *config, const struct option_def *o, const char *value, char *err,
                    size_t err_size)
{
    char *whole = config_copy(value), *rest = whole;
    const size_t size = strlen(whole);
    if (size > 0 && whole[size - 1] == '\r') /* from a file of variables with CRLF line ends */
        whole[size - 1] = 0;
    bool ok = is_list(o) || set(config, o, whole, "environment", err, err_size);
    for (char *item; ok && is_list(o) && (item = strsep(&rest, o->kind == OPTION_RULES ? ";" : ",")) != NULL;)
        ok = set(config, o, config_trim(item), "environment", err, err_size);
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
        char name[OPTION_NAME_BYTES];
        if (value == NULL)
            continue;
        spell_as_option(key, (size_t)(value - key), name);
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
    struct seen seen;   /* by a source of higher precedence */
    struct seen here;   /* in this file */
    struct seen valued; /* and not as null */
    const char *path;
    const struct option_def *option;      /* whose value comes next; NULL: a key */
    int depth;                            /* 0 outside, 1 in the map, 2 in a list */
    char *err;
    size_t err_size;
};

/* Unquoted null, ~ or nothing, or the tag !!null (YAML 1.2, 10.3.2). */
static bool is_null(const yaml_event_t *scalar)
{
    const char *text = (const char *)scalar->data.scalar.value, *tag = (const char *)scalar->data.scalar.tag;
    if (tag != NULL)
        return strcmp(tag, YAML_NULL_TAG) == 0;
    return scalar->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           (text[0] == 0 || strcmp(text, "~") == 0 || strcasecmp(text, "null") == 0);
}

/* A null sets nothing. */
static bool walk_scalar(struct file_walk *w, const yaml_event_t *event)
{
    const char *text = (const char *)event->data.scalar.value;
    char where[256];
    snprintf(where, sizeof where, "%.200s line %zu", w->path, event->start_mark.line + 1);
    if (w->depth == 0 && is_null(event))
        return true;
    if (w->depth == 0) {
        snprintf(w->err, w->err_size, "%s: the file must be a map from option to value", where);
        return false;
    }
    if (w->option == NULL) {
        char name[OPTION_NAME_BYTES];
        spell_as_option(text, strlen(text), name);
        w->option = config_option(name);
        if (w->option == NULL || strcmp(w->option->name, "config") == 0) {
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
    if (is_null(event))
        return true;
    *seen_at(&w->valued, o) = true;
    return *seen_at(&w->seen, o) || set(w->config, o, text, where, w->err, w->err_size);
}

static bool walk_event(struct file_walk *w, const yaml_event_t *event)
{
    size_t line = event->start_mark.line + 1;
    switch (event->type) {
    case YAML_SCALAR_EVENT:
        return walk_scalar(w, event);
    case YAML_MAPPING_START_EVENT:
        if (w->depth == 0) {
            w->depth = 1;
            return true;
        }
        break;
    case YAML_SEQUENCE_START_EVENT:
        if (w->depth == 1 && w->option != NULL && is_list(w->option)) {
            *seen_at(&w->valued, w->option) = true;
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

/* Web pages and Chinese input methods put look-alikes where YAML needs an ASCII colon or space. */
static void point_out_look_alike(FILE *in, char *err, size_t err_size)
{
    static const struct {
        const char *bytes, *name;
    } look_alikes[] = {
        {"\u00a0", "no-break space"}, {"\u3000", "full-width space"}, {"\uff1a", "full-width colon"}};
    const size_t used = strlen(err);
    char line[4096];
    if (fseek(in, 0, SEEK_SET) != 0)
        return;
    for (size_t number = 1; fgets(line, sizeof line, in) != NULL; number++) {
        const char *at = line + strspn(line, " -");
        while (isalnum((unsigned char)*at) || *at == '-' || *at == '_')
            at++;
        at += *at == ':';
        for (size_t i = 0; i < sizeof look_alikes / sizeof look_alikes[0]; i++) {
            if (strncmp(at, look_alikes[i].bytes, strlen(look_alikes[i].bytes)) == 0) {
                snprintf(err + used, err_size - used, " (line %zu has a %s)", number, look_alikes[i].name);
                return;
            }
        }
    }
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
    if (!ok)
        point_out_look_alike(in, err, err_size);
    fclose(in);
    seen_add(seen, &w.valued);
    return ok;
}

/* DTM's own names, below every other source: in DTM too the file wins.  Source:
 * docs/migrate/dtm.md. */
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
        if (!value_parse_number(value, NULL, &port) || port == 0 || port > UINT16_MAX) {
            snprintf(err, err_size, "%s: a port is 1 to 65535, not '%.40s'", where, value);
            return false;
        }
        snprintf(text, sizeof text, "0.0.0.0:%u", (unsigned)port);
        value = text;
    }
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
    *config = (struct config){.http_threads = CONFIG_AUTOMATIC};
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
