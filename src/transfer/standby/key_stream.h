#pragma once

#include <cstdint>
#include <memory>

#include "job/blocking_watch.h"
#include "job/gc_barrier.h"
#include "transfer/cluster_jobs/run.h"
#include "transfer/copy/follow/replicator.h"
#include "transfer/restore/target.h"

namespace rutile::standby {

// Keeps one kind of a standby's keys equal to the primary's, in all keyspaces.
//
// It compares all keys once, and then applies the primary's change feed with a copy::Replicator,
// whose position it saves in the job's record. Each write of transactional keys is atomic, except
// when a large range is compared again. Before that, it records a timestamp of the standby to which
// a promotion can fall back.
//
// Not thread-safe.
class KeyStream final : private copy::Replicator::Host {
 public:
  // `run` outlives the object, and its cluster holds the standby's fence.
  KeyStream(cluster_job::Run& run, const std::shared_ptr<job::Cluster>& primary, bool is_raw);

  // Works until the run is interrupted. It reports errors to the run, and retries.
  void Follow();

 private:
  Status Attempt();
  Status CompareAll();
  Status Replicate();
  job::BlockingWatch OpenWatch(std::uint64_t since);
  Status Transfer(const KeyRange& range, bool is_whole);

  Status SavePosition(const copy::Position& position) override;
  void ReadSourceAt(std::uint64_t timestamp) override;
  Status CopyRange(const KeyRange& range) override { return Transfer(range, /*is_whole=*/false); }
  Result<std::uint64_t> GetSourceTimestamp() override { return primary_.GetTimestamp(); }

  cluster_job::Run& run_;
  job::Cluster& primary_;
  const bool is_raw_;
  const char* const activity_;
  const job::WorkOptions work_ = run_.work();
  const KeyRange keys_;
  backup::RestoreTarget source_;
  backup::RestoreTarget destination_;
  job::GcBarrier barrier_;           // It is in the primary, at the saved checkpoint.
  job::GcBarrier fallback_barrier_;  // It is in the standby.
  StandbyPosition saved_;
  std::uint64_t fallback_timestamp_;
  std::uint64_t fallback_checkpoint_;
  bool must_compare_ = false;  // The feed cannot continue from the checkpoint.
};

}  // namespace rutile::standby
