#pragma once

#include "base/status.h"
#include "transport/stream.h"

namespace grpc {
class ByteBuffer;
class Status;
}  // namespace grpc

// Conversions that the test server and the test channel, both built on the gRPC library, share.
namespace rutile::rpc {

// Encodes `message` into `buffer`. Returns kInternal if it is too large to be encoded.
Status Encode(const transport::Message& message, grpc::ByteBuffer* buffer);
// Parses `buffer` into the empty `message`. Returns kInternal, naming the type, if that fails.
Status Decode(grpc::ByteBuffer* buffer, transport::Message* message);

grpc::Status ToGrpc(const Status& status);
// `context` names the call in the error message.
Status FromGrpc(const grpc::Status& status, std::string_view context);

// Turns off gRPC's own logging to standard error, unless GRPC_VERBOSITY is set. Call it before any
// other use of gRPC. Idempotent.
void InitializeGrpc();

}  // namespace rutile::rpc
