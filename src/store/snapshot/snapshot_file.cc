#include "store/snapshot/snapshot_file.h"

#include <fmt/core.h>

#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "codec/crc32c.h"
#include "codec/integers.h"
#include "codec/keys.h"

namespace rutile::store {
namespace {

// A block in the file: length of the records, u32; their crc32c, u32; the records.
constexpr std::size_t kBlockHeader = 8;
constexpr std::size_t kMaxBlock = std::size_t{64} << 20;

constexpr char kUnfinished[] = ".part";
// As large as those that the engine makes itself.
constexpr std::uint64_t kTableBytes = std::uint64_t{16} << 20;
// Marks a record that names a table.
constexpr std::uint8_t kTable = 0x80;

std::string PathOf(RegionId region, LogId id) {
  return std::string(SnapshotFile::Directory()) + "/" + ToString(region) + "-" +
         ToString(id.index) + "-" + ToString(id.term);
}

std::string TablePath(const std::string& path, std::uint64_t number) {
  return fmt::format("{}.{}", path, number);
}

struct RecordView {
  std::uint8_t family = 0;
  std::string_view key = {};
  std::string_view value = {};
};

// Moves `*block` behind its first record; nothing when that is broken.
std::optional<RecordView> TakeRecord(std::string_view* block) {
  codec::Reader reader(*block);
  RecordView record;
  record.family = reader.Fixed8();
  record.key = reader.Bytes();
  record.value = reader.Bytes();
  if (!reader.ok() || (record.family & ~kTable) >= engine::kAllFamilies.size()) return {};
  *block = reader.rest();
  return record;
}

}  // namespace

void AppendSnapshotRecord(std::string* out, engine::Family family, std::string_view key,
                          std::string_view value) {
  codec::PutFixed8(out, static_cast<std::uint8_t>(family));
  codec::PutBytes(out, key);
  codec::PutBytes(out, value);
}

SnapshotReader::SnapshotReader(std::unique_ptr<File> file, std::uint64_t size, std::string path)
    : file_(std::move(file)), size_(size), path_(std::move(path)) {}

Status SnapshotReader::FillBuffer() {
  const auto damaged = [this](const char* what) {
    return Status(Code::kCorruption, fmt::format("{} at {}: {}", path_, offset_, what));
  };
  RUTILE_ASSIGN_OR_RETURN(const std::string header, file_->ReadAt(offset_, kBlockHeader));
  if (header.size() < kBlockHeader) return damaged("no room for a block header");
  const std::uint32_t length = codec::DecodeFixed32(header.data());
  const std::uint32_t checksum = codec::DecodeFixed32(header.data() + 4);
  if (length > kMaxBlock) return damaged("impossible block length");
  RUTILE_ASSIGN_OR_RETURN(block_, file_->ReadAt(offset_ + kBlockHeader, length));
  if (block_.size() < length) return damaged("block is cut off");
  if (codec::Crc32c(block_) != checksum) return damaged("block does not verify");
  offset_ += kBlockHeader + length;
  position_ = 0;
  return {};
}

Result<bool> SnapshotReader::Next(SnapshotRecord* record) {
  while (true) {
    while (position_ == block_.size()) {
      if (offset_ == size_) return false;
      RUTILE_RETURN_IF_ERROR(FillBuffer());
    }
    std::string_view rest = std::string_view(block_).substr(position_);
    const std::optional<RecordView> next = TakeRecord(&rest);
    if (!next) return Status(Code::kCorruption, path_ + ": broken record");
    position_ = block_.size() - rest.size();
    const auto family = static_cast<engine::Family>(next->family & ~kTable);
    if ((next->family & kTable) == 0) {
      *record = {
          .family = family, .key = std::string(next->key), .value = std::string(next->value)};
      return true;
    }
    tables_.push_back({.table = {.family = family, .path = TablePath(path_, tables_.size())},
                       .records = codec::Reader(next->value).Varint()});
  }
}

SnapshotFile::SnapshotFile(FileSystem& files, RegionId region, LogId id)
    : files_(files), path_(PathOf(region, id)) {}

Result<std::vector<std::string>> SnapshotFile::PathsOf(FileSystem& files, RegionId region) {
  RUTILE_RETURN_IF_ERROR(files.CreateDirectories(Directory()));
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List(Directory()));
  std::vector<std::string> paths;
  for (const std::string& name : names) {
    if (name.starts_with(ToString(region) + "-")) {
      paths.push_back(std::string(Directory()) + "/" + name);
    }
  }
  return paths;
}

Result<SnapshotReader> SnapshotFile::OpenForReading() const {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files_.Open(path_));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file->Size());
  return SnapshotReader(std::move(file), size, path_);
}

Status SnapshotFile::Remove() const {
  // First, so that what is left after a crash belongs to nothing.
  RUTILE_RETURN_IF_ERROR(files_.Remove(path_));
  for (std::uint64_t number = 0; files_.Exists(TablePath(path_, number)); ++number) {
    RUTILE_RETURN_IF_ERROR(files_.Remove(TablePath(path_, number)));
  }
  return files_.SyncDirectory(Directory());
}

std::string SnapshotFile::FileOf(const std::string& path) {
  const std::size_t dot = path.rfind('.');
  const bool is_table = dot != std::string::npos && dot + 1 < path.size() &&
                        path.find_first_not_of("0123456789", dot + 1) == std::string::npos;
  return is_table ? path.substr(0, dot) : path;
}

SnapshotFileWriter::SnapshotFileWriter(FileSystem& files, engine::KvEngine& engine,
                                       std::unique_ptr<File> file, std::string path)
    : files_(files),
      engine_(engine),
      file_(std::move(file)),
      path_(std::move(path)),
      most_for_file_(RUTILE_BUGGIFY("buggify store: a snapshot comes in tables") ? 0
                                                                                 : kMostForFile) {}

Result<std::unique_ptr<SnapshotFileWriter>> SnapshotFileWriter::Create(FileSystem& files,
                                                                       engine::KvEngine& engine,
                                                                       RegionId region, LogId id) {
  RUTILE_RETURN_IF_ERROR(files.CreateDirectories(SnapshotFile::Directory()));
  std::string path = PathOf(region, id);
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files.Create(path + kUnfinished));
  return std::unique_ptr<SnapshotFileWriter>(
      new SnapshotFileWriter(files, engine, std::move(file), std::move(path)));
}

Status SnapshotFileWriter::Append(std::string_view block) {
  if (tables_.empty() && small_.size() + block.size() <= most_for_file_) {
    small_.append(block);
    return {};
  }
  if (!small_.empty()) RUTILE_RETURN_IF_ERROR(AppendToTables(std::exchange(small_, {})));
  return AppendToTables(block);
}

Status SnapshotFileWriter::AppendToTables(std::string_view block) {
  std::string for_file;
  while (!block.empty()) {
    const std::optional<RecordView> record = TakeRecord(&block);
    if (!record) return Status(Code::kCorruption, path_ + ": a broken record came");
    const auto family = static_cast<engine::Family>(record->family);
    // Of which there is little, and between what others have.
    if (family == engine::Family::kMeta) {
      AppendSnapshotRecord(&for_file, family, record->key, record->value);
    } else {
      RUTILE_RETURN_IF_ERROR(AppendToTable(family, record->key, record->value));
    }
  }
  return AppendToFile(for_file);
}

Status SnapshotFileWriter::AppendToFile(std::string_view block) {
  if (block.empty()) return {};
  std::string bytes;
  bytes.reserve(kBlockHeader + block.size());
  codec::PutFixed32(&bytes, static_cast<std::uint32_t>(block.size()));
  codec::PutFixed32(&bytes, codec::Crc32c(block));
  bytes.append(block);
  RUTILE_RETURN_IF_ERROR(file_->WriteAt(offset_, bytes));
  offset_ += bytes.size();
  return {};
}

Status SnapshotFileWriter::AppendToTable(engine::Family family, std::string_view key,
                                         std::string_view value) {
  if (table_ != nullptr && (table_bytes_ >= kTableBytes || tables_.back().table.family != family)) {
    RUTILE_RETURN_IF_ERROR(FinishTable());
  }
  if (table_ == nullptr) {
    tables_.push_back(
        {.table = {.family = family, .path = TablePath(path_ + kUnfinished, tables_.size())}});
    RUTILE_ASSIGN_OR_RETURN(table_, engine_.NewTable(tables_.back().table));
    table_bytes_ = 0;
  }
  ++tables_.back().records;
  table_bytes_ += key.size() + value.size();
  return table_->Put(key, value);
}

Status SnapshotFileWriter::FinishTable() {
  RUTILE_RETURN_IF_ERROR(table_->Finish());
  table_.reset();
  return {};
}

Status SnapshotFileWriter::Finish() {
  if (table_ != nullptr) RUTILE_RETURN_IF_ERROR(FinishTable());
  RUTILE_RETURN_IF_ERROR(AppendToFile(small_));
  // Only now: one of the same position may be complete, and on its way into the engine.
  for (std::size_t number = 0; number < tables_.size(); ++number) {
    RUTILE_RETURN_IF_ERROR(files_.Rename(tables_[number].table.path, TablePath(path_, number)));
  }
  std::string names;
  for (const SnapshotTable& table : tables_) {
    codec::PutFixed8(&names, static_cast<std::uint8_t>(table.table.family) | kTable);
    codec::PutBytes(&names, {});
    std::string records;
    codec::PutVarint(&records, table.records);
    codec::PutBytes(&names, records);
  }
  RUTILE_RETURN_IF_ERROR(AppendToFile(names));
  RUTILE_RETURN_IF_ERROR(file_->Sync());
  RUTILE_RETURN_IF_ERROR(files_.Rename(path_ + kUnfinished, path_));
  return files_.SyncDirectory(SnapshotFile::Directory());
}

void SnapshotFileWriter::Abandon() {
  file_.reset();
  table_.reset();
  // Leftovers are removed at the next start as well.
  static_cast<void>(files_.Remove(path_ + kUnfinished));
  for (const SnapshotTable& table : tables_) static_cast<void>(files_.Remove(table.table.path));
}

Result<Region> ReadDescriptor(const SnapshotFile& file, RegionId region) {
  RUTILE_ASSIGN_OR_RETURN(SnapshotReader reader, file.OpenForReading());
  SnapshotRecord record;
  RUTILE_ASSIGN_OR_RETURN(const bool any, reader.Next(&record));
  if (!any || record.family != engine::Family::kMeta || record.key != codec::RegionKey(region)) {
    return Status(Code::kCorruption, file.path() + " does not begin with the region's descriptor");
  }
  return DecodeRegion(record.value);
}

}  // namespace rutile::store
