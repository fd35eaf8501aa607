/* Makes and ends what all threads share. */
#include "client/tx/manager.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "assent/client.h"
#include "common/secret_file.h"

#define TOKEN_BYTES  4098 /* the longest, and a line's end */
#define CONFIG_BYTES ((size_t)64 * 1024)

/* The switches that come with assent. */
static const struct {
    const char *kind, *library, *symbol;
} own[] = {
    {"postgresql", "libassent-xa-pq.so." ASSENT_SOVERSION, "assent_xa_pq_switch"},
    {"mariadb", "libassent-xa-mariadb.so." ASSENT_SOVERSION, "assent_xa_mariadb_switch"},
    {"mysql", "libassent-xa-mariadb.so." ASSENT_SOVERSION, "assent_xa_mariadb_switch"},
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct tx_manager *manager;
static int users;

/* The text of the configuration; free() it. */
static char *read_text(char detail[TX_DETAIL_BYTES])
{
    const char *path = getenv("ASSENT_TX_FILE"), *text = getenv("ASSENT_TX");
    if (text != NULL)
        return strdup(text);
    if (path == NULL) {
        snprintf(detail, TX_DETAIL_BYTES, "no configuration: set ASSENT_TX_FILE or ASSENT_TX");
        return NULL;
    }
    struct secret_file file;
    const char *why = secret_file_read(&file, path, CONFIG_BYTES, SECRET_FILE_ANY);
    if (why != NULL)
        snprintf(detail, TX_DETAIL_BYTES, "%s: %s", path, why);
    return file.text;
}

static bool load_switch(struct tx_resource *r, char detail[TX_DETAIL_BYTES])
{
    char library[256];
    const char *symbol = strrchr(r->program, ':');
    snprintf(library, sizeof library, "%.*s", symbol != NULL ? (int)(symbol - r->program) : 0, r->program);
    symbol = symbol != NULL ? symbol + 1 : NULL;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (strcmp(r->program, own[i].kind) == 0) {
            snprintf(library, sizeof library, "%s", own[i].library);
            symbol = own[i].symbol;
        }
    }
    /* It stays open: libraries of databases leave threads and handlers behind. */
    void *handle = dlopen(library[0] != '\0' ? library : NULL, RTLD_NOW | RTLD_GLOBAL);
    r->sw = handle != NULL && symbol != NULL ? dlsym(handle, symbol) : NULL;
    if (r->sw == NULL) {
        snprintf(detail, TX_DETAIL_BYTES, "resource %s: %s", r->name, dlerror());
        return false;
    }
    if ((r->sw->flags & TMREGISTER) != 0)
        snprintf(detail, TX_DETAIL_BYTES,
                 "resource %s: the switch registers itself (TMREGISTER); take the vendor's static one",
                 r->name);
    return (r->sw->flags & TMREGISTER) == 0;
}

/* The first word of a file. */
static bool read_token(const char *path, char token[TOKEN_BYTES], char detail[TX_DETAIL_BYTES])
{
    const char *why = secret_file_read_token(path, token, TOKEN_BYTES);
    token[strcspn(token, " \t")] = '\0';
    if (why != NULL)
        snprintf(detail, TX_DETAIL_BYTES, "token-file %s: %s", path, why);
    return why == NULL;
}

static const char *given(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

static void end(struct tx_manager *m)
{
    assent_close(m->client);
    free(m);
}

static bool open_client(struct tx_manager *m, char detail[TX_DETAIL_BYTES])
{
    struct assent_options options;
    struct assent_client *client;
    char token[TOKEN_BYTES] = "";
    if (m->files[TX_TOKEN_FILE][0] != '\0' && !read_token(m->files[TX_TOKEN_FILE], token, detail))
        return false;
    assent_options_init(&options);
    options.ca_file = given(m->files[TX_CA_FILE]);
    options.cert_file = given(m->files[TX_CERT_FILE]);
    options.key_file = given(m->files[TX_KEY_FILE]);
    options.token = given(token);
    options.endpoints = m->nodes;
    options.name = m->app;
    options.cluster_identity = m->cluster_identity;
    const int rc = assent_open(&client, &options);
    if (rc != ASSENT_OK) {
        snprintf(detail, TX_DETAIL_BYTES, "nodes %.200s: %s", m->nodes, assent_error_sentence(rc));
        return false;
    }
    m->client = client;
    m->pid = getpid();
    return true;
}

bool assent_tx_replace_client(struct tx_manager *m, char detail[TX_DETAIL_BYTES])
{
    pthread_mutex_lock(&lock);
    const bool is_open = m->pid == getpid() || open_client(m, detail);
    pthread_mutex_unlock(&lock);
    return is_open;
}

void assent_tx_locate_resources(struct tx_manager *m)
{
    pthread_mutex_lock(&lock);
    for (int i = 0; !m->is_located && i < m->n; i++)
        assent_xa_switch_locate(i, m->resources[i].location);
    m->is_located = true;
    pthread_mutex_unlock(&lock);
}

static struct tx_manager *make(char detail[TX_DETAIL_BYTES])
{
    /* Every other failure writes its own reason. */
    snprintf(detail, TX_DETAIL_BYTES, "%s", assent_error_sentence(ASSENT_NOMEM));
    char *text = read_text(detail);
    struct tx_manager *m = text != NULL ? calloc(1, sizeof *m) : NULL;
    bool good = m != NULL && assent_tx_config(m, text, detail);
    free(text);
    for (int i = 0; good && i < m->n; i++)
        good = load_switch(&m->resources[i], detail);
    good = good && open_client(m, detail);
    if (good)
        detail[0] = '\0';
    if (!good && m != NULL) {
        end(m);
        m = NULL;
    }
    return m;
}

struct tx_manager *assent_tx_manager(char detail[TX_DETAIL_BYTES])
{
    pthread_mutex_lock(&lock);
    if (users == 0)
        manager = make(detail);
    users += manager != NULL;
    struct tx_manager *m = manager;
    pthread_mutex_unlock(&lock);
    return m;
}

void assent_tx_manager_release(void)
{
    pthread_mutex_lock(&lock);
    if (--users == 0) {
        end(manager);
        manager = NULL;
    }
    pthread_mutex_unlock(&lock);
}

int assent_tx_rmid(const char *name)
{
    int rmid = -1;
    pthread_mutex_lock(&lock);
    for (int i = 0; manager != NULL && i < manager->n; i++)
        if (strcmp(manager->resources[i].name, name) == 0)
            rmid = i;
    pthread_mutex_unlock(&lock);
    return rmid;
}
