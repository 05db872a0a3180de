#pragma once

#include <cstdint>
#include <optional>

#include "base/time.h"
#include "base/token_bucket.h"

namespace rutile::admission {

// Derives the rate at which writes may be admitted from the engine's headroom, which is the number
// of bytes that it can take before it stalls.
//
// The headroom is spread over the time that the engine is expected to need until it frees some: as
// long as it needed last time, or twice as long as it has needed so far. The rate therefore settles
// at what flushes and compactions achieve, whatever the disk, and the headroom is never used up.
//
// Not thread-safe.
class WritePacer {
 public:
  // `headroom` is nullopt while the engine keeps up.
  void Update(Instant now, std::optional<std::uint64_t> headroom);

  bool is_pacing() const { return headroom_.has_value(); }
  bool MayWrite() const { return !is_pacing() || (*headroom_ > 0 && bucket_.has_tokens()); }
  void Take(std::uint64_t bytes) { bucket_.Take(static_cast<double>(bytes)); }
  // These two require is_pacing().
  double bytes_per_second() const { return bucket_.rate(); }
  Duration TimeFor(std::uint64_t bytes) const {
    return bucket_.TimeFor(static_cast<double>(bytes));
  }

 private:
  static constexpr Duration kBurst = Milliseconds(50);

  std::optional<std::uint64_t> headroom_;
  Instant changed_at_ = {};  // When the headroom last grew, or pacing began or ended.
  Duration last_wait_ = {};  // How long it took before that until the headroom grew.
  TokenBucket bucket_{kBurst};
};

}  // namespace rutile::admission
