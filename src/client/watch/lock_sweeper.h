#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "client/txn/txn_core.h"

namespace kvrpcpb {
class ScanLockResponse;
}

namespace rutile::client {

// Resolves the locks of finished and expired transactions in key ranges, because each holds back
// the resolved timestamp of its region. It leaves live transactions alone. A range in which a
// request fails is skipped, since the owner sweeps it again if it is still stalled.
//
// It is used on the executor. Destroying it ends the sweep.
class LockSweeper : public std::enable_shared_from_this<LockSweeper> {
 public:
  explicit LockSweeper(std::shared_ptr<TxnCore> core) : core_(std::move(core)) {}

  // Requires !is_busy().
  void Sweep(std::vector<KeyRange> ranges);
  bool is_busy() const { return !ranges_.empty(); }

 private:
  void ScanPage();
  void OnPage(const kvrpcpb::ScanLockResponse& page, const Route& route);
  // Continues the current range at `key`, or starts the next one.
  void Continue(const std::optional<std::string>& key);
  Instant NewDeadline() const { return core_->Now() + core_->txn_options().attempt_timeout; }

  const std::shared_ptr<TxnCore> core_;
  std::vector<KeyRange> ranges_;  // What remains to be swept. The last range is the current one.
  std::uint64_t max_start_ts_ = 0;
  std::size_t resolvers_ = 0;  // The number that still work on the current page.
};

}  // namespace rutile::client
