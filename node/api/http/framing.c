/* Does everybody read the head of this request alike?  (RFC 9112) */
#include "node/api/http/framing.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "common/codec/text.h"

/* Fields that decide something here: a second one would be read by one side and not by the other. */
enum single { HOST, CODING, KEY, NAMESPACE, ORIGIN, LOGIN, SINGLE_NR };
static const struct {
    const char *name;
    size_t size;
    const char *why;
} singles[SINGLE_NR] = {
#define SINGLE(name) name, sizeof(name) - 1, "header " name " is there more than once"
    [HOST] = {SINGLE("Host")},           [CODING] = {SINGLE("Transfer-Encoding")},
    [KEY] = {SINGLE("Idempotency-Key")}, [NAMESPACE] = {SINGLE("X-Assent-Namespace")},
    [ORIGIN] = {SINGLE("Origin")},       [LOGIN] = {SINGLE("Authorization")},
};

struct walk {
    const char *why;
    const char *end; /* of what has been looked at; NULL: the library has checked the lines */
    const char *value[SINGLE_NR];
    const char *length; /* Content-Length */
};

/* What a character may stand in: a token (RFC 9110, 5.6.2); a name or address with its port
 * (RFC 3986, 3.2.2). */
enum { T = 1, H = 2 };
static const uint8_t classes[256] = {['0' ... '9'] = T | H,
                                     ['a' ... 'z'] = T | H,
                                     ['A' ... 'Z'] = T | H,
                                     ['!'] = T | H,
                                     ['$'] = T | H,
                                     ['%'] = T | H,
                                     ['&'] = T | H,
                                     ['\''] = T | H,
                                     ['*'] = T | H,
                                     ['+'] = T | H,
                                     ['-'] = T | H,
                                     ['.'] = T | H,
                                     ['_'] = T | H,
                                     ['~'] = T | H,
                                     ['#'] = T,
                                     ['^'] = T,
                                     ['`'] = T,
                                     ['|'] = T,
                                     ['('] = H,
                                     [')'] = H,
                                     [','] = H,
                                     [';'] = H,
                                     ['='] = H,
                                     [':'] = H,
                                     ['['] = H,
                                     [']'] = H};

static bool consists_of(uint8_t class, const char *text, size_t size)
{
    uint8_t all = class;
    for (size_t i = 0; i < size; i++)
        all &= classes[(uint8_t)text[i]];
    return all != 0;
}

static bool is_token(const char *text, size_t size)
{
    return size > 0 && consists_of(T, text, size);
}

/* A value has no control characters but tabs (RFC 9110, 5.5).  Most have none at all. */
static bool is_value(const char *text, size_t size)
{
    if (!text_has_control((struct assent_bytes){(const uint8_t *)text, size}))
        return true;
    for (size_t i = 0; i < size; i++)
        if (((uint8_t)text[i] < 0x20 && text[i] != '\t') || text[i] == 0x7f)
            return false;
    return true;
}

/* MHD ends each line in place: CR and LF, or LF alone, become zeros.  So the next line begins one or
 * two bytes behind the end of the last one.  If it does not, MHD has cut something off (behind a NUL),
 * or has moved the name because a folded line was joined to it. */
static bool follows(const char *end, const char *next)
{
    const uintptr_t gap = (uintptr_t)next - (uintptr_t)end;
    return end == NULL || gap == 1 || gap == 2;
}

static enum MHD_Result on_field(void *cls, enum MHD_ValueKind kind, const char *name, size_t name_size,
                                const char *value, size_t value_size)
{
    struct walk *w = cls;
    (void)kind;
    if (!is_token(name, name_size)) {
        w->why = "the name of a header is no name; no space may stand before its colon";
        return MHD_NO;
    }
    if (!follows(w->end, name)) {
        w->why = "a header is folded into several lines, or holds a NUL";
        return MHD_NO;
    }
    if (!is_value(value, value_size)) {
        w->why = "the value of a header holds a control character";
        return MHD_NO;
    }
    if (w->end != NULL)
        w->end = value + value_size;
    for (int i = 0; i < SINGLE_NR; i++) {
        if (name_size != singles[i].size || (name[0] | 0x20) != (singles[i].name[0] | 0x20) ||
            strncasecmp(name, singles[i].name, name_size) != 0)
            continue;
        if (w->value[i] != NULL) {
            w->why = singles[i].why;
            return MHD_NO;
        }
        w->value[i] = value;
    }
    if (name_size == 14 && strncasecmp(name, "Content-Length", name_size) == 0) {
        if (w->length != NULL && strcmp(w->length, value) != 0) {
            w->why = "two headers Content-Length differ";
            return MHD_NO;
        }
        w->length = value;
    }
    return MHD_YES;
}

/* Empty when the target has none. */
static bool is_host(const char *text)
{
    return consists_of(H, text, strlen(text));
}

/* Is the whole head accounted for?  Between its last field and its end are two ends of lines, of one
 * kind.  MHD takes a line that begins with a colon for the empty one, too.  That shows here, but for a
 * lone colon between an LF and a CRLF, in either order: these are four zeros as well. */
static bool is_complete(struct MHD_Connection *mhd, const struct framing_line *line, const char *end)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);
    if (end == NULL || info == NULL)
        return true;
    const uintptr_t gap = (uintptr_t)line->method + info->header_size - (uintptr_t)end;
    return (gap == 2 || gap == 4) && memcmp(end, (char[4]){0}, gap) == 0;
}

/* Before 1.0 the library can neither refuse a folded line or a NUL nor report one.  The only trace is
 * where it
 * leaves the fields in its buffer.  A build that placed them otherwise would have all requests refused. */
static bool has_old_parser(void)
{
    return MHD_get_version()[0] == '0';
}

int framing_choose_strictness(void)
{
    /* The old parser gains nothing from 1, and would close some connections without an answer. */
    return has_old_parser() ? 0 : 1;
}

static const char *judge_line(const struct framing_line *line, bool layout)
{
    const char *const method_end = line->method + strlen(line->method);
    if (!is_token(line->method, strlen(line->method)))
        return "the method is no word";
    if (layout && (line->target != method_end + 1 || line->version != line->target + line->target_size + 1))
        return "method, path and version are separated by one space each, and hold no NUL";
    return NULL;
}

const char *framing_refusal(struct MHD_Connection *mhd, const struct framing_line *line)
{
    const bool layout = has_old_parser(), old = strcmp(line->version, "HTTP/1.0") == 0;
    struct walk w = {.end = layout ? line->version + strlen(line->version) : NULL};
    w.why = judge_line(line, layout);
    if (w.why != NULL)
        return w.why;
    MHD_get_connection_values_n(mhd, MHD_HEADER_KIND, on_field, &w);
    if (w.why != NULL)
        return w.why;
    if (!is_complete(mhd, line, w.end))
        return "a header is folded into several lines, or holds a NUL";
    if (w.value[HOST] == NULL && !old)
        return "header Host is missing";
    if (w.value[HOST] != NULL && !is_host(w.value[HOST]))
        return "header Host is no name with a port";
    if (w.value[CODING] != NULL && w.length != NULL)
        return "Content-Length and Transfer-Encoding exclude each other";
    if (w.value[CODING] != NULL && (old || strcasecmp(w.value[CODING], "chunked") != 0))
        return "header Transfer-Encoding takes 'chunked', in HTTP/1.1";
    return NULL;
}

bool framing_target(char *target, const char **path, const char **host)
{
    *host = NULL;
    *path = target;
    for (const char *c = target; *c != 0; c++)
        if ((unsigned char)*c <= 0x20 || *c == 0x7f)
            return false;
    if (target[0] == '/' || strcmp(target, "*") == 0)
        return true;
    const size_t scheme = strncasecmp(target, "http://", 7) == 0    ? 7
                          : strncasecmp(target, "https://", 8) == 0 ? 8
                                                                    : 0;
    const size_t size = strcspn(target + scheme, "/?");
    if (scheme == 0 || size == 0)
        return false;
    /* "http://host/path" -> "host", "/path"; what was the scheme is room for a slash and the end */
    char *rest = target + scheme + size;
    memmove(target, target + scheme, size);
    target[size] = 0;
    if (*rest != '/')
        *--rest = '/';
    *host = target;
    *path = rest;
    return is_host(target);
}
