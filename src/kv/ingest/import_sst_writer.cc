#include "kv/ingest/import_sst_writer.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/exceptions.h"
#include "codec/keys.h"

namespace rutile::kv {
namespace {

// Every import is charged at least this much, which bounds the number of files.
constexpr std::size_t kMinImportCharge = std::size_t{512} << 10;

}  // namespace

ImportSstWriter::ImportSstWriter(const Deps& deps, ImportKind kind, std::string stem,
                                 std::shared_ptr<MemoryQuota> quota, PairCheck check)
    : deps_(deps),
      kind_(kind),
      check_(std::move(check)),
      ssts_{.stem = std::move(stem),
            .contents = {.digest = static_cast<std::uint64_t>(kind)},
            .quota = std::move(quota)} {}

void ImportSstWriter::Append(std::string_view list) {
  if (!status_.ok()) return;
  const Status caught = CatchExceptions("staging an import", [&] { status_ = AppendList(list); });
  if (!caught.ok()) status_ = caught;
}

Status ImportSstWriter::AppendList(std::string_view list) {
  const Result<std::vector<pairs::Pair>> decoded = pairs::DecodeList(list);
  if (!decoded.ok()) return Status(Code::kInvalidArgument, decoded.status().message());
  RUTILE_RETURN_IF_ERROR(Reserve(list.size()));
  for (const pairs::Pair& pair : decoded.value()) RUTILE_RETURN_IF_ERROR(AppendPair(pair));
  return {};
}

Status ImportSstWriter::Reserve(std::size_t bytes) {
  const std::size_t charged = std::max(bytes, ssts_.charge.bytes() == 0 ? kMinImportCharge : 0);
  if (!ssts_.charge.TryGrow(*ssts_.quota, charged)) {
    return Status(Code::kResourceExhausted,
                  fmt::format("ServerIsBusy: SSTs waiting to be ingested have reached the limit of "
                              "{} bytes; send fewer imports concurrently",
                              ssts_.quota->limit_bytes()));
  }
  if (deps_.store.AdmitBulkWrite(bytes)) return {};
  // The message begins with TiKV's name for this error.
  return Status(Code::kResourceExhausted, Reason::kDiskFull,
                fmt::format("DiskSpaceNotEnough: the disk of store {} is too full for an import",
                            ToString(deps_.store.id())));
}

Status ImportSstWriter::AppendPair(const pairs::Pair& pair) {
  if (check_) RUTILE_RETURN_IF_ERROR(check_(pair));
  RUTILE_RETURN_IF_ERROR(CheckImportedPair(kind_, pair));
  ImportRecords records = RecordsOf(kind_, pair);
  if (records.key <= last_key_) {
    return Status(Code::kInvalidArgument, "the keys of an import must be strictly increasing");
  }
  if (records.default_value) {
    RUTILE_RETURN_IF_ERROR(
        Put(engine::ColumnFamily::kDefault, records.key, *records.default_value));
    ++ssts_.contents.default_records;
  }
  if (records.write_value) {
    RUTILE_RETURN_IF_ERROR(Put(engine::ColumnFamily::kWrite, records.key, *records.write_value));
    ++ssts_.contents.write_records;
  }
  ssts_.contents.digest = pairs::Fingerprint::Of(pair.record, ssts_.contents.digest).low;
  if (last_key_.empty()) ssts_.first_key = codec::UserKey(records.key);
  last_key_ = std::move(records.key);
  return {};
}

Status ImportSstWriter::AppendRecord(engine::ColumnFamily family, std::string_view key,
                                     std::string_view value) {
  if (status_.ok()) status_ = WriteRecord(family, key, value);
  return status_;
}

Status ImportSstWriter::WriteRecord(engine::ColumnFamily family, std::string_view key,
                                    std::string_view value) {
  const bool is_write = family == engine::ColumnFamily::kWrite;
  std::string& last_key = is_write ? last_write_key_ : last_key_;
  if (key <= last_key) {
    return Status(Code::kInvalidArgument, "the keys of an import must be strictly increasing");
  }
  const std::size_t bytes = key.size() + value.size();
  if (bytes > reserved_bytes_) {
    reserved_bytes_ = std::max(bytes, kMinImportCharge);
    RUTILE_RETURN_IF_ERROR(Reserve(reserved_bytes_));
  }
  reserved_bytes_ -= bytes;
  RUTILE_RETURN_IF_ERROR(Put(family, key, value));

  ImportContents& contents = ssts_.contents;
  const std::string_view user_key = codec::UserKey(key);
  const bool is_first = contents.default_records + contents.write_records == 0;
  if (is_first || (last_key.empty() && user_key < ssts_.first_key)) ssts_.first_key = user_key;
  last_key = key;
  ++(is_write ? contents.write_records : contents.default_records);
  const auto tag = static_cast<std::uint64_t>(family);
  contents.digest = pairs::Fingerprint::Of(key, contents.digest + tag).low;
  contents.digest = pairs::Fingerprint::Of(value, contents.digest).low;

  if (max_kept_bytes_ == 0) return {};
  if (ssts_.records.size() + bytes <= max_kept_bytes_) {
    pairs::Append({.key = user_key, .value = value, .time = tag}, &ssts_.records);
  } else {
    max_kept_bytes_ = 0;
    std::string().swap(ssts_.records);
  }
  return {};
}

Status ImportSstWriter::Put(engine::ColumnFamily family, std::string_view key,
                            std::string_view value) {
  auto& writer = family == engine::ColumnFamily::kWrite ? write_writer_ : default_writer_;
  if (writer == nullptr) {
    RUTILE_RETURN_IF_ERROR(deps_.files.CreateDirectories(kIngestDirectory));
    RUTILE_ASSIGN_OR_RETURN(writer, deps_.engine.NewSstWriter(SstOf(ssts_.stem, family)));
  }
  return writer->Put(key, value);
}

Result<StagedSsts> ImportSstWriter::Finish() {
  last_key_ = std::max(last_key_, last_write_key_);
  if (status_.ok() && last_key_.empty()) {
    status_ = Status(Code::kInvalidArgument, "the import has no pairs");
  }
  for (auto* writer : {&default_writer_, &write_writer_}) {
    if (status_.ok() && *writer != nullptr) status_ = std::exchange(*writer, nullptr)->Finish();
  }
  if (!status_.ok()) {
    Abandon();
    return status_;
  }
  ssts_.last_key = codec::UserKey(last_key_);
  return std::move(ssts_);
}

void ImportSstWriter::Abandon() {
  default_writer_ = nullptr;
  write_writer_ = nullptr;
  for (const auto family : {engine::ColumnFamily::kDefault, engine::ColumnFamily::kWrite}) {
    // The file may not exist. One that cannot be removed now is removed at the next start.
    static_cast<void>(deps_.files.Remove(SstOf(ssts_.stem, family).path));
  }
  ssts_.charge.Reset();
}

}  // namespace rutile::kv
