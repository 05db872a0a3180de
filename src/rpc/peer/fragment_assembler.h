#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/entry_limits.h"
#include "base/quota.h"
#include "base/status.h"

namespace rutile::rpc {

// Joins the fragments in which one peer stream carries its large messages, one after another.
//
// A message's memory is reserved with its first fragment. If the quota is full, the message is
// dropped like any lost one, and the stream continues.
//
// Not thread-safe: owned by the handler of the stream.
class FragmentAssembler {
 public:
  // `quota` must outlive the assembler.
  explicit FragmentAssembler(MemoryQuota& quota) : quota_(quota) {}

  // Adds the next fragment of a message of `total_bytes`, and passes the message to `deliver` if
  // that completes it. After an error, the stream must end.
  template <class Deliver>
  Status Add(std::string_view fragment, std::size_t total_bytes, const Deliver& deliver) {
    if (received_bytes_ == 0) total_bytes_ = total_bytes;
    if (total_bytes != total_bytes_ || total_bytes > kMessageCeilingBytes || fragment.empty() ||
        fragment.size() > total_bytes - received_bytes_) {
      return Status(Code::kInvalidArgument, "a fragment does not fit its peer message");
    }
    if (received_bytes_ == 0) {
      charge_ = QuotaCharge::Try(quota_, total_bytes);
      if (charge_) message_.reserve(total_bytes);
    }
    if (charge_) message_.append(fragment);
    received_bytes_ += fragment.size();
    if (received_bytes_ < total_bytes) return {};
    if (charge_) deliver(std::string_view(message_));
    std::string().swap(message_);
    charge_.reset();
    received_bytes_ = 0;
    return {};
  }

 private:
  MemoryQuota& quota_;
  std::optional<QuotaCharge> charge_;  // It is empty while a message is being dropped.
  std::string message_;
  std::size_t total_bytes_ = 0;
  std::size_t received_bytes_ = 0;  // It is zero between messages.
};

}  // namespace rutile::rpc
