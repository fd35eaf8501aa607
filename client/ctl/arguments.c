/* What all commands need to read their arguments: the value of an option, and the default of --by. */
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#include "client/ctl/ctl.h"

const char *ctl_login(void)
{
    const struct passwd *user = getpwuid(getuid());
    return user != NULL ? user->pw_name : "";
}

const char *ctl_option(int argc, char **argv, int *at, const char *name)
{
    size_t size = strlen(name);
    if (strncmp(argv[*at], name, size) != 0)
        return NULL;
    if (argv[*at][size] == '=')
        return argv[*at] + size + 1;
    if (argv[*at][size] != '\0')
        return NULL;
    const char *value = *at + 1 < argc ? argv[++*at] : NULL;
    return value != NULL ? value : "";
}
