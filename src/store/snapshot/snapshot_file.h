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

// One key-value pair of a snapshot.
struct SnapshotRecord {
  engine::ColumnFamily family = engine::ColumnFamily::kDefault;
  std::string key = {};
  std::string value = {};
};

// Appends a record to `out`, in the form that a snapshot has on the wire and in its file.
void AppendSnapshotRecord(std::string* out, engine::ColumnFamily family, std::string_view key,
                          std::string_view value);

// These append the records that carry an SST on the wire: its bytes in any number of parts, and
// then the number of its records.
void AppendSnapshotSstPart(std::string* out, engine::ColumnFamily family, std::string_view bytes);
void AppendSnapshotSstEnd(std::string* out, engine::ColumnFamily family, std::uint64_t records);

// The size of the keys and values in one SST of a snapshot.
inline constexpr std::uint64_t kSnapshotSstBytes = std::uint64_t{16} << 20;

// An SST that holds some of a snapshot's records, next to the snapshot file.
struct SnapshotSst {
  engine::SstFile file = {};
  std::uint64_t records = 0;
};

// Iterates over the records of a received snapshot file. Not thread-safe.
class SnapshotReader {
 public:
  SnapshotReader(std::unique_ptr<File> file, std::uint64_t size, std::string path);
  // Reads the next record that is stored in the file itself, not in an SST. Returns false at the
  // end, and kCorruption if the file is damaged.
  Result<bool> Next(SnapshotRecord* record);
  // Returns the snapshot's SSTs. The list is complete once Next() has returned false.
  const std::vector<SnapshotSst>& ssts() const { return ssts_; }

 private:
  Status FillBuffer();

  std::unique_ptr<File> file_;
  std::uint64_t size_;
  std::string path_;
  std::uint64_t offset_ = 0;  // The file offset of the next block.
  std::string block_;
  std::size_t position_ = 0;  // The offset of the next record in `block_`.
  std::vector<SnapshotSst> ssts_;
};

// The file in which a received snapshot waits to be installed, named
// "snapshot/<region>-<index>-<term>" (docs/internals/formats/snapshot.md). It is complete and
// durable from the moment it has that name, and is kept until the engine has flushed its contents.
// The names of its SSTs begin with its own.
class SnapshotFile {
 public:
  SnapshotFile(FileSystem& files, RegionId region, LogId id);

  Result<SnapshotReader> OpenForReading() const;
  // Removes the file and its SSTs.
  Status Remove() const;

  const std::string& path() const { return path_; }
  // Returns the paths of all snapshot files and SSTs of a region, complete or not.
  static Result<std::vector<std::string>> PathsOf(FileSystem& files, RegionId region);
  static const char* Directory() { return "snapshot"; }
  // Returns the path of the snapshot file, given that path itself or the path of one of its SSTs.
  static std::string FileOf(const std::string& path);

 private:
  FileSystem& files_;
  std::string path_;
};

// Reads the region descriptor at the snapshot's log position, which is its first record. Returns
// kCorruption if the first record is anything else.
Result<Region> ReadDescriptor(const SnapshotFile& file, RegionId region);

// Writes an incoming snapshot under a temporary name, and renames it once it is complete and
// durable.
//
// A snapshot of up to kMaxInlineBytes is stored in the file itself, and is later installed with
// ordinary engine writes. The data of a larger one go into SSTs that the engine ingests, so they
// are written only once and do not delay other writes. Usually the sender has built those.
//
// Not thread-safe.
class SnapshotFileWriter {
 public:
  static constexpr std::uint64_t kMaxInlineBytes = std::uint64_t{1} << 20;
  // `engine` is the engine that will ingest the snapshot. It must outlive the writer.
  static Result<std::unique_ptr<SnapshotFileWriter>> Create(FileSystem& files,
                                                            engine::KvEngine& engine,
                                                            RegionId region, LogId id);
  // `block` is a sequence of whole records, in the order of the snapshot.
  Status Append(std::string_view block);
  // Makes the snapshot durable and renames the file to its final name.
  Status Finish();
  // Removes what was written. Call it when the transfer is aborted.
  void Abandon();

 private:
  SnapshotFileWriter(FileSystem& files, engine::KvEngine& engine, std::unique_ptr<File> file,
                     std::string path);

  Status AppendToFile(std::string_view block);
  Status AppendBlockToSsts(std::string_view block);
  Status AppendRecordToSst(engine::ColumnFamily family, std::string_view key,
                           std::string_view value);
  // `end` is empty except in the last record of an SST.
  Status AppendSstPart(engine::ColumnFamily family, std::string_view end, std::string_view bytes);
  // Adds an SST to `ssts_`, and returns its file.
  const engine::SstFile& AddSst(engine::ColumnFamily family);
  Status FinishSst();

  FileSystem& files_;
  engine::KvEngine& engine_;
  std::unique_ptr<File> file_;
  const std::string path_;  // The final name of the file.
  std::uint64_t offset_ = 0;
  const std::uint64_t max_inline_bytes_;
  // Buffers all records for as long as the snapshot may still fit into the file itself.
  std::string inline_buffer_;
  std::vector<SnapshotSst> ssts_;
  // One of these writes the last of `ssts_`. Both are null between SSTs.
  std::unique_ptr<engine::SstReceiver> sst_receiver_;
  std::unique_ptr<engine::SstWriter> sst_writer_;
  std::uint64_t sst_bytes_ = 0;
  std::string sst_prefix_;  // The first byte of all keys in the last SST.
};

}  // namespace rutile::store
