#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/status.h"
#include "base/time.h"
#include "base/token_bucket.h"

namespace rutile::br {

// Limits how fast a store downloads backup files. Each restore task sets a limit of its own, and
// the lowest one applies to all downloads.
//
// A download adds its size to a debt before it starts, and waits until the limit has paid that off.
// Idle time earns no credit, so there are no bursts.
//
// Not thread-safe. The times that it is given must not decrease.
class DownloadLimiter {
 public:
  static constexpr std::size_t kMaxTasks = 256;
  static constexpr std::size_t kMaxTaskIdBytes = 256;

  // Sets the limit of `task`, or removes it if `bytes_per_second` is zero. It expires after
  // `ttl_seconds`. Zero means never, and is allowed only for the unnamed task of older clients.
  Status SetLimit(const std::string& task, std::uint64_t bytes_per_second,
                  std::uint64_t ttl_seconds, Instant now);
  void Charge(std::uint64_t bytes, Instant now);
  // Returns how long the debt lasts at the current limit, but at most an hour.
  Duration Delay(Instant now);

 private:
  struct Limit {
    std::uint64_t bytes_per_second = 0;
    std::optional<Instant> expires = {};
  };

  // Pays off the debt up to `now`. Returns whether a limit applies.
  bool Advance(Instant now);

  std::map<std::string, Limit> limits_;
  TokenBucket bucket_{Duration::zero()};
};

}  // namespace rutile::br
