#include "api/br/log/log_uploader.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "api/br/format/cipher.h"
#include "api/br/format/write_record.h"
#include "base/hex.h"
#include "codec/integers.h"
#include "codec/memcomparable.h"
#include "codec/tidb_keys.h"
#include "crypto/digest.h"
#include "mvcc/keys.h"

namespace rutile::br {
namespace {

// The memory of a part without its entries.
constexpr std::size_t kLogPartOverheadBytes = 512;
// A restore reads a whole part for each region that it covers, so only small parts are joined.
constexpr std::size_t kMaxJoinedPartBytes = std::size_t{128} << 10;

std::string RandomUuid() {
  std::string digits = ToHex(crypto::SecureRandomBytes(16));
  for (const std::size_t dash : {8U, 13U, 18U, 23U}) digits.insert(dash, 1, '-');
  return digits;
}

std::string CheckpointFileOf(StoreId store) {
  return fmt::format("v1/global_checkpoint/{}.ts", store.value());
}

void CoverTimestamps(const auto& inner, auto* outer) {
  const bool is_first = outer->max_ts() == 0;
  outer->set_min_ts(is_first ? inner.min_ts() : std::min(outer->min_ts(), inner.min_ts()));
  outer->set_max_ts(std::max(outer->max_ts(), inner.max_ts()));
}

// Numbers the regions in key order, such that only adjacent ones have consecutive numbers.
std::map<RegionId, std::size_t> PositionsOf(std::vector<RegionProgress> regions) {
  std::ranges::sort(regions, [](const RegionProgress& a, const RegionProgress& b) {
    return a.region->start_key < b.region->start_key;
  });
  std::map<RegionId, std::size_t> positions;
  std::size_t position = 0;
  std::string_view last_end;
  for (const RegionProgress& one : regions) {
    position += one.region->start_key == last_end ? 1U : 2U;
    positions[one.region->id] = position;
    last_end = one.region->end_key;
  }
  return positions;
}

// Returns a timestamp above all that `metadata` describes. Its logical part is random, so that a
// restarted node does not reuse a name even if the cluster time is being held.
std::uint64_t FlushTimestampOf(const ::backup::Metadata& metadata, std::uint64_t now_ms) {
  const std::uint64_t newest_ms = mvcc::PhysicalMillis(mvcc::Timestamp(metadata.max_ts()));
  const std::string random = crypto::SecureRandomBytes(sizeof(std::uint32_t));
  const std::uint64_t logical = codec::Reader(random).Fixed32() >> (32 - mvcc::kLogicalBits);
  return std::max(now_ms, newest_ms + 1) << mvcc::kLogicalBits | logical;
}

// Returns the name that TiKV would give the file. BR skips files by the timestamps in their names,
// and by the flag for a flush without schema keys.
std::string MetadataFileOf(const ::backup::Metadata& metadata, std::uint64_t flush_ts) {
  std::uint64_t min_start_ts = metadata.min_ts();
  bool has_schema = false;
  for (const ::backup::DataFileGroup& group : metadata.file_groups()) {
    for (const ::backup::DataFileInfo& part : group.data_files_info()) {
      min_start_ts = std::min(min_start_ts, part.min_begin_ts_in_default_cf());
      has_schema = has_schema || part.is_meta();
    }
  }
  return fmt::format("v1/backupmeta/{:016X}{:016X}-d{:016X}l{:016X}u{:016X}p{:016X}.meta", flush_ts,
                     metadata.store_id(), min_start_ts, metadata.min_ts(), metadata.max_ts(),
                     has_schema ? 0 : 1);
}

}  // namespace

Status LogUploader::Check(const LogTask& task) {
  const ::backup::StreamBackupTaskInfo& info = task.info();
  if (info.compression_type() != ::backup::ZSTD && info.compression_type() != ::backup::UNKNOWN) {
    return Status(Code::kUnimplemented, "a log can be compressed only with ZSTD");
  }
  if (info.security_config().has_master_key_config()) {
    return Status(Code::kUnimplemented,
                  "Rutile cannot encrypt a log under a master key; stop the task, and start it "
                  "with --log.crypter.key-file or on a bucket that encrypts");
  }
  const ::backup::CipherInfo& cipher = info.security_config().plaintext_data_key();
  return IsEncrypted(cipher) ? CheckCipher(cipher) : Status();
}

LogUploader::LogUploader(const LogTask& task, StoreId store,
                         std::unique_ptr<external::Storage> storage)
    : store_(store),
      ranges_(task.Ranges()),
      compresses_(task.info().compression_type() == ::backup::ZSTD),
      cipher_(task.info().security_config().plaintext_data_key()),
      storage_(std::move(storage)),
      expects_files_(task.GlobalCheckpoint() > mvcc::Timestamp(task.info().start_ts())) {}

bool LogUploader::Add(RegionId region, const feed::Row& row) {
  const auto after = std::ranges::upper_bound(ranges_, row.key, {}, &KeyRange::lower);
  if (after == ranges_.begin() || !std::prev(after)->Contains(row.key)) return false;
  PartId id{.is_schema = codec::IsSchemaKey(row.key),
            .table = codec::TableIdOfKey(row.key),
            .region = region};
  WriteView write{.start_ts = row.start_ts, .source = row.source};
  if (!row.value) {
    write.kind = mvcc::Write::Kind::kDelete;
  } else if (row.value->size() <= mvcc::kShortValueMaxBytes) {
    write.short_value = *row.value;
  } else {
    AddEntry(id, row, *row.value);
  }
  std::string record;
  AppendTikvWrite(&record, write);
  id.is_write_cf = true;
  AddEntry(id, row, record);
  return true;
}

void LogUploader::AddEntry(const PartId& id, const feed::Row& row, std::string_view value) {
  std::string key = codec::EncodeMemcomparable(row.key);
  mvcc::AppendVersion(&key, id.is_write_cf ? row.commit_ts : row.start_ts);
  const auto [part, is_new] = parts_.try_emplace(id);
  part->second.Add(key, value, row.start_ts);
  buffered_bytes_ += key.size() + value.size() + (is_new ? kLogPartOverheadBytes : 0);
}

Status LogUploader::Flush(const std::vector<RegionProgress>& regions, std::uint64_t now_ms) {
  // During an outage, each attempt would otherwise add files of its own.
  RUTILE_RETURN_IF_ERROR(UploadSealed());
  if (seal_error_.ok() && !parts_.empty()) seal_error_ = Seal(regions, now_ms);
  RUTILE_RETURN_IF_ERROR(seal_error_);
  RUTILE_RETURN_IF_ERROR(UploadSealed());
  buffered_bytes_ = 0;
  return {};
}

Status LogUploader::CheckLocation() {
  Status status = storage_->Get("backup.lock").status();
  has_seen_lock_ = has_seen_lock_ || status.ok();
  if (!status.ok() && status.code() != Code::kUnavailable) {
    if (!has_seen_lock_ && (status.code() != Code::kNotFound || !expects_files_)) return {};
    // BR writes its lock only once, so a lifecycle rule expires or archives it first.
    const std::string own = CheckpointFileOf(store_);
    if (storage_->Get(own).ok()) return {};
    const Result<std::vector<std::string>> others = storage_->List(own.substr(0, own.rfind('/')));
    if (others.ok() && !others.value().empty()) return {};
    if (!others.ok()) status = others.status();
  }
  return std::move(status).WithContext("looking for the earlier files of the log");
}

Status LogUploader::UploadSealed() {
  if (!sealed_.empty()) RUTILE_RETURN_IF_ERROR(CheckLocation());
  for (; !sealed_.empty(); sealed_.pop_front()) {
    RUTILE_RETURN_IF_ERROR(storage_->Put(sealed_.front().name, sealed_.front().bytes));
  }
  return {};
}

// BR sends a part to every region between its first and its last key. A part that spanned regions
// without rows would therefore cost more requests than it saves.
void LogUploader::JoinSmallParts(const std::vector<RegionProgress>& regions) {
  const std::map<RegionId, std::size_t> positions = PositionsOf(regions);
  using Place = std::tuple<bool, std::int64_t, bool, std::size_t>;
  std::map<Place, PartId> ordered;
  for (const auto& [id, part] : parts_) {
    const auto found = positions.find(id.region);
    if (found == positions.end()) continue;
    ordered[{id.is_schema, id.table, id.is_write_cf, found->second}] = id;
  }
  LogPartWriter* joined = nullptr;
  Place next = {};  // This is the place of the part that `joined` could take.
  for (const auto& [place, id] : ordered) {
    LogPartWriter& part = parts_.at(id);
    if (joined != nullptr && place == next &&
        joined->bytes() + part.bytes() <= kMaxJoinedPartBytes) {
      joined->Append(part);
      parts_.erase(id);
    } else {
      joined = &part;
    }
    next = place;
    ++std::get<std::size_t>(next);
  }
}

Status LogUploader::Seal(const std::vector<RegionProgress>& regions, std::uint64_t now_ms) {
  JoinSmallParts(regions);
  const mvcc::Timestamp resolved_ts =
      regions.empty() ? mvcc::Timestamp() : std::ranges::min(regions, {}, &RegionProgress::ts).ts;
  ::backup::Metadata metadata;
  metadata.set_meta_version(::backup::V2);
  metadata.set_store_id(static_cast<std::int64_t>(store_.value()));
  metadata.set_resolved_ts(resolved_ts.value());
  for (const bool is_schema : {false, true}) RUTILE_RETURN_IF_ERROR(SealFile(is_schema, &metadata));
  parts_.clear();
  flush_ts_ = std::max(flush_ts_ + 1, FlushTimestampOf(metadata, now_ms));
  sealed_.push_back({MetadataFileOf(metadata, flush_ts_), metadata.SerializeAsString()});
  return {};
}

Status LogUploader::SealFile(bool is_schema, ::backup::Metadata* metadata) {
  ::backup::DataFileGroup group;
  std::string bytes;
  for (auto& [id, part] : parts_) {
    if (id.is_schema != is_schema) continue;
    ::backup::DataFileInfo& info = *group.add_data_files_info();
    RUTILE_ASSIGN_OR_RETURN(info, part.Finish(compresses_, cipher_, &bytes));
    info.set_is_meta(is_schema);
    info.set_table_id(id.table);
    info.set_region_id(static_cast<std::int64_t>(id.region.value()));
    info.set_cf(id.is_write_cf ? "write" : "default");
    info.set_resolved_ts(metadata->resolved_ts());
    CoverTimestamps(info, &group);
  }
  if (bytes.empty()) return {};
  const auto seconds =
      static_cast<std::time_t>(mvcc::PhysicalMillis(mvcc::Timestamp(group.max_ts())) / 1000);
  group.set_path(fmt::format("v1/{:%Y%m%d/%H}/{}/{}{}-{}.log", fmt::gmtime(seconds), store_.value(),
                             is_schema ? "schema-meta/" : "", group.min_ts(), RandomUuid()));
  group.set_length(bytes.size());
  group.set_min_resolved_ts(metadata->resolved_ts());
  CoverTimestamps(group, metadata);
  sealed_.push_back({group.path(), std::move(bytes)});
  *metadata->add_file_groups() = std::move(group);
  return {};
}

Status LogUploader::SaveGlobalCheckpoint(mvcc::Timestamp checkpoint) {
  RUTILE_RETURN_IF_ERROR(CheckLocation());
  std::string bytes;
  codec::PutFixed64(&bytes, checkpoint.value());
  RUTILE_RETURN_IF_ERROR(storage_->Put(CheckpointFileOf(store_), bytes));
  expects_files_ = true;
  return {};
}

}  // namespace rutile::br
