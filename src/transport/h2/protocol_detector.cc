#include "transport/h2/protocol_detector.h"

#include <algorithm>
#include <array>
#include <cstddef>

namespace rutile::transport {

ProtocolDetector::Protocol ProtocolDetector::Feed(std::string_view bytes) {
  constexpr std::size_t kNeededBytes = 2;
  constexpr std::array<std::string_view, 7> kHttp1Methods = {"GE", "HE", "PO", "PU",
                                                             "PA", "DE", "OP"};
  buffered_.append(bytes);
  if (buffered_.size() >= kNeededBytes) {
    const std::string_view start = std::string_view(buffered_).substr(0, kNeededBytes);
    const bool is_http1 = std::ranges::find(kHttp1Methods, start) != kHttp1Methods.end();
    protocol_ = is_http1 ? Protocol::kHttp1 : Protocol::kHttp2;
  }
  return protocol_;
}

}  // namespace rutile::transport
