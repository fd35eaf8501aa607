/* Word wrapping for the help texts of all programs. */
#ifndef COMMON_WRAP_H
#define COMMON_WRAP_H

#include <stdio.h>
#include <string.h>

#define WRAP_COLUMNS 80

/* Prints ASCII `text` and a newline, breaking at spaces so that lines fit WRAP_COLUMNS.  The cursor
 * is at `column`; it first advances to `indent`, where all later lines start too.  Newlines in the
 * text are kept.  A word that is longer than a line is not split. */
static inline void wrap_print(FILE *out, const char *text, int column, int indent)
{
    int spaces = column < indent ? indent - column : 0;
    while (*text != '\0') {
        const int length = (int)strcspn(text, " \n");
        if (length == 0) {
            spaces++;
            if (*text++ == '\n') {
                (void)fputc('\n', out);
                column = 0;
                spaces = indent;
            }
            continue;
        }
        if (column > indent && column + spaces + length > WRAP_COLUMNS) {
            (void)fputc('\n', out);
            column = 0;
            spaces = indent;
        }
        (void)fprintf(out, "%*s%.*s", spaces, "", length, text);
        column += spaces + length;
        spaces = 0;
        text += length;
    }
    (void)fputc('\n', out);
}

/* Prints one row of a two-column list: `term`, and `text` from column `indent`.  The text starts on
 * the next line if the term is too long. */
static inline void wrap_print_row(FILE *out, const char *term, const char *text, int indent)
{
    int column = 2 + (int)strlen(term);
    (void)fputs("  ", out);
    if (column + 2 > indent) {
        wrap_print(out, term, 2, 2);
        column = 0;
    } else {
        (void)fputs(term, out);
    }
    wrap_print(out, text, column, indent);
}

#endif /* COMMON_WRAP_H */
