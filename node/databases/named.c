/* Finds named parameters in SQL: enough of its grammar to know what is quoted. */
#include "node/databases/named.h"

#include <string.h>
#include <strings.h>

struct scan {
    const char *start, *at, *end;
    const struct named_rules *rules;
    char previous; /* the last character that was neither white space nor in a comment */
};

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (unsigned char)c >= 0x80;
}

static bool is_word(char c)
{
    return is_letter(c) || (c >= '0' && c <= '9');
}

/* The character so far ahead; 0 behind the end. */
static char peek(const struct scan *s, size_t ahead)
{
    return ahead < (size_t)(s->end - s->at) ? s->at[ahead] : 0;
}

static char before(const struct scan *s, size_t back)
{
    return back <= (size_t)(s->at - s->start) ? s->at[-(ptrdiff_t)back] : 0;
}

/* Does a text that begins here read \' as a quote inside it?  PostgreSQL: always in E'...'. */
static bool escapes(const struct scan *s)
{
    char e = before(s, 1);
    bool marked = s->rules->postgresql && (e == 'e' || e == 'E') && !is_word(before(s, 2));
    return *s->at != '`' && !(s->rules->postgresql && *s->at == '"') && (s->rules->backslashes || marked);
}

static void skip_quoted(struct scan *s)
{
    const bool escaped = escapes(s);
    const char quote = *s->at++;
    while (s->at < s->end) {
        if (escaped && *s->at == '\\' && s->at + 1 < s->end)
            s->at++;
        else if (*s->at == quote && peek(s, 1) != quote)
            break;
        else if (*s->at == quote)
            s->at++; /* doubled: one inside */
        s->at++;
    }
    if (s->at < s->end)
        s->at++;
}

static void skip_line(struct scan *s)
{
    while (s->at < s->end && *s->at != '\n')
        s->at++;
}

/* Only PostgreSQL nests comments. */
static void skip_comment(struct scan *s)
{
    uint32_t depth = 1;
    s->at += 2;
    while (s->at < s->end && depth > 0) {
        bool opens = s->rules->postgresql && *s->at == '/' && peek(s, 1) == '*';
        bool closes = *s->at == '*' && peek(s, 1) == '/';
        depth += opens;
        depth -= closes;
        s->at += opens || closes ? 2 : 1;
    }
}

/* $tag$ ... $tag$.  False: none begins here. */
static bool skip_dollars(struct scan *s)
{
    size_t n = 1;
    if (is_word(before(s, 1)) || before(s, 1) == '$' || (peek(s, 1) >= '0' && peek(s, 1) <= '9'))
        return false;
    while (is_word(peek(s, n)))
        n++;
    if (peek(s, n) != '$')
        return false;
    n++;
    const char *tag = s->at;
    s->at += n;
    while (s->at < s->end && ((size_t)(s->end - s->at) < n || memcmp(s->at, tag, n) != 0))
        s->at++;
    if (s->at < s->end)
        s->at += n;
    return true;
}

static bool comment_line_begins(const struct scan *s)
{
    if (*s->at == '#')
        return !s->rules->postgresql;
    if (*s->at != '-' || peek(s, 1) != '-')
        return false;
    return s->rules->postgresql || (unsigned char)peek(s, 2) <= ' '; /* MariaDB wants a space behind it */
}

/* Step over what cannot hold a parameter.  False: the character here is plain. */
static bool skip(struct scan *s)
{
    char c = *s->at;
    if (c == '\'' || c == '"' || (c == '`' && !s->rules->postgresql))
        skip_quoted(s);
    else if (comment_line_begins(s))
        skip_line(s);
    else if (c == '/' && peek(s, 1) == '*')
        skip_comment(s);
    else if (c != '$' || !s->rules->postgresql)
        return false;
    else
        return skip_dollars(s);
    return true;
}

/* Commands that begin or end a transaction: the branch's own is the coordinator's business. */
static bool ends_transaction(const char *word, size_t size)
{
    static const char *const words[] = {"abort",   "begin",    "commit", "end",
                                        "prepare", "rollback", "start",  "xa"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (strlen(words[i]) == size && strncasecmp(word, words[i], size) == 0)
            return true;
    return false;
}

/* Step over white space and comments. */
static void skip_space(struct scan *s)
{
    while (s->at < s->end)
        if ((unsigned char)*s->at <= ' ')
            s->at++;
        else if ((*s->at != '-' && *s->at != '/') || !skip(s))
            break;
}

/* The same, and then over the next word if it is `word`. */
static bool take_word(struct scan *s, const char *word)
{
    const size_t size = strlen(word);
    skip_space(s);
    if ((size_t)(s->end - s->at) < size || strncasecmp(s->at, word, size) != 0 || is_word(peek(s, size)) ||
        peek(s, size) == '.')
        return false;
    s->at += size;
    return true;
}

/* After the keyword SET: limit the setting to the transaction. */
static void localize_set(struct scan *s, struct text *out)
{
    struct scan ahead = *s;
    if (take_word(&ahead, "local") || take_word(&ahead, "constraints"))
        return;
    text_cstr(out, " local ");
    if (!take_word(&ahead, "session"))
        return;
    const char *after_session = ahead.at;
    if (!take_word(&ahead, "authorization") && !take_word(&ahead, "characteristics"))
        s->at = after_session;
}

static void placeholder_put(struct text *out, struct named *named, const struct scan *s)
{
    if (is_word(before(s, 1))) /* or it would become a part of that word */
        text_char(out, ' ');
    text_char(out, s->rules->postgresql ? '$' : '?');
    if (s->rules->postgresql)
        text_uint(out, named->n);
}

/* Of an operator, a cast or a subscript, which would make a parameter part of a larger expression. */
static bool continues_expression(char c)
{
    return c != 0 && strchr("+-*/<>=~!@#%^&|`?:[", c) != NULL;
}

static bool take_comparison(struct scan *s)
{
    (void)take_word(s, "not");
    if (take_word(s, "between")) {
        (void)take_word(s, "symmetric");
        return true;
    }
    const char *from = s->at;
    while (peek(s, 0) != 0 && strchr("<>=!", *s->at) != NULL)
        s->at++;
    return s->at > from;
}

/* After the parameter `name`: is it compared with another one, and are both numbers? */
static bool compares_numbers(struct scan s, struct assent_bytes name)
{
    if (!s.rules->postgresql || s.rules->is_number == NULL || continues_expression(s.previous) ||
        !take_comparison(&s))
        return false;
    /* These return a text for parameters alone, which the cast turns into an error. */
    (void)(take_word(&s, "coalesce") || take_word(&s, "greatest") || take_word(&s, "least") ||
           take_word(&s, "nullif"));
    for (skip_space(&s); peek(&s, 0) == '('; skip_space(&s))
        s.at++;
    if (peek(&s, 0) != ':' || !is_letter(peek(&s, 1)))
        return false;
    const char *other = ++s.at;
    while (is_word(peek(&s, 0)))
        s.at++;
    const struct assent_bytes other_name = {(const uint8_t *)other, (size_t)(s.at - other)};
    skip_space(&s);
    return !continues_expression(peek(&s, 0)) && s.rules->is_number(s.rules->data, name) &&
           s.rules->is_number(s.rules->data, other_name);
}

/* At a colon: a parameter, or something else with colons. */
static const char *colon_take(struct scan *s, struct text *out, struct named *named)
{
    size_t n = 1;
    while (is_word(peek(s, n)))
        n++;
    if (!is_letter(peek(s, 1))) {
        n = peek(s, 1) == ':' || peek(s, 1) == '=' ? 2 : 1;
        text_put(out, s->at, n);
        s->at += n;
        return NULL;
    }
    if (named->n == NAMED_MAX)
        return "a statement has more than 256 parameters";
    named->name[named->n++] = (struct assent_bytes){(const uint8_t *)s->at + 1, n - 1};
    placeholder_put(out, named, s);
    s->at += n;
    if (compares_numbers(*s, named->name[named->n - 1]))
        text_cstr(out, "::numeric");
    return NULL;
}

const char *named_parse(struct text *out, struct named *named, struct assent_bytes sql,
                        const struct named_rules *rules)
{
    const char *start = (const char *)sql.base, *error = NULL;
    struct scan s = {.start = start, .at = start, .end = start + sql.size, .rules = rules};
    bool first = true; /* no word was seen yet */
    named->n = 0;
    while (s.at < s.end && error == NULL) {
        const char *from = s.at;
        struct scan ahead = s;
        skip_space(&ahead);
        if (ahead.at > from) {
            s.at = ahead.at;
            text_put(out, from, (size_t)(s.at - from));
            continue;
        }
        if (skip(&s)) {
            text_put(out, from, (size_t)(s.at - from));
        } else if (is_word(*s.at)) {
            while (s.at < s.end && (is_word(*s.at) || (*s.at == '$' && rules->postgresql)))
                s.at++;
            if (first && ends_transaction(from, (size_t)(s.at - from)))
                error = "a statement may not begin or end a transaction";
            /* a letter before a quote is a part of it, as in E'...' */
            text_put(out, from, (size_t)(s.at - from));
            if (first && rules->pooled && s.at - from == 3 && strncasecmp(from, "set", 3) == 0)
                localize_set(&s, out);
            first = false;
        } else if (*s.at == ':') {
            error = colon_take(&s, out, named);
        } else if (*s.at == (rules->postgresql ? '$' : '?')) {
            error = "parameters of statements have names: write :name";
        } else {
            text_char(out, *s.at++);
        }
        s.previous = s.at[-1];
    }
    return error;
}

bool named_is_routine(struct assent_bytes sql, const struct named_rules *rules)
{
    const char *start = (const char *)sql.base;
    struct scan s = {.start = start, .at = start, .end = start + sql.size, .rules = rules};
    return take_word(&s, "call") || take_word(&s, "do");
}
