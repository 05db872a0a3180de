#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/time.h"
#include "transport/stream.h"

// The encoding of gRPC over HTTP/2. See doc/PROTOCOL-HTTP2.md and doc/statuscodes.md in
// github.com/grpc/grpc.
namespace rutile::transport {

inline constexpr std::size_t kPrefixBytes = 5;

// The decoded prefix of a length-prefixed gRPC message.
struct MessagePrefix {
  bool compressed = false;
  std::size_t size = 0;
};
// Requires at least kPrefixBytes of `bytes`.
MessagePrefix DecodePrefix(std::string_view bytes);
// Returns the prefix of an uncompressed message of `size` bytes.
std::array<char, kPrefixBytes> EncodePrefix(std::size_t size);
// Appends `message` with its prefix. Returns kInternal if it is too large to serialize.
Status AppendFramed(const Message& message, std::string* out);
void AppendFramed(std::string_view message, std::string* out);

int ToGrpcCode(Code code);
// Converts a gRPC status. Unless it is OK, its message is prefixed with `context`, which names the
// call. `reason` is the value of kReasonTrailer, or empty if the server has sent none.
Status FromGrpcCode(int code, std::string_view message, std::string_view context,
                    std::string_view reason = {});

// Encodes the grpc-message header.
std::string PercentEncode(std::string_view text);
// Encode and decode the grpc-timeout header, which has at most eight digits. An invalid value
// decodes as zero.
std::string EncodeTimeout(Duration timeout);
Duration DecodeTimeout(std::string_view text);

// Returns whether the content type is gRPC. Similar types, such as gRPC-Web, use a different
// framing.
bool IsGrpc(std::string_view content_type);
// The value of the grpc-accept-encoding header.
inline constexpr std::string_view kAcceptedEncodings = "identity,deflate,gzip";
// Returns whether messages with this grpc-encoding can be decompressed.
bool IsSupportedEncoding(std::string_view encoding);

}  // namespace rutile::transport
