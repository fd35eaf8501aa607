/* Registered brokers as the targets of messages and of the steps of sagas.  Private to statemachine/. */
#ifndef STATEMACHINE_BROKER_H
#define STATEMACHINE_BROKER_H

#include "common/codec/broker_url.h"
#include "statemachine/transactions/branch.h"

/* Is it a broker's URL by its scheme, at a feature level that has brokers? */
bool broker_is_target(const struct apply *a, struct assent_bytes url);
/* Is it a broker's URL, and does the plan, which is from a command, allow one? */
bool broker_takes_step(const struct apply *a, const struct branch_plan *plan, struct assent_bytes url);
/* The syntax of such a URL; `field` names it in the refusal. */
int broker_check_url(struct apply *a, const char *field, struct assent_bytes url);
/* Its syntax, and that it names a registered broker of its kind.  Any other URL passes. */
int broker_check_target(struct apply *a, const char *field, struct assent_bytes url);
/* The same for a step of the message command, and that the broker accepts its headers and the message's. */
int broker_check_step(struct apply *a, struct assent_bytes url, const struct codec_node *headers);
/* The same for both URLs of a step of the saga command. */
int broker_check_saga_step(struct apply *a, const struct branch_plan *step);
/* Refuses if the resource is a broker that a topic, a business type or an unfinished transaction names. */
int broker_check_unused(struct apply *a, struct assent_bytes resource);

#endif /* STATEMACHINE_BROKER_H */
