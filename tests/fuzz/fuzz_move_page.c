/* Pages and cursors of a namespace's move.  A cursor with a valid checksum must be safe whatever it holds. */
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"
#include "statemachine/move/page.h"

static struct sm_harness source;
static uint64_t id;

static void require(int code)
{
    if (code != ASSENT_OK)
        abort();
}

static void close_source(void)
{
    sm_harness_close(&source);
}

static void seal_source(void)
{
    char args[128];
    sm_harness_open(&source);
    (void)atexit(close_source);
    for (uint32_t level = 2; level <= LEVEL_NEWEST; level++) {
        (void)snprintf(args, sizeof args, "{'level':%u}", level);
        require(sm_run(&source, COMMAND_FEATURE_LEVEL, args));
    }
    require(
        sm_run(&source, COMMAND_MOVE_STEP, "{'step':'leave','cluster':'000000000000000b','endpoints':'b'}"));
    id = sm_uint(&source, "id");
    require(sm_run(&source, COMMAND_SAGA_SUBMIT, "{'xid':'t','steps':[{}]}"));
    require(sm_run(&source, COMMAND_SEQUENCE_NEXT, "{'name':'s'}"));
    require(sm_run(&source, COMMAND_VECTOR_TICK, "{'node':'n'}"));
    require(sm_run(&source, COMMAND_VERSION_INCREMENT, "{'node':'n','value':1}"));
    for (int i = 0; i < 2; i++) {
        (void)snprintf(args, sizeof args, "{'step':'%s','id':%llu}", i == 0 ? "close" : "seal",
                       (unsigned long long)id);
        require(sm_run(&source, COMMAND_MOVE_STEP, args));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct command_session session = {.kind = SESSION_NONE};
    const struct assent_bytes input = {data, size};
    struct codec_writer query;
    struct page_cursor decoded;
    if (id == 0)
        seal_source();
    (void)page_read_cursor(input, bytes_of(""), id, &decoded);
    codec_writer_init(&query);
    command_begin(&query, QUERY_MOVE_EXPORT, &session, QUERY_MOVE_EXPORT_AFTER + 1);
    codec_uint(&query, id);
    page_encode(input, bytes_of(""), id, &query);
    (void)sm_query(source.sm, codec_written(&query));
    codec_writer_close(&query);
    return 0;
}
