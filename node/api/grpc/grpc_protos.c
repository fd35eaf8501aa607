/* The descriptors that protoc-c writes during the build. */
#include "node/api/grpc/grpc_protos.h"

static const uint8_t descriptors[] = {
#embed "protos.pb"
};

const uint8_t *const grpc_protos = descriptors;
const size_t grpc_protos_size = sizeof descriptors;
