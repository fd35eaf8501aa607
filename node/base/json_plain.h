/* Reading JSON as most programs write it: strings without \u, numbers of few digits.  jansson asks a
 * function for each character and copies it three times, which is the larger part of taking a small request;
 * this makes the same values of its own, and leaves everything that is not plain to it. */
#ifndef NODE_JSON_PLAIN_H
#define NODE_JSON_PLAIN_H

#include <jansson.h>

/* What json_loadb() returns; NULL: ask that, whether the text is JSON or not. */
json_t *json_plain_load(const char *text, size_t size, size_t flags);

#endif /* NODE_JSON_PLAIN_H */
