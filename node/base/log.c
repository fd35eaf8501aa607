/* The log of the node: one event per line on stderr, as a JSON object for machines or as text
 * for people. */
#include "node/base/log.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "node/base/log_recent.h"

/* So many bytes of details fit into a line even when each of them is escaped by six. */
#define LOG_ESCAPED_BYTES 512

static const char *const level_names[] = {"debug", "info", "warning", "error"};

int log_level_by_name(const char *name)
{
    for (int i = LOG_DEBUG; i <= LOG_ERROR; i++)
        if (strcmp(name, level_names[i]) == 0)
            return i;
    return -1;
}

static void put_time(struct text *out, int64_t time_us)
{
    time_t seconds = (time_t)(time_us / 1000000);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    char stamp[32];
    strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", &tm);
    text_printf(out, "%s.%06dZ", stamp, (int)(time_us % 1000000));
}

/* Where the value that starts at `s` ends: after its closing quote, before ` key=`, or at
 * the end. */
static size_t value_length(const char *s)
{
    size_t n = 0;
    if (*s == '"' && strchr(s + 1, '"') != NULL)
        return (size_t)(strchr(s + 1, '"') - s) + 1;
    while (s[n] != 0 && !(s[n] == ' ' && log_key_size(s + n + 1) > 0))
        n++;
    return n;
}

/* A number JSON takes and every reader holds exactly: up to 15 digits, no leading zero. */
static bool is_number(const char *s, size_t size)
{
    size_t from = size > 0 && s[0] == '-' ? 1 : 0, digits = size - from;
    if (digits == 0 || digits > 15 || (s[from] == '0' && digits > 1))
        return false;
    for (size_t i = from; i < size; i++)
        if (!isdigit((unsigned char)s[i]))
            return false;
    return true;
}

/* For people: as it is, unless that could be taken for something else. */
static void put_plain(struct text *out, struct assent_bytes value, bool quoted)
{
    bool doubtful = !json_is_visible(value) || memchr(value.base, '"', value.size) != NULL;
    for (size_t i = 0; i + 1 < value.size && !doubtful; i++)
        doubtful = value.base[i] == ' ' && log_key_size((const char *)value.base + i + 1) > 0;
    if (doubtful)
        json_quote_visible(out, value);
    else
        text_printf(out, quoted ? "\"%.*s\"" : "%.*s", (int)value.size, (const char *)value.base);
}

/* One field, or a message without a key. */
static void put_field(const struct log *log, struct text *out, const char *s, size_t key, size_t size)
{
    const char *value = s + key + (key > 0);
    const bool quoted = size >= 2 && value[0] == '"' && value[size - 1] == '"';
    const struct assent_bytes inner = {(const uint8_t *)value + quoted, quoted ? size - 2 : size};
    if (!log->json) {
        text_char(out, ' ');
        text_put(out, s, key + (key > 0));
        put_plain(out, inner, quoted);
        return;
    }
    text_char(out, ',');
    json_quote(out, key > 0 ? (struct assent_bytes){(const uint8_t *)s, key} : bytes_of("message"));
    text_char(out, ':');
    if (is_number(value, size))
        text_put(out, value, size);
    else
        json_quote_visible(out, inner);
}

/* The fields that log_fields() has marked. */
static void put_fields(const struct log *log, struct text *out, const char *details)
{
    for (const char *s = details, *end; *s != 0; s = end) {
        s += *s == LOG_FIELD;
        end = strchrnul(s, LOG_FIELD);
        const bool optional = *s == '?';
        s += optional;
        const size_t key = log_key_size(s), size = (size_t)(end - s) - key - (key > 0);
        if (size > 0 || (key > 0 && !optional))
            put_field(log, out, s, key, size);
    }
}

/* Pairs that somebody else has put together. */
static void put_pairs(const struct log *log, struct text *out, const char *details)
{
    for (const char *s = details; *s != 0;) {
        const size_t key = log_key_size(s);
        const char *value = key > 0 ? s + key + 1 : s;
        const size_t size = value_length(value);
        put_field(log, out, s, key, size);
        s = value + size;
        while (*s == ' ')
            s++;
    }
}

static void put_details(const struct log *log, struct text *out, const char *details)
{
    if (*details == LOG_FIELD)
        put_fields(log, out, details);
    else
        put_pairs(log, out, details);
}

void log_format(const struct log *log, enum log_level level, const char *event, const char *details,
                int64_t time_us, struct text *out)
{
    if (!log->json) {
        put_time(out, time_us);
        text_printf(out, " %-7s %s", level_names[level], event);
    } else {
        text_cstr(out, "{\"time\":\"");
        put_time(out, time_us);
        text_printf(out, "\",\"level\":\"%s\",\"event\":", level_names[level]);
        json_quote_cstr(out, event);
        text_printf(out, ",\"node\":%llu", (unsigned long long)log->node);
    }
    put_details(log, out, details);
    if (log->json)
        text_char(out, '}');
}

/* One process has one log.  The mutex also keeps lines of several threads apart. */
static struct {
    pthread_mutex_t mutex;
    uint64_t lost, told; /* lines; those of which the log speaks already */
} output = {.mutex = PTHREAD_MUTEX_INITIALIZER};

uint64_t log_lost(void)
{
    pthread_mutex_lock(&output.mutex);
    uint64_t lost = output.lost;
    pthread_mutex_unlock(&output.mutex);
    return lost;
}

/* A pipe that is writable takes PIPE_BUF bytes at once (pipe(7)), and no line is longer.  A socket is
 * asked not to wait.  A file is always writable. */
static bool put_line(int fd, const struct text *line)
{
    struct pollfd ready = {.fd = fd, .events = POLLOUT};
    if (poll(&ready, 1, 0) != 1 || (ready.revents & POLLOUT) == 0)
        return false;
    ssize_t n = send(fd, line->base, line->size, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n < 0 && errno == ENOTSOCK)
        n = write(fd, line->base, line->size);
    return n == (ssize_t)line->size;
}

static int64_t read_time_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void render(const struct log *log, enum log_level level, const char *event, const char *details,
                   struct text *line)
{
    text_reset(line);
    log_format(log, level, event, details, read_time_us(), line);
    text_char(line, '\n');
}

static void put(const struct log *log, const struct text *line)
{
    char lost[48], buffer[256];
    struct text notice = TEXT_IN(buffer);
    pthread_mutex_lock(&output.mutex);
    bool taken = true;
    if (output.lost > output.told) {
        snprintf(lost, sizeof lost, "lines=%llu", (unsigned long long)(output.lost - output.told));
        render(log, LOG_WARNING, "log_lines_lost", lost, &notice);
        taken = put_line(log->fd, &notice);
        if (taken)
            output.told = output.lost;
    }
    if (!taken || !put_line(log->fd, line))
        output.lost++;
    pthread_mutex_unlock(&output.mutex);
}

/* As text, whatever the format of the log. */
static void keep_recent(enum log_level level, const char *event, const char *details, struct text *buffer)
{
    static const struct log plain = {.json = false};
    text_reset(buffer);
    put_details(&plain, buffer, details);
    struct assent_bytes fields = {NULL, 0};
    if (buffer->size > 0) /* each field follows a space */
        fields = (struct assent_bytes){(const uint8_t *)buffer->base + 1, buffer->size - 1};
    log_recent_add(level, event, fields, read_time_us());
}

void log_set_level(struct log *log, enum log_level level)
{
    __atomic_store_n(&log->level, level, __ATOMIC_RELAXED);
}

void log_write(const struct log *log, enum log_level level, const char *event, const char *format, ...)
{
    if (level < __atomic_load_n(&log->level, __ATOMIC_RELAXED))
        return;
    char details[LOG_LINE_BYTES_MAX];
    va_list args;
    va_start(args, format);
    log_fields(details, sizeof details, format, args);
    va_end(args);
    char buffer[PIPE_BUF]; /* the line may be about exhausted memory */
    struct text line = TEXT_IN(buffer);
    render(log, level, event, details, &line);
    if (line.overflow) {
        details[LOG_ESCAPED_BYTES] = 0;
        render(log, level, event, details, &line);
    }
    assert(!line.overflow);
    put(log, &line);
    if (level >= LOG_WARNING)
        keep_recent(level, event, details, &line);
}
