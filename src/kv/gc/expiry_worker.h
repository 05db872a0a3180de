#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "base/time.h"
#include "codec/api_version.h"
#include "env/env.h"
#include "kv/gc/expiry_index.h"
#include "kv/gc/expiry_scan.h"
#include "kv/gc/raw_key_survey.h"
#include "store/region_access.h"
#include "store/store_watcher.h"

namespace rutile::kv {

// Removes expired raw keys from the regions that this store leads, one region at a time and in
// batches. The ExpiryIndex says which region is next.
//
// Removals go through the Raft log, so replicas stay identical and only the leader's view of the
// cluster time matters. Each names the expiry that it has seen, so it spares a key that has been
// written since, and the scan need not read the latest data.
//
// Create it with std::make_shared, pass it to Store::Watch(), and call Start() once. It runs on
// `executor`, and must be destroyed after that has stopped.
class ExpiryWorker final : public store::StoreWatcher {
 public:
  // A key is removed only this long after its expiry. By then, a node whose clock has jumped has
  // been corrected by the others.
  static constexpr std::uint64_t kGraceSeconds = 5;

  struct Deps {
    store::RegionAccess& store;
    ExpiryIndex& index;
    Executor& executor;
    const Clock& cluster_clock;
    codec::ApiVersion api;
    // Says whether all nodes can apply removals, and the time can be trusted for them.
    std::function<bool()> may_remove;
    std::function<bool()> may_record;  // Says whether all nodes know the records of scans.
  };

  explicit ExpiryWorker(Deps deps) : deps_(std::move(deps)) {}

  void Start();
  // Returns how many removals this store has proposed successfully. Thread-safe.
  std::uint64_t removed() const { return removed_.load(std::memory_order_relaxed); }

  // This implements StoreWatcher.
  void OnRegionChanged(RegionId region) override;

 private:
  static constexpr std::size_t kMaxDeletions = 1024;

  void Poll();
  // Returns whether the region's metadata has made its survey unnecessary for now.
  bool PostponeSurvey();
  // Proposes the region's due time, for the leaders that follow.
  void RecordDueTime(RegionId region);
  void ScanBatch();
  void OnScanned(ExpiryBatch batch);
  void OnWritten(const store::WriteOutcome& outcome, std::size_t deletions);
  void Continue();
  void RetryLater();

  const Deps deps_;
  std::atomic<std::uint64_t> removed_ = 0;

  // The rest is used only on the executor.
  RawKeySurvey raw_key_survey_{deps_.store, deps_.executor};
  // These three describe the region in progress.
  ExpiryIndex::Scan region_;
  ExpiryScan next_batch_;
  ExpiryIndex::Findings findings_;
  std::optional<Instant> behind_since_;  // Regions with expired keys have been due since then.
  Duration pause_ = {};                  // It follows the current batch.
  std::size_t max_deletions_ = kMaxDeletions;  // It shrinks while commands are too large.
};

}  // namespace rutile::kv
