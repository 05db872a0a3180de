#include "admission/write_pacer.h"

#include <algorithm>

namespace rutile::admission {

void WritePacer::Update(Instant now, std::optional<std::uint64_t> headroom) {
  if (!headroom_ && !headroom) return;
  if (!headroom_) {
    if (now - changed_at_ > last_wait_) last_wait_ = {};  // The last backlog is long over.
    changed_at_ = now;
    bucket_ = TokenBucket(kBurst);
  } else if (!headroom || *headroom > *headroom_) {
    last_wait_ = now - changed_at_;
    changed_at_ = now;
  }
  headroom_ = headroom;
  if (!headroom) return;
  const Duration horizon = std::max({Seconds(1), last_wait_, 2 * (now - changed_at_)});
  bucket_.Refill(now, std::max(1.0, static_cast<double>(*headroom) / ToSeconds(horizon)));
}

}  // namespace rutile::admission
