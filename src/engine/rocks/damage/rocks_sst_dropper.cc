#include "engine/rocks/damage/rocks_sst_dropper.h"

#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>

#include <atomic>
#include <functional>
#include <thread>
#include <utility>
#include <vector>

#include "engine/rocks/rocks_compat.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {

// A compaction service that passes one chosen compaction to a function, and lets all others run
// locally.
class RocksSstDropper::Service final : public rocksdb::CompactionService {
 public:
  // Computes the serialized result of a compaction from its serialized description.
  using Worker = std::function<rocksdb::Status(const std::string& input, std::string* result)>;

  // Compacts the SST at `path` into `level` with `worker`. `db` must use this service.
  rocksdb::Status Compact(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family,
                          const std::string& path, int level, Worker worker) {
    rocksdb::CompactionOptions options;
    options.max_subcompactions = 1;
    worker_ = std::move(worker);
    caller_ = std::this_thread::get_id();
    rocksdb::Status status = db.CompactFiles(options, family, {path}, level);
    caller_ = std::thread::id();
    worker_ = nullptr;
    return status;
  }

  const char* Name() const override { return "rutile.SstDropper"; }

 private:
  using JobInfo = rocksdb::CompactionServiceJobInfo;
  using JobStatus = rocksdb::CompactionServiceJobStatus;

#if RUTILE_ROCKSDB_AT_LEAST(9, 1)
  rocksdb::CompactionServiceScheduleResponse Schedule(const JobInfo& /*info*/,
                                                      const std::string& input) override {
    return rocksdb::CompactionServiceScheduleResponse(Accept(input));
  }
  JobStatus Wait(const std::string& /*job*/, std::string* result) override { return Run(result); }
#else
  JobStatus StartV2(const JobInfo& /*info*/, const std::string& input) override {
    return Accept(input);
  }
  JobStatus WaitForCompleteV2(const JobInfo& /*info*/, std::string* result) override {
    return Run(result);
  }
#endif

  JobStatus Accept(const std::string& input) {
    if (caller_.load() != std::this_thread::get_id()) return JobStatus::kUseLocal;
    input_ = input;
    return JobStatus::kSuccess;
  }
  JobStatus Run(std::string* result) {
    return worker_(input_, result).ok() ? JobStatus::kSuccess : JobStatus::kFailure;
  }

  // The thread that is inside Compact(). RocksDB runs the compaction on that thread, and no other
  // uses the fields below.
  std::atomic<std::thread::id> caller_ = std::thread::id();
  Worker worker_;
  std::string input_;
};

RocksSstDropper::RocksSstDropper(rocksdb::DBOptions* options)
    : service_(std::make_shared<Service>()) {
  options->compaction_service = service_;
#if RUTILE_ROCKSDB_AT_LEAST(8, 6)
  // This check fails a compaction that has not read all of its input.
  options->compaction_verify_record_count = false;
#endif
}

// The format of a result is private to RocksDB, so RocksDB itself has to produce one. It compacts a
// database in memory whose only SST holds one tombstone.
Result<std::string> RocksSstDropper::MakeEmptyResult() {
  const std::string name = "/empty-compaction";
  const std::unique_ptr<rocksdb::Env> memory(rocksdb::NewMemEnv(rocksdb::Env::Default()));
  const auto service = std::make_shared<Service>();
  rocksdb::Options options;
  options.env = memory.get();
  options.create_if_missing = true;
  options.compaction_service = service;
  std::unique_ptr<rocksdb::DB> db;
  RUTILE_RETURN_IF_ERROR(FromRocks(rocksdb::DB::Open(options, name, OutPtr(db)), name));
  RUTILE_RETURN_IF_ERROR(FromRocks(db->Delete(rocksdb::WriteOptions(), "key"), name));
  RUTILE_RETURN_IF_ERROR(FromRocks(db->Flush(rocksdb::FlushOptions()), name));
  std::vector<rocksdb::LiveFileMetaData> ssts;
  db->GetLiveFilesMetaData(&ssts);
  RUTILE_CHECK(ssts.size() == 1);

  std::string empty;
  const auto compact = [&](const std::string& input, std::string* result) {
    rocksdb::CompactionServiceOptionsOverride overrides;
    overrides.env = options.env;
    overrides.table_factory = options.table_factory;
    auto status = rocksdb::DB::OpenAndCompact(name, name + "-output", input, result, overrides);
    empty = *result;
    return status;
  };
  RUTILE_RETURN_IF_ERROR(FromRocks(
      service->Compact(*db, db->DefaultColumnFamily(), ssts[0].name, /*level=*/1, compact), name));
  return empty;
}

Status RocksSstDropper::Drop(const RocksColumnFamily& family, const std::string& path, int level) {
  RUTILE_ASSIGN_OR_RETURN(const std::string empty, MakeEmptyResult());
  const auto discard = [&](const std::string& /*input*/, std::string* result) {
    *result = empty;
    return rocksdb::Status::OK();
  };
  // With the SST's own level as the output level, no other level takes part.
  const rocksdb::Status status = service_->Compact(family.db, family.handle, path, level, discard);
  // InvalidArgument means that a compaction has moved or replaced the SST meanwhile.
  if (status.IsAborted() || status.IsInvalidArgument() || status.IsCompactionTooLarge()) {
    return Status(Code::kUnavailable, path + " cannot be dropped now: " + status.ToString());
  }
  return FromRocks(status, family.directory);
}

}  // namespace rutile::engine
