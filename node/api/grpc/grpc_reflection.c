/* grpc.reflection: what this address serves, for tools that have no proto files.  The build writes those of
 * proto/ into the program (grpc_protos.h). */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "files.pb-c.h"
#include "node/api/grpc/grpc_private.h"
#include "node/api/grpc/grpc_protos.h"
#include "reflection_v1.pb-c.h"

#define FILES_MAX    16
#define SERVICES_MAX 16

typedef Grpc__Reflection__V1__ServerReflectionRequest ask;
typedef Grpc__Reflection__V1__ServerReflectionResponse reply;

/* The files, taken apart for one message: it is asked for rarely, and there are few. */
struct book {
    Assent__Files__Files *files;
    Assent__Files__File *file[FILES_MAX];
    size_t n;
};

static void book_open(struct book *book)
{
    book->files = assent__files__files__unpack(NULL, grpc_protos_size, grpc_protos);
    assert(book->files != NULL && book->files->n_file <= FILES_MAX); /* the build has written them */
    book->n = book->files->n_file;
    for (size_t i = 0; i < book->n; i++) {
        const ProtobufCBinaryData *bytes = &book->files->file[i];
        book->file[i] = assent__files__file__unpack(NULL, bytes->len, bytes->data);
        assert(book->file[i] != NULL);
    }
}

static void book_close(struct book *book)
{
    for (size_t i = 0; i < book->n; i++)
        assent__files__file__free_unpacked(book->file[i], NULL);
    assent__files__files__free_unpacked(book->files, NULL);
}

/* Is `symbol` "PACKAGE.NAME" of one of them, or something in it? */
static bool is_among(const char *symbol, const char *package, Assent__Files__Named **list, size_t n)
{
    const size_t front = strlen(package);
    if (strncmp(symbol, package, front) != 0 || symbol[front] != '.')
        return false;
    for (size_t i = 0; i < n; i++) {
        const char *rest = symbol + front + 1, *name = list[i]->name;
        const size_t size = strlen(name);
        if (strncmp(rest, name, size) == 0 && (rest[size] == 0 || rest[size] == '.'))
            return true;
    }
    return false;
}

static bool holds(const Assent__Files__File *file, const char *symbol)
{
    return is_among(symbol, file->package, file->message_type, file->n_message_type) ||
           is_among(symbol, file->package, file->enum_type, file->n_enum_type) ||
           is_among(symbol, file->package, file->service, file->n_service);
}

/* `n`: there is none. */
static size_t find_file(const struct book *book, const char *name)
{
    size_t i = 0;
    while (i < book->n && strcmp(book->file[i]->name, name) != 0)
        i++;
    return i;
}

static size_t find_symbol(const struct book *book, const char *symbol)
{
    size_t i = 0;
    while (i < book->n && !holds(book->file[i], symbol))
        i++;
    return i;
}

static void answer(struct grpc_call *call, const reply *response)
{
    const size_t size = grpc__reflection__v1__server_reflection_response__get_packed_size(response);
    uint8_t *bytes = malloc(size + 1);
    if (bytes == NULL)
        abort();
    (void)grpc__reflection__v1__server_reflection_response__pack(response, bytes);
    grpc_call_send(call, (struct assent_bytes){bytes, size});
    free(bytes);
}

static void answer_error(struct grpc_call *call, reply response, int code, char *message)
{
    Grpc__Reflection__V1__ErrorResponse error = GRPC__REFLECTION__V1__ERROR_RESPONSE__INIT;
    error.error_code = code;
    error.error_message = message;
    response.message_response_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_ERROR_RESPONSE;
    response.error_response = &error;
    answer(call, &response);
}

/* The file and, before clients have to ask for them, those it needs. */
static void answer_file(struct grpc_call *call, reply response, const struct book *book, size_t found)
{
    Grpc__Reflection__V1__FileDescriptorResponse files = GRPC__REFLECTION__V1__FILE_DESCRIPTOR_RESPONSE__INIT;
    ProtobufCBinaryData list[FILES_MAX];
    if (found == book->n) {
        answer_error(call, response, GRPC_NOT_FOUND, (char[]){"there is no such file or symbol"});
        return;
    }
    const Assent__Files__File *file = book->file[found];
    files.file_descriptor_proto = list;
    list[files.n_file_descriptor_proto++] = book->files->file[found];
    for (size_t i = 0; i < file->n_dependency; i++)
        list[files.n_file_descriptor_proto++] = book->files->file[find_file(book, file->dependency[i])];
    response.message_response_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_FILE_DESCRIPTOR_RESPONSE;
    response.file_descriptor_response = &files;
    answer(call, &response);
}

static void answer_services(struct grpc_call *call, reply response, const struct book *book)
{
    Grpc__Reflection__V1__ListServiceResponse services = GRPC__REFLECTION__V1__LIST_SERVICE_RESPONSE__INIT;
    Grpc__Reflection__V1__ServiceResponse row[SERVICES_MAX], *rows[SERVICES_MAX];
    char name[SERVICES_MAX][128];
    size_t n = 0;
    for (size_t i = 0; i < book->n; i++) {
        for (size_t k = 0; k < book->file[i]->n_service && n < SERVICES_MAX; k++, n++) {
            (void)snprintf(name[n], sizeof name[n], "%s.%s", book->file[i]->package,
                           book->file[i]->service[k]->name);
            row[n] = (Grpc__Reflection__V1__ServiceResponse)GRPC__REFLECTION__V1__SERVICE_RESPONSE__INIT;
            row[n].name = name[n];
            rows[n] = &row[n];
        }
    }
    services.n_service = n;
    services.service = rows;
    response.message_response_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_LIST_SERVICES_RESPONSE;
    response.list_services_response = &services;
    answer(call, &response);
}

static void on_message(struct grpc_call *call, struct assent_bytes message)
{
    ask *request = grpc__reflection__v1__server_reflection_request__unpack(NULL, message.size, message.base);
    if (request == NULL) {
        grpc_call_end(call, GRPC_INVALID_ARGUMENT, "this is no ServerReflectionRequest");
        return;
    }
    struct book book;
    reply response = GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__INIT;
    response.valid_host = request->host;
    response.original_request = request;
    book_open(&book);
    switch (request->message_request_case) {
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_BY_FILENAME:
        answer_file(call, response, &book, find_file(&book, request->file_by_filename));
        break;
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_CONTAINING_SYMBOL:
        answer_file(call, response, &book, find_symbol(&book, request->file_containing_symbol));
        break;
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_LIST_SERVICES:
        answer_services(call, response, &book);
        break;
    default:
        answer_error(call, response, GRPC_NOT_FOUND, (char[]){"there are no extensions"});
    }
    book_close(&book);
    grpc__reflection__v1__server_reflection_request__free_unpacked(request, NULL);
}

const struct grpc_method grpc_reflection_methods[] = {
    {"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", on_message, NULL},
    {"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", on_message, NULL},
    {NULL, NULL, NULL},
};
