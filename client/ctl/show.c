/* Results for people (lines and tables) and for programs (JSON).
 *
 * Names, errors and payloads are texts of others: whatever would move the cursor, colour the
 * terminal or turn the direction of writing is replaced (for people by '?') or escaped (in
 * JSON). */
#include <locale.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>
#include <wchar.h>

#include "client/ctl/ctl.h"

#define COLUMNS_MAX    16
#define WIDTH_CUT      12 /* no column is cut below this */
#define SPACE          2  /* between columns */
#define WIDTH_NO_LIMIT (1 << 30)
#define DEPTH_MAX      256 /* of JSON that is laid out; what is deeper follows in one line */

/* ---- characters ---- */

void show_init(void)
{
    locale_t utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    if (utf8 != (locale_t)0)
        (void)uselocale(utf8); /* for decoding and widths, whatever the user's locale is */
}

/* Bytes of the character at `at`; 0: the bytes are no UTF-8. */
static size_t decode(const char *at, size_t size, wchar_t *c)
{
    mbstate_t state = {0};
    size_t n = mbrtowc(c, at, size, &state);
    return n == 0 ? 1 : n <= size ? n : 0;
}

/* C0, DEL and C1 controls, separators of lines, and marks that turn the direction of
 * writing. */
static bool is_control(wchar_t c)
{
    return c < 0x20 || (c >= 0x7f && c < 0xa0) || c == 0x61c || c == 0x200e || c == 0x200f ||
           (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

/* Columns of a terminal that a character takes. */
static int width_of(wchar_t c)
{
    int width = wcwidth(c);
    return width >= 0 ? width : 1; /* newer than the C library */
}

/* One line of text as it may be shown. */
struct cell {
    char *text;
    int width;
};

static struct cell clean(const char *bytes, size_t size)
{
    struct cell cell = {malloc(size + 1), 0};
    size_t at = 0, n;
    if (cell.text == NULL)
        abort();
    for (size_t i = 0; i < size; i += n) {
        wchar_t c = L'?';
        n = decode(bytes + i, size - i, &c);
        if (n == 0 || is_control(c)) {
            cell.text[at++] = c == '\n' || c == '\t' ? ' ' : '?';
            cell.width++;
            n = n == 0 ? 1 : n;
        } else {
            memcpy(cell.text + at, bytes + i, n);
            at += n;
            cell.width += width_of(c);
        }
    }
    cell.text[at] = '\0';
    return cell;
}

/* Print a cell in `width` columns: filled up when it is followed by another one, cut when it is
 * wider. */
static void put_cell(const struct cell *cell, int width, bool last)
{
    if (cell->width <= width) {
        (void)printf("%s%*s", cell->text, last ? 0 : width - cell->width + SPACE, "");
        return;
    }
    int used = 0;
    for (const char *at = cell->text; *at != '\0';) {
        wchar_t c = L'?';
        size_t n = decode(at, strlen(at), &c);
        if (n == 0 || used + width_of(c) > width - 1)
            break;
        (void)fwrite(at, 1, n, stdout);
        used += width_of(c);
        at += n;
    }
    (void)printf("\u2026%*s", last ? 0 : width - 1 - used + SPACE, "");
}

/* ---- values for people ---- */

static bool ends(const char *text, const char *tail)
{
    size_t n = strlen(text), m = strlen(tail);
    return n >= m && strcmp(text + n - m, tail) == 0;
}

const char *show_format_time(long long us, char out[SHOW_TIME_BYTES])
{
    const time_t seconds = (time_t)(us / 1000000);
    struct tm tm;
    char day[32];
    (void)strftime(day, sizeof day, "%Y-%m-%dT%H:%M:%S", gmtime_r(&seconds, &tm));
    (void)snprintf(out, SHOW_TIME_BYTES, "%s.%03dZ", day, (int)(us / 1000 % 1000));
    return out;
}

/* One value in one line; times become dates. */
static struct cell cell_of(const char *name, struct piece v)
{
    if (v.size == 0 || piece_is(v, 'n'))
        return clean("-", 1);
    size_t size;
    char *text = piece_text(v, &size);
    long long us = ends(name, "Us") && !piece_is(v, '"') ? strtoll(text, NULL, 10) : 0;
    if (us > 1000000000000000) {
        char date[SHOW_TIME_BYTES];
        free(text);
        return clean(date, strlen(show_format_time(us, date)));
    }
    struct cell cell = clean(text, size);
    free(text);
    return cell;
}

/* ---- tables ---- */

struct table {
    char names[COLUMNS_MAX][64];
    int widths[COLUMNS_MAX];
    size_t columns, rows;
    struct cell *cells; /* row by row, the headings first */
};

static void split_columns(struct table *t, const char *columns, struct piece rows)
{
    if (columns == NULL) { /* those of the first row */
        struct piece key, value, rest = piece_enter(rows), first = {NULL, 0};
        (void)piece_next(&rest, &key, &first);
        rest = piece_enter(first);
        while (t->columns < COLUMNS_MAX && piece_next(&rest, &key, &value))
            (void)snprintf(t->names[t->columns++], sizeof t->names[0], "%.*s",
                           key.size > 2 ? (int)key.size - 2 : 0, key.at + 1);
        return;
    }
    while (*columns != '\0' && t->columns < COLUMNS_MAX) {
        size_t size = strcspn(columns, " ");
        (void)snprintf(t->names[t->columns++], sizeof t->names[0], "%.*s", (int)size, columns);
        columns += size + (columns[size] == ' ');
    }
}

static struct cell heading(const char *name)
{
    char out[128];
    size_t at = 0;
    for (; *name != '\0'; name++) {
        if (*name >= 'A' && *name <= 'Z')
            out[at++] = '_';
        out[at++] = (char)(*name >= 'a' && *name <= 'z' ? *name - 32 : *name);
    }
    return clean(out, at);
}

static void fill(struct table *t, struct piece rows)
{
    struct piece rest = piece_enter(rows), key, value;
    for (t->rows = 1; piece_next(&rest, &key, &value);)
        t->rows++;
    t->cells = calloc(t->rows * t->columns + 1, sizeof *t->cells);
    if (t->cells == NULL)
        abort();
    struct cell *cell = t->cells;
    for (size_t c = 0; c < t->columns; c++)
        *cell++ = heading(t->names[c]);
    for (rest = piece_enter(rows); piece_next(&rest, &key, &value);)
        for (size_t c = 0; c < t->columns; c++)
            *cell++ = cell_of(t->names[c], piece_member(value, t->names[c]));
    for (size_t i = 0; i < t->rows * t->columns; i++)
        if (t->cells[i].width > t->widths[i % t->columns])
            t->widths[i % t->columns] = t->cells[i].width;
}

/* Columns of the terminal; without one nothing is ever cut. */
static int screen_width(void)
{
    struct winsize size;
    return isatty(STDOUT_FILENO) && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0
               ? size.ws_col
               : WIDTH_NO_LIMIT;
}

/* The first column names the row, and a local node's address is useless without its port. */
static int cut_width(const struct table *t, size_t column, int most)
{
    static const char *const addresses[] = {"http", "rpc", "grpc", "seata", "raft"};
    for (size_t i = 0; i < sizeof addresses / sizeof *addresses; i++)
        if (strcmp(t->names[column], addresses[i]) == 0)
            return t->widths[column];
    return column > 0 && t->widths[column] > most ? most : t->widths[column];
}

/* Width of the first columns, each cut to `most`. */
static int sum_widths(const struct table *t, size_t columns, int most)
{
    int sum = -SPACE;
    for (size_t c = 0; c < columns; c++)
        sum += cut_width(t, c, most) + SPACE;
    return sum;
}

/* Make the table fit: leave out the last columns where cutting is not enough, and cut the
 * widest of the others.  How many are shown. */
static size_t fit(struct table *t, int screen)
{
    size_t shown = t->columns;
    while (shown > 1 && sum_widths(t, shown, WIDTH_CUT) > screen)
        shown--;
    int most = screen;
    while (most > WIDTH_CUT && sum_widths(t, shown, most) > screen)
        most--;
    for (size_t c = 1; c < shown; c++)
        t->widths[c] = cut_width(t, c, most);
    return shown;
}

/* These columns of a listing say why a row is stuck, so they go below it if they do not fit. */
static bool is_diagnosis(const char *name)
{
    return strcmp(name, "lastError") == 0 || strcmp(name, "openPaths") == 0 || strcmp(name, "next") == 0;
}

static void put_diagnoses(const struct table *t, size_t row, size_t shown)
{
    for (size_t c = shown; c < t->columns; c++) {
        const char *text = t->cells[row * t->columns + c].text;
        if (is_diagnosis(t->names[c]) && text[0] != '\0' && strcmp(text, "-") != 0 && strcmp(text, "[]") != 0)
            (void)printf("  %s: %s\n", t->cells[c].text, text);
    }
}

static void put_omitted(const struct table *t, size_t shown, bool listing)
{
    bool any = false;
    for (size_t c = shown; c < t->columns; c++) {
        if (listing && is_diagnosis(t->names[c]))
            continue;
        (void)printf("%s%s", any ? " " : "(this terminal is too narrow for ", t->cells[c].text);
        any = true;
    }
    if (any)
        (void)puts(")");
}

static void table(struct piece rows, const char *columns)
{
    struct table t = {.columns = 0};
    split_columns(&t, columns, rows);
    fill(&t, rows);
    size_t shown = fit(&t, screen_width());
    for (size_t r = 0; r < t.rows; r++) {
        for (size_t c = 0; c < shown; c++)
            put_cell(&t.cells[r * t.columns + c], t.widths[c], c + 1 == shown);
        (void)putchar('\n');
        if (r > 0 && columns != NULL)
            put_diagnoses(&t, r, shown);
    }
    put_omitted(&t, shown, columns != NULL);
    for (size_t i = 0; i < t.rows * t.columns; i++)
        free(t.cells[i].text);
    free(t.cells);
}

/* ---- lines ---- */

static bool is_table(struct piece v)
{
    return piece_is(v, '[') && piece_is(piece_enter(v), '{');
}

/* The bytes of a clean text that fit into `width` columns: whole words if possible, and at least a character. */
static size_t measure_line(const char *text, int width)
{
    size_t at = 0, words = 0;
    while (text[at] != '\0') {
        wchar_t c = L'?';
        const size_t n = decode(text + at, strnlen(text + at, 4), &c);
        words = c == L' ' ? at : words;
        width -= width_of(c);
        if (width < 0 && at > 0)
            return words > 0 ? words : at;
        at += n > 0 ? n : 1;
    }
    return at;
}

/* The text begins at `column`, and its further lines at `indent`. */
static void put_wrapped(const char *text, int column, int indent)
{
    const int screen = screen_width();
    for (;; column = indent) {
        const size_t n = measure_line(text, screen - column);
        (void)printf("%.*s\n", (int)n, text);
        text += n + (text[n] == ' ');
        if (*text == '\0')
            return;
        (void)printf("%*s", indent, "");
    }
}

void show_field(const char *name, int name_width, struct piece v)
{
    struct cell text = cell_of(name, v);
    (void)printf("%-*s", name_width + SPACE, name);
    put_wrapped(text.text, name_width + SPACE, name_width + SPACE);
    free(text.text);
}

void show_labelled(const char *label, int label_width, const char *text)
{
    struct cell line = clean(text, strlen(text));
    (void)printf("%-*s", label_width + SPACE, label);
    put_wrapped(line.text, label_width + SPACE, label_width + SPACE);
    free(line.text);
}

void show_block(const char *text, size_t size)
{
    for (size_t at = 0, n; at < size; at += n + 1) {
        const char *end = memchr(text + at, '\n', size - at);
        n = end != NULL ? (size_t)(end - text) - at : size - at;
        struct cell line = clean(text + at, n);
        (void)printf("%*s", SPACE, "");
        put_wrapped(line.text, SPACE, SPACE);
        free(line.text);
    }
}

static void lines(struct piece object)
{
    struct piece rest = piece_enter(object), key, value;
    int width = 0;
    const char *gap = ""; /* before the next table */
    while (piece_next(&rest, &key, &value)) {
        struct cell name = cell_of("", key);
        width = !is_table(value) && name.width > width ? name.width : width;
        free(name.text);
    }
    for (rest = piece_enter(object); piece_next(&rest, &key, &value);) {
        if (is_table(value))
            continue;
        struct cell name = cell_of("", key), text = cell_of(name.text, value);
        put_cell(&name, width, false);
        (void)printf("%s\n", text.text);
        gap = "\n";
        free(name.text);
        free(text.text);
    }
    for (rest = piece_enter(object); piece_next(&rest, &key, &value);) {
        if (!is_table(value))
            continue;
        struct cell name = cell_of("", key);
        (void)printf("%s%s\n", gap, name.text);
        gap = "\n";
        free(name.text);
        table(value, NULL);
    }
}

void show_piece(struct piece v, const char *columns)
{
    if (is_table(v)) {
        table(v, columns);
        return;
    }
    if (!piece_is(v, '{')) {
        struct cell text = cell_of("", v);
        (void)printf("%s\n", piece_is(v, '[') && v.size == 2 ? "none" : text.text);
        free(text.text);
        return;
    }
    struct piece rest = piece_enter(v), key, value; /* a listing: one table and what belongs to it */
    while (columns != NULL && piece_next(&rest, &key, &value)) {
        if (piece_is(value, '[')) {
            show_piece(value, columns);
            struct cell next = cell_of("", piece_member(v, "next"));
            if (piece_is(piece_member(v, "next"), '"'))
                (void)printf("more: after=%s\n", next.text);
            free(next.text);
            if (piece_member(v, "archiveMissing").size > 0)
                show_error("the archive has lost records, so this list may be incomplete");
            return;
        }
    }
    lines(v);
}

/* ---- JSON ---- */

/* A string as it came; controls that JSON allows in it are escaped. */
static void put_string(FILE *out, struct piece s)
{
    size_t n;
    for (size_t i = 0; i < s.size; i += n) {
        wchar_t c = 0xfffd;
        n = decode(s.at + i, s.size - i, &c);
        if (n == 0 || is_control(c))
            (void)fprintf(out, "\\u%04x", (unsigned)c);
        else
            (void)fwrite(s.at + i, 1, n, out);
        n = n == 0 ? 1 : n;
    }
}

static void put_json(FILE *out, struct piece v, int depth, bool compact)
{
    if ((!piece_is(v, '{') && !piece_is(v, '[')) || depth == DEPTH_MAX) {
        put_string(out, v);
        return;
    }
    struct piece rest = piece_enter(v), key, value;
    bool any = false;
    (void)fputc(*v.at, out);
    for (; piece_next(&rest, &key, &value); any = true) {
        if (any)
            (void)fputc(',', out);
        if (!compact)
            (void)fprintf(out, "\n%*s", 2 * (depth + 1), "");
        put_string(out, key);
        if (key.size > 0)
            (void)fputs(compact ? ":" : ": ", out);
        put_json(out, value, depth + 1, compact);
    }
    if (any && !compact)
        (void)fprintf(out, "\n%*s", 2 * depth, "");
    (void)fputc(*v.at == '{' ? '}' : ']', out);
}

void show_piece_json(struct piece v, bool compact)
{
    put_json(stdout, v, 0, compact);
    (void)putchar('\n');
}

/* ---- what this program has put together itself ---- */

void show_value(const json_t *v, const char *columns)
{
    char *text = json_dumps(v, JSON_COMPACT | JSON_ENCODE_ANY);
    if (text != NULL)
        show_piece(piece_of(text, strlen(text)), columns);
    free(text);
}

void show_json(const json_t *v)
{
    char *text = json_dumps(v, JSON_COMPACT | JSON_ENCODE_ANY);
    if (text != NULL)
        show_piece_json(piece_of(text, strlen(text)), false);
    free(text);
}

/* ---- sentences ---- */

__attribute__((format(printf, 3, 0))) static void put_line(FILE *out, const char *prefix, const char *format,
                                                           va_list args)
{
    char *text;
    int size = vasprintf(&text, format, args);
    if (size < 0)
        abort();
    struct cell line = clean(text, (size_t)size);
    (void)fprintf(out, "%s%s\n", prefix, line.text);
    free(line.text);
    free(text);
}

void show_line(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    put_line(stdout, "", format, args);
    va_end(args);
}

void show_wrapped(const char *format, ...)
{
    va_list args;
    char *text;
    va_start(args, format);
    const int size = vasprintf(&text, format, args);
    va_end(args);
    if (size < 0)
        abort();
    const size_t empty = format[0] == '\n';
    const int indent = (int)strspn(text + empty, " ");
    struct cell line = clean(text + empty + indent, (size_t)size - empty - (size_t)indent);
    (void)printf("%s%*s", empty ? "\n" : "", indent, "");
    put_wrapped(line.text, indent, indent > 0 ? indent + 2 * SPACE : 0);
    free(line.text);
    free(text);
}

void show_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    put_line(stderr, "assentctl: ", format, args);
    va_end(args);
}

enum exit_code usage_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    put_line(stderr, "assentctl: ", format, args);
    va_end(args);
    (void)fputs("assentctl: see 'assentctl help'\n", stderr);
    return EXIT_USAGE;
}

enum exit_code show_failure(const struct ctl *ctl, const struct answer *a)
{
    if (ctl->json) {
        json_t *v = json_pack("{s:s, s:s}", "error", a->error, "message", a->message);
        show_json(v);
        json_decref(v);
    }
    bool said = a->endpoint[0] != '\0';
    show_error("%s: %s%s%s%s", a->error, a->message, said ? " (" : "", a->endpoint, said ? ")" : "");
    if (a->code == EXIT_UNKNOWN)
        show_error("it may have been carried out: check before you repeat it");
    if (ctl->token == NULL && strcmp(a->error, "UNAUTHENTICATED") == 0)
        show_error(ctl->https ? "'assentctl login' reads your token and keeps it for these endpoints"
                              : "tokens go by HTTPS only: name the nodes as https://HOST:PORT");
    return a->code;
}

enum exit_code show_answer(const struct ctl *ctl, const struct answer *a, const char *columns)
{
    if (a->code != EXIT_DONE)
        return show_failure(ctl, a);
    if (ctl->json)
        show_piece_json(a->shown, false);
    else
        show_piece(a->shown, columns);
    return EXIT_DONE;
}
