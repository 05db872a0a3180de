#pragma once

#include <cstddef>
#include <string_view>

#include "base/status.h"
#include "transport/stream.h"

namespace rutile::rpc {

// Checks an encoded message of `prototype`'s type before it is parsed, without allocating. An
// element is a nested message, an item of a repeated field or an unknown field, at any level. It
// can be two bytes on the wire and takes hundreds once it is parsed and handled, so the size of a
// message alone does not bound its memory.
//
// Returns kResourceExhausted if there are more than `max_elements`. A malformed message may pass;
// the parser rejects it. `prototype` must have a descriptor, as all messages in proto/ do.
Status CheckElementCount(const transport::Message& prototype, std::string_view encoded,
                         std::size_t max_elements);

}  // namespace rutile::rpc
