#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace rutile::store {

// Lets the leader's store take part in a follower read beyond providing the read index. For
// example, a transactional read must raise the leader's max_ts and see its in-memory locks. The
// request and the response are opaque to the store, and travel in the ReadIndex messages.
//
// It is called on the leader's store while the replica leads, in the term that serves the read
// index and before that index is chosen. Implementations must be thread-safe.
class ReadAdmission {
 public:
  virtual ~ReadAdmission() = default;
  // Returns a non-empty response, or an empty string to fail the read, for example because the
  // request is malformed.
  virtual std::string Admit(RegionId region, std::string_view request) = 0;
};

// Appended to a batch's admission requests, and to their responses, if every reader in the batch
// checks locks. Such readers see a key as locked until the leader has applied its write, so they
// cannot observe anything earlier than the leader's own readers. No real request or response has
// this encoding.
inline constexpr std::string_view kAllReadersCheckLocks = "\xFF";

// These convert a list of admission requests or responses to and from one string. Malformed input
// decodes as an empty list.
std::string EncodeStringList(const std::vector<std::string>& items);
std::vector<std::string> DecodeStringList(std::string_view bytes);

}  // namespace rutile::store
