#pragma once

#include <cstdint>
#include <string_view>

#include "transport/http/message.h"

namespace rutile::rpc {

// The ways in which PD prints JSON. Scripts read its responses with grep and awk, and so depend on
// the white space.
enum class PdLayout : std::uint8_t {
  kUnchanged,  // The route is etcd's or TiKV's.
  kV1,         // Each level is indented by two spaces, and the body ends with a newline.
  kV1Regions,  // Descriptions of regions have one line. Messages end with a newline.
  kV2,         // Each level is indented by four spaces, and there is no final newline.
};

// Returns the layout of the API to which `path` belongs. It is never kV1Regions.
PdLayout PdLayoutOf(std::string_view path);

// Rewrites the body of `response` if it is JSON, which must have no white space between its tokens.
HttpResponse WithPdLayout(PdLayout layout, HttpResponse response);

}  // namespace rutile::rpc
