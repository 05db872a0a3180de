#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "external_storage/storage.h"
#include "job/process.h"

namespace rutile::cluster_job {

// The process in which a node runs a job for as long as it holds the job's lease. Once the lease
// has ended, it counts as interrupted, and all of its calls to clusters and storage fail. A lease
// that has ended cannot be extended, because another node may have taken over.
//
// Thread-safe.
class LeasedProcess final : public job::Process {
 public:
  // `machine` outlives this object, which outlives all that it opens.
  LeasedProcess(job::Process& machine, Instant until) : machine_(machine), until_(until) {}

  // It must be called before other threads use id().
  void SetId(job::ProcessId id) { id_ = std::move(id); }
  void ExtendLease(Instant until);
  void EndLease() { until_ = Instant::min(); }
  Status CheckLease() const;
  // Interrupts the job, which may still save its progress.
  void RequestStop() { is_stopping_ = true; }
  // Returns `storage` with a check of the lease before each call.
  std::unique_ptr<external::Storage> Guard(std::unique_ptr<external::Storage> storage);

  Instant Now() const override { return machine_.Now(); }
  std::uint64_t WallMillis() const override { return machine_.WallMillis(); }
  Thread StartThread(bool is_worker, std::function<void()> body) override {
    return machine_.StartThread(is_worker, std::move(body));
  }
  std::shared_ptr<job::Event> NewEvent() override { return machine_.NewEvent(); }
  std::uint64_t NewSeed() override { return machine_.NewSeed(); }
  Result<std::shared_ptr<client::WatchEnvironment>> Connect(
      const client::ClientOptions& options) override;
  std::shared_ptr<FileSystem> OpenDirectory(const std::string& path) override {
    return machine_.OpenDirectory(path);
  }
  job::ProcessId id() const override { return id_; }
  job::Stop stop() const override;

 private:
  job::Process& machine_;
  job::ProcessId id_;
  std::atomic<Instant> until_;
  std::atomic<bool> is_stopping_ = false;
};

}  // namespace rutile::cluster_job
