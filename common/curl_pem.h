/* Gives libcurl a PEM file through the reader of secret files. */
#ifndef COMMON_CURL_PEM_H
#define COMMON_CURL_PEM_H

#include <curl/curl.h>

#include "common/secret_file.h"
#include "common/system_ca.h"

#define PEM_FILE_BYTES_MAX ((size_t)4 * 1024 * 1024)

/* `option` is CURLOPT_CAINFO, CURLOPT_SSLCERT or CURLOPT_SSLKEY; `path` NULL stands for the system's CAs, or
 * for no certificate.  libcurl gets the path of a file that cannot be read, and reports it when it
 * connects. */
static inline void pem_set_curl_option(CURL *easy, CURLoption option, const char *path)
{
    struct secret_file file;
    if (path == NULL && option == CURLOPT_CAINFO)
        curl_easy_setopt(easy, option, system_ca_find_file());
    if (path == NULL)
        return;
    if (secret_file_read(&file, path, PEM_FILE_BYTES_MAX, SECRET_FILE_REGULAR) != NULL || file.size == 0) {
        curl_easy_setopt(easy, option, path);
    } else {
        struct curl_blob blob = {.data = file.text, .len = file.size, .flags = CURL_BLOB_COPY};
        curl_easy_setopt(easy,
                         option == CURLOPT_CAINFO    ? CURLOPT_CAINFO_BLOB
                         : option == CURLOPT_SSLCERT ? CURLOPT_SSLCERT_BLOB
                                                     : CURLOPT_SSLKEY_BLOB,
                         &blob);
    }
    secret_file_close(&file);
}

#endif /* COMMON_CURL_PEM_H */
