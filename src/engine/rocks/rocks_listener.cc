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
  RocksListener(RocksHelpers helpers, rocksdb::FileSystem& files, std::string directory)
      : helpers_(std::move(helpers)), files_(files), directory_(std::move(directory)) {}

  // RocksDB calls this for each column family of an atomic flush, after all of them have become
  // durable together. Their memtables were switched at the same sequence number, and flushes
  // complete in order. So every write up to the largest sequence number in any of the SSTs is
  // durable.
  void OnFlushCompleted(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& info) override {
    helpers_.health->RaiseDurable(info.largest_seqno);
    if (info.table_properties.num_deletions > 0) helpers_.space->OnTombstonesFlushed();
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
    helpers_.space->BeginCompaction(info.job_id, bytes, FreeSpace(files_, directory_));
  }
  void OnCompactionCompleted(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& info) override {
    helpers_.space->EndCompaction(info.job_id);
  }

  void OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo& info) override {
    if (info.reason != TableFileCreationReason::kCompaction) return;
    helpers_.space->AddOutput(info.job_id, info.file_path);
  }
  void OnBlobFileCreationStarted(const rocksdb::BlobFileCreationBriefInfo& info) override {
    if (info.reason != rocksdb::BlobFileCreationReason::kCompaction) return;
    helpers_.space->AddOutput(info.job_id, info.file_path);
  }

  // RocksDB calls this before the SST becomes part of the database.
  void OnTableFileCreated(const rocksdb::TableFileCreationInfo& info) override {
    const bool is_meta = info.cf_name == engine::ToString(ColumnFamily::kMeta);
    if (is_meta && info.status.ok() && info.file_size > 0)
      helpers_.meta_copies->Save(info.file_path);
  }
  void OnExternalFileIngested(rocksdb::DB* /*db*/,
                              const rocksdb::ExternalFileIngestionInfo& info) override {
    if (info.cf_name == engine::ToString(ColumnFamily::kMeta)) {
      helpers_.meta_copies->Save(info.internal_file_path);
    }
  }
  void OnTableFileDeleted(const rocksdb::TableFileDeletionInfo& info) override {
    helpers_.meta_copies->Remove(info.file_path);
  }

  void OnBackgroundError(BackgroundErrorReason reason, rocksdb::Status* error) override {
    if (error->ok()) return;
    if (reason == BackgroundErrorReason::kCompaction &&
        (IsResourceExhausted(*error) || IsDamage(*error))) {
      // Clear the error, so that RocksDB retries the compaction and writes keep working.
      helpers_.suspects->Record(*error);
      *error = rocksdb::Status::OK();
      return;
    }
    static_cast<void>(helpers_.health->Fail(
        FromRocks(*error, directory_).WithContext("background flush or compaction")));
    // Without paranoid_checks, as after opening a damaged database, RocksDB would retry forever.
    *error = rocksdb::Status(*error, rocksdb::Status::Severity::kFatalError);
  }

  // A recovery would flush, which a BackingEngine must not do on its own.
  void OnErrorRecoveryBegin(BackgroundErrorReason /*reason*/, rocksdb::Status /*error*/,
                            bool* auto_recovery) override {
    *auto_recovery = false;
  }

 private:
  const RocksHelpers helpers_;
  rocksdb::FileSystem& files_;
  const std::string directory_;
};

}  // namespace

std::shared_ptr<rocksdb::EventListener> NewRocksListener(RocksHelpers helpers,
                                                         rocksdb::FileSystem& files,
                                                         std::string directory) {
  return std::make_shared<RocksListener>(std::move(helpers), files, std::move(directory));
}

}  // namespace rutile::engine
