#include "transport/received_error.h"

#include <array>
#include <utility>

namespace rutile::transport {

Status ReceivedError(Code code, std::string_view message) {
  static constexpr auto kPhrases = std::to_array<std::pair<std::string_view, Reason>>({
      {"mismatch cluster id", Reason::kOtherCluster},
      {"not leader", Reason::kNotLeader},
      {"cluster version", Reason::kOldClusterVersion},
      {"(option max-value-bytes)", Reason::kValueTooLarge},
      {"max-entry-bytes)", Reason::kEntryTooLarge},
  });
  if (code == Code::kFailedPrecondition && message.find("access denied") != std::string_view::npos)
    return {code, Reason::kAccessDenied, message};
  for (const auto& [phrase, reason] : kPhrases) {
    if (message.find(phrase) != std::string_view::npos) return {code, reason, message};
  }
  return {code, message};
}

}  // namespace rutile::transport
