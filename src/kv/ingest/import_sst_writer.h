#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/quota.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "kv/ingest/import_records.h"
#include "kv/ingest/ingest_files.h"
#include "store/region_access.h"

namespace rutile::kv {

// The finished SSTs of one import on this store.
struct StagedSsts {
  std::string stem = {};
  ImportContents contents = {};
  // The lowest and the highest key, encoded like region boundaries.
  std::string first_key = {};
  std::string last_key = {};
  // The import's share of the quota for staged SSTs, which it keeps alive.
  std::shared_ptr<MemoryQuota> quota = {};
  QuotaCharge charge = {};
  // It was downloaded from a backup. Its client downloads it again after almost any error.
  bool is_download = false;
  // A small download keeps a copy of its records here, so that an ordinary entry can apply it. It
  // is a list of pairs (see pairs::Append) whose times are column families.
  std::string records = {};
  std::shared_ptr<MemoryQuota> memory_quota = {};
  QuotaCharge memory_charge = {};
};

// Writes the sorted pairs of one import into SSTs. The first error is sticky: later pairs are
// ignored, and Finish() returns it.
//
// Its methods block. Not thread-safe. The owner must end with Finish() or Abandon().
class ImportSstWriter {
 public:
  // All of these outlive the writer's calls.
  struct Deps {
    store::RegionAccess& store;
    engine::KvEngine& engine;
    FileSystem& files;
  };
  // Returns an error for a pair that must not be imported.
  using PairCheck = std::function<Status(const pairs::Pair&)>;

  // The pairs are charged to `quota`, at their uncompressed size. `check` may be null.
  ImportSstWriter(const Deps& deps, ImportKind kind, std::string stem,
                  std::shared_ptr<MemoryQuota> quota, PairCheck check);

  // Adds a list of pairs (see pairs::Append), which follow those of earlier calls.
  void Append(std::string_view list);
  // Adds an engine record to an import of kind kRecords, and returns the first error so far.
  // `family` is kDefault or kWrite. The keys of each must be strictly increasing.
  Status AppendRecord(engine::ColumnFamily family, std::string_view key, std::string_view value);
  // Fills StagedSsts::records unless they exceed `max_bytes`. Call it before AppendRecord().
  void KeepRecords(std::size_t max_bytes) { max_kept_bytes_ = max_bytes; }
  // Syncs the files, but not their directory. After an error, it removes them. The error is
  // kInvalidArgument if the pairs were malformed or unsorted, and kResourceExhausted if the quota
  // or the disk was full.
  Result<StagedSsts> Finish();
  // Removes the files.
  void Abandon();

 private:
  Status AppendList(std::string_view list);
  Status Reserve(std::size_t bytes);
  Status AppendPair(const pairs::Pair& pair);
  Status WriteRecord(engine::ColumnFamily family, std::string_view key, std::string_view value);
  // Creates the SST of `family` with its first record.
  Status Put(engine::ColumnFamily family, std::string_view key, std::string_view value);

  const Deps deps_;
  const ImportKind kind_;
  const PairCheck check_;
  StagedSsts ssts_;
  std::unique_ptr<engine::SstWriter> default_writer_;
  std::unique_ptr<engine::SstWriter> write_writer_;
  // The engine key of the last pair, or of the last record in kDefault. It is empty before the
  // first.
  std::string last_key_;
  std::string last_write_key_;      // The key of the last record in kWrite.
  std::size_t reserved_bytes_ = 0;  // What records may still add before the next Reserve().
  std::size_t max_kept_bytes_ = 0;
  Status status_;
};

}  // namespace rutile::kv
