/* `events --amqp` of an assentctl that was built without librabbitmq. */
#include "client/ctl/follow.h"

enum exit_code broker_main(struct follow *f, const struct broker_options *options)
{
    (void)f, (void)options;
    show_error("this assentctl was built without librabbitmq, which --amqp needs (Debian: librabbitmq-dev)");
    return EXIT_USAGE;
}
