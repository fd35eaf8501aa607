/* Writers and arenas of codec.h that report a lack of memory instead of aborting, for libraries. */
#ifndef COMMON_CODEC_FALLIBLE_H
#define COMMON_CODEC_FALLIBLE_H

#include "common/codec/codec.h"

/* In place of codec_writer_init().  False: out of memory; the writer may still be closed. */
bool codec_writer_open(struct codec_writer *w);
/* A write has failed, and the content is unusable until the next reset. */
bool codec_writer_failed(const struct codec_writer *w);
/* The content of another writer, as by codec_bin().  If that one has failed, so does `w`. */
void codec_bin_written(struct codec_writer *w, const struct codec_writer *from);

/* In place of codec_arena_init().  False: out of memory; the arena may still be closed. */
bool codec_arena_open(struct codec_arena *a);
/* The last codec_parse() has returned NULL for lack of memory. */
bool codec_arena_failed(const struct codec_arena *a);

#endif /* COMMON_CODEC_FALLIBLE_H */
