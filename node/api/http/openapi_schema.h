/* Fields of requests and answers as JSON Schema in the dialect of OpenAPI 3.0.  Private to
 * openapi.c. */
#ifndef NODE_OPENAPI_SCHEMA_H
#define NODE_OPENAPI_SCHEMA_H

#include "node/api/http/answers.h"

/* ",": between members, not before the first. */
void openapi_comma(struct text *out, bool *first);

/* Does the path hold the field, in braces? */
bool openapi_is_captured(const struct route *route, const char *name);

/* May a client set it? */
static inline bool field_is_public(const struct field *f)
{
    return (f->flags & FIELD_INTERNAL) == 0;
}
/* Must a client set it? */
static inline bool field_is_required(const struct field *f)
{
    return (f->flags & (FIELD_REQUIRED | FIELD_WANTED)) != 0 && f->unless == 0;
}

/* Schema of one field's value; `place` as below. */
void openapi_field(struct text *out, const struct field *f, const char *place);
/* An object of those fields for which `given` says false, all that clients may set without it; the brace
 * that opens it is the caller's.  The field by which a row is chosen is required.  `place` is the pattern of
 * the path, or the name of the list that holds such objects. */
void openapi_object(struct text *out, const struct field *fields,
                    bool (*given)(const struct route *route, const char *field), const struct route *route,
                    const char *place);

/* openapi_rules.c: how a text looks there, as a regular expression within JSON; NULL: nothing special. */
const char *openapi_pattern(const char *place, const char *field);
/* A member of an object's schema that says which fields go together, with a comma before it; nothing where
 * there is no such rule. */
void openapi_rules(struct text *out, const char *place, const struct field *fields);

/* Every schema that others refer to: objects in requests, answers, and the envelope of each. */
void openapi_schemas(struct text *out);

#endif /* NODE_OPENAPI_SCHEMA_H */
