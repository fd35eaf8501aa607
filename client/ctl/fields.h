/* The fields of a request, from arguments and files, typed by the command's schema.
 *
 * Values are kept as JSON text, so that numbers reach the node as they were typed. */
#ifndef CTL_FIELDS_H
#define CTL_FIELDS_H

#include "client/ctl/ctl.h"
#include "common/codec/commands/all.h"

struct fields {
    const struct field *schema; /* NULL: the command has none */
    /* Further names, separated by spaces, or NULL.  A '#' after a name marks a number, a ':' JSON. */
    const char *listed;
    json_t *values; /* an object of JSON texts; owned */
};

/* How a field is typed on the command line. */
enum fields_type {
    FIELDS_UNKNOWN,
    FIELDS_TEXT,
    FIELDS_WORD, /* one of a few */
    FIELDS_BOOL,
    FIELDS_NUMBER,
    FIELDS_ANY,      /* any JSON value, such as a payload */
    FIELDS_STRUCTURE /* a list or a map */
};

#define FIELDS_NAME_BYTES 64

/* Finds a field by its first `size` characters, in any letter case.  `name` gets its own spelling, or else
 * the given one. */
enum fields_type fields_find(const struct fields *f, const char *typed, size_t size,
                             char name[FIELDS_NAME_BYTES]);

/* Those that return an exit code have printed the error. */

/* An argument without a name.  JSON fields take JSON or @FILE. */
enum exit_code fields_set(struct fields *f, const char *name, const char *text);
/* name=value or name:=json. */
enum exit_code fields_set_named(struct fields *f, const char *argument);
/* Is the argument name:=json, or name=value with a field of the command?  With `or_misspelt`, any name counts
 * unless the argument is base64 with padding. */
bool fields_is_named(const struct fields *f, const char *argument, bool or_misspelt);

/* Is the argument @-, @/PATH, @./PATH or @NAME.json?  Other texts may begin with an @. */
bool fields_is_file(const char *argument);
/* Gives the JSON value in the file of "@FILE" or "@-"; free() it.  NULL after an error, which is printed. */
char *fields_read_file(const char *argument);
/* The same for an object, whose members become the fields that are not set otherwise. */
enum exit_code fields_load_file(struct fields *f, const char *argument);
/* Likewise for an object that has been read. */
enum exit_code fields_merge(struct fields *f, struct piece object);

/* The JSON text of a field, borrowed; an empty piece if it is absent. */
struct piece fields_get(const struct fields *f, const char *name);
void fields_put(struct fields *f, const char *name, struct piece json);
/* Gives the fields as a JSON object; free() it. */
char *fields_format(const struct fields *f);

#endif /* CTL_FIELDS_H */
