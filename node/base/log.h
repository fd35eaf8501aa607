/* The log of the node: one event per line on stderr, as a JSON object for machines or as text
 * for people. */
#ifndef NODE_LOG_H
#define NODE_LOG_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "node/base/json.h"

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERROR };

/* Where and how to write.  Const after set-up but for the level, so any thread may use it: a line is
 * one write(2). */
struct log {
    int fd;
    bool json;
    enum log_level level; /* events below it are dropped */
    uint64_t node;        /* id of this node; 0 before it is known */
};

/* Longest line; what does not fit is cut. */
#define LOG_LINE_BYTES_MAX 2048

/* Lines lost since start, because whoever reads the log did not take them. */
uint64_t log_lost(void);

/* Write one event.  Never waits for the reader: while a pipe, socket or terminal is full, lines
 * are lost, and the next one that is taken follows an event log_lines_lost.  `event` is a fixed
 * name; the format is `key=value key=value`, a value in double quotes where it reads better.
 *
 * The fields are those of the format: a text that is put in can make none, whatever it holds.  A key
 * behind a '?' is left out when its value is empty.  (A format of "%s" alone takes pairs that somebody
 * else has put together.) */
void log_write(const struct log *log, enum log_level level, const char *event, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* From now on; on the loop thread. */
void log_set_level(struct log *log, enum log_level level);

/* The line alone, without its newline; for tests.  `time_us` is microseconds since 1970. */
void log_format(const struct log *log, enum log_level level, const char *event, const char *details,
                int64_t time_us, struct text *out);

/* ---- log_fields.c: private to log.c ---- */

/* Ahead of each field of the format, in the details that log_fields() writes. */
#define LOG_FIELD '\x1f'

/* Write format and arguments to `out`, terminated; what does not fit is cut. */
void log_fields(char *out, size_t size, const char *format, va_list args)
    __attribute__((format(printf, 3, 0)));
/* Bytes of `key=` at `s` but the equals sign; 0: there is none. */
size_t log_key_size(const char *s);

/* "debug", "info", ...; -1 for another word. */
int log_level_by_name(const char *name);

#endif /* NODE_LOG_H */
