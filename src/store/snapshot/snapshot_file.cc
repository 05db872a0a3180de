#include "store/snapshot/snapshot_file.h"

#include <fmt/core.h>

#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/entry_limits.h"
#include "codec/crc32c.h"
#include "codec/integers.h"
#include "codec/keys.h"

namespace rutile::store {
namespace {

// A block in the file consists of the length of its records (u32), their CRC-32C (u32), and the
// records.
constexpr std::size_t kBlockHeaderBytes = 8;

constexpr char kUnfinishedSuffix[] = ".part";
// This bit of the column family byte marks a record that refers to an SST, or carries a part
// of one.
constexpr std::uint8_t kSstFlag = 0x80;

std::string PathOf(RegionId region, LogId id) {
  return std::string(SnapshotFile::Directory()) + "/" + ToString(region) + "-" +
         ToString(id.index) + "-" + ToString(id.term);
}

std::string SstPath(const std::string& path, std::uint64_t number) {
  return fmt::format("{}.{}", path, number);
}

struct RecordView {
  std::uint8_t family = 0;
  std::string_view key = {};
  std::string_view value = {};
};

// Parses the first record of `*block` and advances `*block` past it. Returns nothing if the record
// is malformed.
std::optional<RecordView> ConsumeRecord(std::string_view* block) {
  codec::Reader reader(*block);
  RecordView record;
  record.family = reader.Fixed8();
  record.key = reader.Bytes();
  record.value = reader.Bytes();
  if (!reader.ok() || (record.family & ~kSstFlag) >= engine::kAllColumnFamilies.size()) return {};
  *block = reader.rest();
  return record;
}

void AppendRecord(std::string* out, const RecordView& record) {
  codec::PutFixed8(out, record.family);
  codec::PutBytes(out, record.key);
  codec::PutBytes(out, record.value);
}

std::uint8_t SstTagOf(engine::ColumnFamily family) {
  return static_cast<std::uint8_t>(family) | kSstFlag;
}

std::string EncodeCount(std::uint64_t records) {
  std::string bytes;
  codec::PutVarint(&bytes, records);
  return bytes;
}

bool HasSstPart(std::string_view block) {
  while (const std::optional<RecordView> record = ConsumeRecord(&block)) {
    if ((record->family & kSstFlag) != 0) return true;
  }
  return false;
}

}  // namespace

void AppendSnapshotRecord(std::string* out, engine::ColumnFamily family, std::string_view key,
                          std::string_view value) {
  AppendRecord(out, {.family = static_cast<std::uint8_t>(family), .key = key, .value = value});
}

void AppendSnapshotSstPart(std::string* out, engine::ColumnFamily family, std::string_view bytes) {
  AppendRecord(out, {.family = SstTagOf(family), .value = bytes});
}

void AppendSnapshotSstEnd(std::string* out, engine::ColumnFamily family, std::uint64_t records) {
  AppendRecord(out, {.family = SstTagOf(family), .key = EncodeCount(records)});
}

SnapshotReader::SnapshotReader(std::unique_ptr<File> file, std::uint64_t size, std::string path)
    : file_(std::move(file)), size_(size), path_(std::move(path)) {}

Status SnapshotReader::FillBuffer() {
  const auto damaged = [this](const char* what) {
    return Status(Code::kCorruption, fmt::format("{} at {}: {}", path_, offset_, what));
  };
  RUTILE_ASSIGN_OR_RETURN(const std::string header, file_->ReadAt(offset_, kBlockHeaderBytes));
  if (header.size() < kBlockHeaderBytes) return damaged("block header is truncated");
  const std::uint32_t length = codec::DecodeFixed32(header.data());
  const std::uint32_t checksum = codec::DecodeFixed32(header.data() + 4);
  if (length > kMessageCeilingBytes) return damaged("invalid block length");
  RUTILE_ASSIGN_OR_RETURN(block_, file_->ReadAt(offset_ + kBlockHeaderBytes, length));
  if (block_.size() < length) return damaged("block is truncated");
  if (codec::Crc32c(block_) != checksum) return damaged("block checksum mismatch");
  offset_ += kBlockHeaderBytes + length;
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
    const std::optional<RecordView> next = ConsumeRecord(&rest);
    if (!next) return Status(Code::kCorruption, path_ + ": malformed record");
    position_ = block_.size() - rest.size();
    const auto family = static_cast<engine::ColumnFamily>(next->family & ~kSstFlag);
    if ((next->family & kSstFlag) == 0) {
      *record = {
          .family = family, .key = std::string(next->key), .value = std::string(next->value)};
      return true;
    }
    ssts_.push_back({.file = {.family = family, .path = SstPath(path_, ssts_.size())},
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
  // The file is removed first, so that any SSTs left by a crash are recognized as orphans.
  RUTILE_RETURN_IF_ERROR(files_.Remove(path_));
  for (std::uint64_t number = 0; files_.Exists(SstPath(path_, number)); ++number) {
    RUTILE_RETURN_IF_ERROR(files_.Remove(SstPath(path_, number)));
  }
  return files_.SyncDirectory(Directory());
}

std::string SnapshotFile::FileOf(const std::string& path) {
  const std::size_t dot = path.rfind('.');
  const bool is_sst = dot != std::string::npos && dot + 1 < path.size() &&
                      path.find_first_not_of("0123456789", dot + 1) == std::string::npos;
  return is_sst ? path.substr(0, dot) : path;
}

SnapshotFileWriter::SnapshotFileWriter(FileSystem& files, engine::KvEngine& engine,
                                       std::unique_ptr<File> file, std::string path)
    : files_(files),
      engine_(engine),
      file_(std::move(file)),
      path_(std::move(path)),
      max_inline_bytes_(
          RUTILE_BUGGIFY("buggify store: a snapshot comes in tables") ? 0 : kMaxInlineBytes) {}

Result<std::unique_ptr<SnapshotFileWriter>> SnapshotFileWriter::Create(FileSystem& files,
                                                                       engine::KvEngine& engine,
                                                                       RegionId region, LogId id) {
  RUTILE_RETURN_IF_ERROR(files.CreateDirectories(SnapshotFile::Directory()));
  std::string path = PathOf(region, id);
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files.Create(path + kUnfinishedSuffix));
  return std::unique_ptr<SnapshotFileWriter>(
      new SnapshotFileWriter(files, engine, std::move(file), std::move(path)));
}

Status SnapshotFileWriter::Append(std::string_view block) {
  if (ssts_.empty() && inline_buffer_.size() + block.size() <= max_inline_bytes_ &&
      !HasSstPart(block)) {
    inline_buffer_.append(block);
    return {};
  }
  if (!inline_buffer_.empty())
    RUTILE_RETURN_IF_ERROR(AppendBlockToSsts(std::exchange(inline_buffer_, {})));
  return AppendBlockToSsts(block);
}

Status SnapshotFileWriter::AppendBlockToSsts(std::string_view block) {
  std::string inline_records;
  while (!block.empty()) {
    const std::optional<RecordView> record = ConsumeRecord(&block);
    if (!record) return Status(Code::kCorruption, path_ + ": received a malformed record");
    const auto family = static_cast<engine::ColumnFamily>(record->family & ~kSstFlag);
    // Metadata records stay in the file. There are few of them, and their keys lie between those of
    // other regions.
    if (family == engine::ColumnFamily::kMeta) {
      AppendSnapshotRecord(&inline_records, family, record->key, record->value);
    } else if ((record->family & kSstFlag) != 0) {
      RUTILE_RETURN_IF_ERROR(AppendSstPart(family, record->key, record->value));
    } else {
      RUTILE_RETURN_IF_ERROR(AppendRecordToSst(family, record->key, record->value));
    }
  }
  return AppendToFile(inline_records);
}

Status SnapshotFileWriter::AppendToFile(std::string_view block) {
  if (block.empty()) return {};
  std::string bytes;
  bytes.reserve(kBlockHeaderBytes + block.size());
  codec::PutFixed32(&bytes, static_cast<std::uint32_t>(block.size()));
  codec::PutFixed32(&bytes, codec::Crc32c(block));
  bytes.append(block);
  RUTILE_RETURN_IF_ERROR(file_->WriteAt(offset_, bytes));
  offset_ += bytes.size();
  return {};
}

Status SnapshotFileWriter::AppendRecordToSst(engine::ColumnFamily family, std::string_view key,
                                             std::string_view value) {
  // Raw history and the extra raw column families follow the data keys, but sort far before them.
  const std::string_view prefix = key.substr(0, 1);
  if (sst_writer_ != nullptr && (sst_bytes_ >= kSnapshotSstBytes ||
                                 ssts_.back().file.family != family || sst_prefix_ != prefix)) {
    RUTILE_RETURN_IF_ERROR(FinishSst());
  }
  if (sst_writer_ == nullptr) {
    RUTILE_ASSIGN_OR_RETURN(sst_writer_, engine_.NewSstWriter(AddSst(family)));
    sst_bytes_ = 0;
    sst_prefix_ = prefix;
  }
  ++ssts_.back().records;
  sst_bytes_ += key.size() + value.size();
  return sst_writer_->Put(key, value);
}

Status SnapshotFileWriter::AppendSstPart(engine::ColumnFamily family, std::string_view end,
                                         std::string_view bytes) {
  if (sst_receiver_ == nullptr) {
    RUTILE_ASSIGN_OR_RETURN(sst_receiver_, engine_.NewSstReceiver(AddSst(family)));
  }
  if (end.empty()) return sst_receiver_->Append(bytes);
  ssts_.back().records = codec::Reader(end).Varint();
  return std::exchange(sst_receiver_, nullptr)->Finish();
}

const engine::SstFile& SnapshotFileWriter::AddSst(engine::ColumnFamily family) {
  ssts_.push_back(
      {.file = {.family = family, .path = SstPath(path_ + kUnfinishedSuffix, ssts_.size())}});
  return ssts_.back().file;
}

Status SnapshotFileWriter::FinishSst() {
  RUTILE_RETURN_IF_ERROR(sst_writer_->Finish());
  sst_writer_.reset();
  return {};
}

Status SnapshotFileWriter::Finish() {
  if (sst_receiver_ != nullptr) return {Code::kCorruption, path_ + ": its last SST is incomplete"};
  if (sst_writer_ != nullptr) RUTILE_RETURN_IF_ERROR(FinishSst());
  RUTILE_RETURN_IF_ERROR(AppendToFile(inline_buffer_));
  // The SSTs get their final names only now, because a complete snapshot of the same log position
  // may be in the middle of its install.
  for (std::size_t number = 0; number < ssts_.size(); ++number) {
    RUTILE_RETURN_IF_ERROR(files_.Rename(ssts_[number].file.path, SstPath(path_, number)));
  }
  std::string names;
  for (const SnapshotSst& sst : ssts_) {
    AppendRecord(&names, {.family = SstTagOf(sst.file.family), .value = EncodeCount(sst.records)});
  }
  RUTILE_RETURN_IF_ERROR(AppendToFile(names));
  RUTILE_RETURN_IF_ERROR(file_->Sync());
  RUTILE_RETURN_IF_ERROR(files_.Rename(path_ + kUnfinishedSuffix, path_));
  return files_.SyncDirectory(SnapshotFile::Directory());
}

void SnapshotFileWriter::Abandon() {
  file_.reset();
  sst_receiver_.reset();
  sst_writer_.reset();
  // Errors are ignored, because the next start removes leftovers too.
  static_cast<void>(files_.Remove(path_ + kUnfinishedSuffix));
  for (const SnapshotSst& sst : ssts_) static_cast<void>(files_.Remove(sst.file.path));
}

Result<Region> ReadDescriptor(const SnapshotFile& file, RegionId region) {
  RUTILE_ASSIGN_OR_RETURN(SnapshotReader reader, file.OpenForReading());
  SnapshotRecord record;
  RUTILE_ASSIGN_OR_RETURN(const bool any, reader.Next(&record));
  if (!any || record.family != engine::ColumnFamily::kMeta ||
      record.key != codec::RegionKey(region)) {
    return Status(Code::kCorruption, file.path() + " does not begin with the region's descriptor");
  }
  return DecodeRegion(record.value);
}

}  // namespace rutile::store
