#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/br/format/log_part.h"
#include "api/br/log/leader_feed.h"
#include "api/br/log/log_task.h"
#include "external_storage/storage.h"
#include "feed/events.h"

namespace rutile::br {

// Buffers committed rows as TiKV's records, and writes them to the storage of a task.
//
// Not thread-safe.
class LogUploader {
 public:
  // Returns an error if the task asks for a compression or an encryption that is not supported.
  static Status Check(const LogTask& task);

  LogUploader(const LogTask& task, StoreId store, std::unique_ptr<external::Storage> storage);

  // Returns false, and ignores the row, if it is outside the task's ranges.
  bool Add(RegionId region, const feed::Row& row);
  // Counts the rows since the last Flush() that has succeeded.
  std::size_t buffered_bytes() const { return buffered_bytes_; }

  // Once this succeeds, a restore finds all rows that were added. After an error it can be called
  // again. `regions` are those that the store leads. Their checkpoints and the cluster time
  // `now_ms` only label the files. It blocks, as does the next method.
  Status Flush(const std::vector<RegionProgress>& regions, std::uint64_t now_ms);
  // Tells BR that it may restore up to `checkpoint`, which must hold for all stores.
  Status SaveGlobalCheckpoint(mvcc::Timestamp checkpoint);

 private:
  struct PartId {
    bool is_schema = false;
    std::int64_t table = 0;
    RegionId region = {};
    bool is_write_cf = false;

    friend auto operator<=>(const PartId&, const PartId&) = default;
  };
  struct File {
    std::string name = {};
    std::string bytes = {};
  };

  void AddEntry(const PartId& id, const feed::Row& row, std::string_view value);
  // Joins the small parts of adjacent regions that have the same table and column family.
  void JoinSmallParts(const std::vector<RegionProgress>& regions);
  // Turns the parts into files.
  Status Seal(const std::vector<RegionProgress>& regions, std::uint64_t now_ms);
  Status SealFile(bool is_schema, ::backup::Metadata* metadata);
  Status UploadSealed();
  // Fails if BR's lock file or this store's checkpoint has disappeared, as when a shared directory
  // is not mounted.
  Status CheckLocation();

  const StoreId store_;
  const std::vector<KeyRange> ranges_;
  const bool compresses_;
  const ::backup::CipherInfo cipher_;
  const std::unique_ptr<external::Storage> storage_;
  std::map<PartId, LogPartWriter> parts_;
  std::deque<File> sealed_;  // A metadata file comes after the files that it describes.
  std::size_t buffered_bytes_ = 0;
  std::uint64_t flush_ts_ = 0;  // It begins the name of the last metadata file.
  bool expects_files_;          // This store or another has written to the location.
  bool has_seen_lock_ = false;  // A node may lack the right to read it.
  Status seal_error_;           // Rows are lost with such an error, so no later flush may succeed.
};

}  // namespace rutile::br
