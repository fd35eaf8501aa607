/* Where temporary files go. */
#ifndef COMMON_TEMP_FOLDER_H
#define COMMON_TEMP_FOLDER_H

#include <stdlib.h>

/* TMPDIR, or /tmp if that is unset or empty.  Borrowed from the environment. */
static inline const char *temp_folder_get(void)
{
    const char *folder = getenv("TMPDIR");
    return folder != NULL && folder[0] != '\0' ? folder : "/tmp";
}

#endif /* COMMON_TEMP_FOLDER_H */
