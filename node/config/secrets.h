/* Files with keys and tokens that everybody on this machine can read: the log tells of them. */
#ifndef NODE_SECRETS_H
#define NODE_SECRETS_H

struct config;
struct log;

/* Look at every file that the options name.  One that is missing is for its reader to refuse. */
void secrets_look(const struct config *config, const struct log *logger);

#endif /* NODE_SECRETS_H */
