/* Variables that begin with ASSENT_ but set no option.  Other programs share the prefix, so they are no
 * error.  One that resembles an option causes the warning unknown_variable. */
#ifndef NODE_VARIABLES_H
#define NODE_VARIABLES_H

struct log;

/* Log each with the nearest known name: as a warning if it looks like a misspelling of that one. */
void variables_log_unknown(char **env, const struct log *logger);

#endif /* NODE_VARIABLES_H */
