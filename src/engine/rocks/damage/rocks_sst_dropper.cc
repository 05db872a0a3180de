#include "engine/rocks/damage/rocks_sst_dropper.h"

#include <rocksdb/db.h>
#include <rocksdb/options.h>

#include <atomic>
#include <thread>

#include "engine/rocks/rocks_status.h"

namespace rutile::engine {

class RocksSstDropper::Service final : public rocksdb::CompactionService {
 public:
  using JobStatus = rocksdb::CompactionServiceJobStatus;

  const char* Name() const override { return "rutile.SstDropper"; }

  JobStatus StartV2(const rocksdb::CompactionServiceJobInfo& /*info*/,
                    const std::string& /*input*/) override {
    return dropping.load() == std::this_thread::get_id() ? JobStatus::kSuccess
                                                         : JobStatus::kUseLocal;
  }

  JobStatus WaitForCompleteV2(const rocksdb::CompactionServiceJobInfo& /*info*/,
                              std::string* result) override {
    // A result is format version 1 as a little-endian u32, followed by a non-empty options string.
    // The fields that it omits default to success without output files.
    *result = std::string{'\1', '\0', '\0', '\0'} + "num_output_records=0;";
    return JobStatus::kSuccess;
  }

  // The thread that is inside Drop(). RocksDB runs the compaction on that thread.
  std::atomic<std::thread::id> dropping = std::thread::id();
};

RocksSstDropper::RocksSstDropper(rocksdb::DBOptions* options)
    : service_(std::make_shared<Service>()) {
  options->compaction_service = service_;
}

Status RocksSstDropper::Drop(const RocksColumnFamily& family, const std::string& path, int level) {
  rocksdb::CompactionOptions options;
  options.max_subcompactions = 1;
  service_->dropping = std::this_thread::get_id();
  // With the SST's own level as the output level, no other level takes part.
  const rocksdb::Status status = family.db.CompactFiles(options, family.handle, {path}, level);
  service_->dropping = std::thread::id();
  // InvalidArgument means that a compaction has moved or replaced the SST meanwhile.
  if (status.IsAborted() || status.IsInvalidArgument() || status.IsCompactionTooLarge()) {
    return Status(Code::kUnavailable, path + " cannot be dropped now: " + status.ToString());
  }
  return FromRocks(status, family.directory);
}

}  // namespace rutile::engine
