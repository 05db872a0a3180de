#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/live.h"
#include "base/status.h"

namespace rutile::kv {

// Checks the keys, values, ranges and scan limits of transactional requests against the limits of
// the node. A failed check returns kInvalidArgument, with a message for the user.
//
// Thread-safe. The limits may change while requests are being checked.
class TxnValidator {
 public:
  struct Limits {
    Live<std::size_t> max_key_bytes = 0;
    Live<std::size_t> max_value_bytes = 0;
    Live<std::uint32_t> max_scan_limit = 0;
  };

  explicit TxnValidator(const Limits& limits) : limits_(limits) {}

  void SetLimits(const Limits& limits) { limits_ = limits; }

  // A key must not be empty.
  Status CheckKey(std::string_view key) const;
  Status CheckKeys(const std::vector<std::string>& keys) const;
  Status CheckValue(std::string_view value) const;
  // The range [start, end) must not be empty or reversed. An empty boundary means unbounded.
  Status CheckRange(std::string_view start, std::string_view end) const;
  Status CheckScanLimit(std::uint64_t limit) const;

 private:
  Limits limits_;
};

}  // namespace rutile::kv
