#include "client/raw/raw_format.h"

#include <cstddef>

#include "codec/memcomparable.h"
#include "transport/received_error.h"

namespace rutile::client {

std::optional<RawFormat> RawFormatFromRejection(std::string_view error) {
  const auto says = [error](std::string_view words) {
    return error.find(words) != std::string_view::npos;
  };
  if (says("storage: V1,")) return RawFormat{.has_ttls = false, .may_have_transactions = true};
  if (says("storage: V1ttl,")) return RawFormat{.has_ttls = true, .may_have_transactions = false};
  // These two come from Rutile, which always stores TTLs. The field has no place for a reason.
  const Reason reason = transport::ReceivedError(Code::kFailedPrecondition, error).reason();
  if (reason == Reason::kAccessDenied || says(transport::kNeedsApiV2)) {
    return RawFormat{.has_ttls = true, .may_have_transactions = true};
  }
  return std::nullopt;
}

std::optional<std::string> VersionedKeyOf(std::string_view raw_key) {
  constexpr std::size_t kGroupBytes = 9;
  constexpr std::size_t kTimestampBytes = 8;
  if (raw_key.size() % kGroupBytes != kTimestampBytes) return std::nullopt;
  std::optional<std::string> key = codec::DecodeMemcomparable(&raw_key);
  return raw_key.size() == kTimestampBytes ? key : std::nullopt;
}

}  // namespace rutile::client
