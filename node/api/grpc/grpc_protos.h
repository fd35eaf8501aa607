/* The proto files of proto/ in the program, as a google.protobuf.FileDescriptorSet. */
#ifndef NODE_GRPC_PROTOS_H
#define NODE_GRPC_PROTOS_H

#include <stddef.h>
#include <stdint.h>

extern const uint8_t *const grpc_protos;
extern const size_t grpc_protos_size;

#endif /* NODE_GRPC_PROTOS_H */
