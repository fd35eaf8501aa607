/* Business types in the form that `business put` takes. */
#ifndef CTL_BUSINESS_H
#define CTL_BUSINESS_H

#include "client/ctl/fields.h"

/* The API shows most of a definition inside "template": replace that field by its members. */
enum exit_code business_flatten(struct fields *f);
/* Print the type in a response as such a definition; with --json, as the API shows it. */
enum exit_code business_show(const struct ctl *ctl, const struct answer *a);

#endif /* CTL_BUSINESS_H */
