#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile {

// The maximum length of a node name, zone or label, in bytes. Any DNS name fits.
inline constexpr std::size_t kMaxLabelBytes = 255;
// The maximum length of an address: a host name, a colon and a port.
inline constexpr std::size_t kMaxAddressBytes = kMaxLabelBytes + 6;

// Returns `text` in a form that is safe in logs, JSON, protobuf strings and terminals. Valid UTF-8
// is kept. Each byte of a control character or of an invalid sequence becomes \xNN. A result that
// would exceed `max_bytes` is truncated at a character boundary and ends in "...".
//
// Text that CheckPrintable() accepts is returned unchanged. Requires max_bytes >= 3.
std::string Printable(std::string_view text, std::size_t max_bytes = kMaxLabelBytes);

// Returns kInvalidArgument unless `text` is valid UTF-8 without control characters and has at most
// `max_bytes`. The message begins with `what`, such as "--zone".
Status CheckPrintable(std::string_view what, std::string_view text,
                      std::size_t max_bytes = kMaxLabelBytes);

}  // namespace rutile
