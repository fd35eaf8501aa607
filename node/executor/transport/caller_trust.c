/* The CAs that outbound connections trust. */
#include "node/executor/transport/caller_trust.h"

#include <curl/curl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>

#include "common/curl_pem.h"
#include "common/system_ca.h"
#include "node/base/file_stamp.h"

struct trust {
    char *file, *directory;   /* empty: none */
    struct file_stamp loaded; /* of `file` */
    X509_STORE *store;        /* NULL: not loaded */
};

struct trust *trust_new(const char *file)
{
    struct trust *t = calloc(1, sizeof(*t));
    char *system_file = NULL, *directory = NULL;
    if (t == NULL)
        return NULL;
    CURL *easy = file == NULL ? curl_easy_init() : NULL;
    if (easy != NULL) {
        curl_easy_getinfo(easy, CURLINFO_CAINFO, &system_file);
        curl_easy_getinfo(easy, CURLINFO_CAPATH, &directory);
        file = system_file == NULL              ? ""
               : access(system_file, R_OK) == 0 ? system_file
                                                : system_ca_find_file();
    }
    t->file = file != NULL ? strdup(file) : NULL;
    t->directory = strdup(directory != NULL ? directory : "");
    curl_easy_cleanup(easy);
    if (t->file != NULL && t->directory != NULL)
        return t;
    trust_free(t);
    return NULL;
}

void trust_free(struct trust *t)
{
    if (t == NULL)
        return;
    X509_STORE_free(t->store);
    free(t->file);
    free(t->directory);
    free(t);
}

/* As X509_STORE_load_file(), but for a file as any editor has saved it. */
static bool load_file(X509_STORE *store, const char *path)
{
    struct secret_file file;
    if (secret_file_read(&file, path, PEM_FILE_BYTES_MAX, SECRET_FILE_REGULAR) != NULL)
        return false;
    BIO *in = BIO_new_mem_buf(file.text, (int)file.size);
    STACK_OF(X509_INFO) *items = in != NULL ? PEM_X509_INFO_read_bio(in, NULL, NULL, (char[]){""}) : NULL;
    bool loaded = false;
    for (int i = 0; i < sk_X509_INFO_num(items); i++) {
        const X509_INFO *item = sk_X509_INFO_value(items, i);
        loaded |= item->x509 != NULL && X509_STORE_add_cert(store, item->x509) == 1;
        loaded |= item->crl != NULL && X509_STORE_add_crl(store, item->crl) == 1;
    }
    sk_X509_INFO_pop_free(items, X509_INFO_free);
    BIO_free(in);
    secret_file_close(&file);
    return loaded;
}

static X509_STORE *load_store(const struct trust *t)
{
    X509_STORE *store = X509_STORE_new();
    /* As in libcurl, an intermediate CA in the file is trusted without its root. */
    if (store != NULL && (t->file[0] == 0 || load_file(store, t->file)) &&
        (t->directory[0] == 0 || X509_STORE_load_path(store, t->directory) == 1) &&
        X509_STORE_set_flags(store, X509_V_FLAG_TRUSTED_FIRST | X509_V_FLAG_PARTIAL_CHAIN) == 1)
        return store;
    X509_STORE_free(store);
    ERR_clear_error();
    return NULL;
}

bool trust_apply(struct trust *t, void *ssl_ctx)
{
    const struct file_stamp now = file_stamp_read(t->file);
    if (t->store == NULL || memcmp(&now, &t->loaded, sizeof(now)) != 0) {
        X509_STORE_free(t->store); /* open connections hold their own references */
        t->store = load_store(t);
        t->loaded = now;
    }
    /* The chain store completes the chain of our own certificate. */
    return t->store != NULL && SSL_CTX_set1_verify_cert_store(ssl_ctx, t->store) == 1 &&
           SSL_CTX_set1_chain_cert_store(ssl_ctx, t->store) == 1;
}

const char *trust_file(const struct trust *t)
{
    return t->file;
}
