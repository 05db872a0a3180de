#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/region/region.h"

namespace rutile::store {

// One pair of a snapshot.
struct SnapshotRecord {
  engine::Family family = engine::Family::kDefault;
  std::string key = {};
  std::string value = {};
};

// Appends a record to `out`, in the form that a snapshot has on the wire and in its file.
void AppendSnapshotRecord(std::string* out, engine::Family family, std::string_view key,
                          std::string_view value);

// Records of a snapshot that lie in a file of their own.
struct SnapshotTable {
  engine::Table table = {};
  std::uint64_t records = 0;
};

// Walks over a received snapshot. Used by one executor.
class SnapshotReader {
 public:
  SnapshotReader(std::unique_ptr<File> file, std::uint64_t size, std::string path);
  // To the next record that is not in a table. Returns false at the end. kCorruption when the file
  // does not verify.
  Result<bool> Next(SnapshotRecord* record);
  // All of them, once Next() has come to the end.
  const std::vector<SnapshotTable>& tables() const { return tables_; }

 private:
  Status FillBuffer();

  std::unique_ptr<File> file_;
  std::uint64_t size_;
  std::string path_;
  std::uint64_t offset_ = 0;  // Of the next block in the file.
  std::string block_;
  std::size_t position_ = 0;  // In block_.
  std::vector<SnapshotTable> tables_;
};

// The file in which the data of a snapshot waits to be installed:
// "snapshot/<region>-<index>-<term>". It is complete and durable from the moment it has that name
// until the engine has flushed what was in it; docs/formats/snapshot.md. Its tables' names begin
// with its own.
class SnapshotFile {
 public:
  SnapshotFile(FileSystem& files, RegionId region, LogId id);

  Result<SnapshotReader> OpenForReading() const;
  Status Remove() const;

  const std::string& path() const { return path_; }
  // All files of a region, whole or not.
  static Result<std::vector<std::string>> PathsOf(FileSystem& files, RegionId region);
  static const char* Directory() { return "snapshot"; }
  // The file that `path` belongs to, be it that or one of its tables.
  static std::string FileOf(const std::string& path);

 private:
  FileSystem& files_;
  std::string path_;
};

// The region as it was at the snapshot's place: its first record. kCorruption when it is not.
Result<Region> ReadDescriptor(const SnapshotFile& file, RegionId region);

// Receives blocks, and gives the file its name when all are there and durable.
//
// A snapshot of up to a megabyte is in the file, and written to the engine as anything is. The data
// of a larger one are in tables, which the engine takes as they are: so they are written once, and
// nobody else waits for them.
class SnapshotFileWriter {
 public:
  static constexpr std::uint64_t kMostForFile = std::uint64_t{1} << 20;
  // `engine` is the one that will take the snapshot, and outlives the writer.
  static Result<std::unique_ptr<SnapshotFileWriter>> Create(FileSystem& files,
                                                            engine::KvEngine& engine,
                                                            RegionId region, LogId id);
  // `block` is a sequence of whole records, in the order of the snapshot.
  Status Append(std::string_view block);
  Status Finish();
  // Removes what was written. For a transfer that was given up.
  void Abandon();

 private:
  SnapshotFileWriter(FileSystem& files, engine::KvEngine& engine, std::unique_ptr<File> file,
                     std::string path);

  Status AppendToFile(std::string_view block);
  Status AppendToTables(std::string_view block);
  Status AppendToTable(engine::Family family, std::string_view key, std::string_view value);
  Status FinishTable();

  FileSystem& files_;
  engine::KvEngine& engine_;
  std::unique_ptr<File> file_;
  const std::string path_;  // When it is complete.
  std::uint64_t offset_ = 0;
  const std::uint64_t most_for_file_;
  std::string small_;  // All that came, while it may be for the file.
  std::vector<SnapshotTable> tables_;
  std::unique_ptr<engine::TableWriter> table_;  // The last of them, while it grows.
  std::uint64_t table_bytes_ = 0;
};

}  // namespace rutile::store
