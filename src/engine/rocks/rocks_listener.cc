#include "engine/rocks/rocks_listener.h"

#include <rocksdb/file_system.h>
#include <rocksdb/listener.h>

#include <utility>

#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/damage/rocks_health.h"
#include "engine/rocks/damage/rocks_meta_copies.h"
#include "engine/rocks/rocks_space.h"
#include "engine/rocks/rocks_status.h"
#include "env/posix/thread_priority.h"

namespace rutile::engine {
namespace {

using rocksdb::BackgroundErrorReason;
using rocksdb::TableFileCreationReason;

// RocksDB calls this listener concurrently from its flush and compaction threads.
class RocksListener final : public rocksdb::EventListener {
 public:
  RocksListener(std::shared_ptr<RocksHealth> health, std::shared_ptr<RocksSuspects> suspects,
                std::shared_ptr<RocksSpace> space,
                std::shared_ptr<const RocksMetaCopies> meta_copies, rocksdb::FileSystem& files,
                std::string directory)
      : health_(std::move(health)),
        suspects_(std::move(suspects)),
        space_(std::move(space)),
        meta_copies_(std::move(meta_copies)),
        files_(files),
        directory_(std::move(directory)) {}

  // RocksDB calls this for each column family of an atomic flush, after all of them have become
  // durable together. Their memtables were switched at the same sequence number, and flushes
  // complete in order. So every write up to the largest sequence number in any of the SSTs is
  // durable.
  void OnFlushCompleted(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& info) override {
    health_->RaiseDurable(info.largest_seqno);
    if (info.table_properties.num_deletions > 0) space_->OnTombstonesFlushed();
  }

  void OnFlushBegin(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*info*/) override {
    posix::RunInBackground(/*nice=*/0);
  }

  void OnCompactionBegin(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& info) override {
    // This runs on the compaction's thread. It keeps its full CPU share, or writes would outrun it.
    posix::RunInBackground(/*nice=*/0);
    std::uint64_t bytes = 0;
    for (const std::string& path : info.input_files) {
      std::uint64_t size = 0;
      files_.GetFileSize(path, {}, &size, nullptr).PermitUncheckedError();
      bytes += size;
    }
    space_->BeginCompaction(info.job_id, bytes, FreeSpace(files_, directory_));
  }
  void OnCompactionCompleted(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& info) override {
    space_->EndCompaction(info.job_id);
  }

  void OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo& info) override {
    if (info.reason != TableFileCreationReason::kCompaction) return;
    space_->AddOutput(info.job_id, info.file_path);
  }

  // RocksDB calls this before the SST becomes part of the database.
  void OnTableFileCreated(const rocksdb::TableFileCreationInfo& info) override {
    const bool is_meta = info.cf_name == engine::ToString(ColumnFamily::kMeta);
    if (is_meta && info.status.ok() && info.file_size > 0) meta_copies_->Save(info.file_path);
  }
  void OnExternalFileIngested(rocksdb::DB* /*db*/,
                              const rocksdb::ExternalFileIngestionInfo& info) override {
    if (info.cf_name == engine::ToString(ColumnFamily::kMeta)) {
      meta_copies_->Save(info.internal_file_path);
    }
  }
  void OnTableFileDeleted(const rocksdb::TableFileDeletionInfo& info) override {
    meta_copies_->Remove(info.file_path);
  }

  void OnBackgroundError(BackgroundErrorReason reason, rocksdb::Status* error) override {
    if (error->ok()) return;
    if (reason == BackgroundErrorReason::kCompaction &&
        (IsResourceExhausted(*error) || IsDamage(*error))) {
      // Clear the error, so that RocksDB retries the compaction and writes keep working.
      suspects_->Record(*error);
      *error = rocksdb::Status::OK();
      return;
    }
    static_cast<void>(
        health_->Fail(FromRocks(*error, directory_).WithContext("background flush or compaction")));
  }

 private:
  const std::shared_ptr<RocksHealth> health_;
  const std::shared_ptr<RocksSuspects> suspects_;
  const std::shared_ptr<RocksSpace> space_;
  const std::shared_ptr<const RocksMetaCopies> meta_copies_;
  rocksdb::FileSystem& files_;
  const std::string directory_;
};

}  // namespace

std::shared_ptr<rocksdb::EventListener> NewRocksListener(
    std::shared_ptr<RocksHealth> health, std::shared_ptr<RocksSuspects> suspects,
    std::shared_ptr<RocksSpace> space, std::shared_ptr<const RocksMetaCopies> meta_copies,
    rocksdb::FileSystem& files, std::string directory) {
  return std::make_shared<RocksListener>(std::move(health), std::move(suspects), std::move(space),
                                         std::move(meta_copies), files, std::move(directory));
}

}  // namespace rutile::engine
