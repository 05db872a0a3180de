#include "api/br/format/tikv_properties.h"

#include <algorithm>

#include "api/br/format/raw_record.h"
#include "codec/integers.h"

namespace rutile::br {
namespace {

// These are TiKV's default distances between the entries of its two indexes.
constexpr std::uint64_t kRangeIndexBytes = std::uint64_t{4} << 20;
constexpr std::uint64_t kRangeIndexKeys = std::uint64_t{40} << 10;
constexpr std::uint64_t kRowsIndexRows = 10'000;

void PutPropertyIndexEntry(std::string* index, std::string_view key, std::uint64_t first,
                           std::uint64_t second) {
  codec::PutBigEndian64(index, key.size());
  index->append(key);
  codec::PutBigEndian64(index, first);
  codec::PutBigEndian64(index, second);
}

}  // namespace

void TikvProperties::Extent::Add(std::uint64_t number) {
  min = std::min(min, number);
  max = std::max(max, number);
}

void TikvProperties::Add(std::string_view key, std::string_view value) {
  bytes_ += key.size() + value.size();
  ++keys_;
  last_key_.assign(key);
  if (keys_ == 1 || bytes_ - indexed_bytes_ >= kRangeIndexBytes ||
      keys_ - indexed_keys_ >= kRangeIndexKeys) {
    PutPropertyIndexEntry(&range_index_, key, bytes_, keys_);
    indexed_bytes_ = bytes_;
    indexed_keys_ = keys_;
  }
  if (content_ == SstContent::kDefault) return;
  if (HasVersions() && key.size() <= sizeof(std::uint64_t)) {
    ++versions_.errors;
    return;
  }
  const std::uint64_t timestamp = HasVersions() ? AddVersion(key) : 0;
  if (content_ == SstContent::kWrite) {
    if (value.starts_with('P')) ++versions_.puts;
    if (value.starts_with('D')) {
      ++versions_.deletes;
      versions_.delete_timestamps.Add(timestamp);
    }
    return;
  }
  const Result<RawRecord> record =
      ParseTikvRawValue(HasVersions() ? RawFormat::kV2 : RawFormat::kV1Ttl, value);
  if (!record.ok()) {
    ++versions_.errors;
    return;
  }
  ++(record.value().is_deleted ? versions_.deletes : versions_.puts);
  if (record.value().expires_at != 0) expiries_.Add(record.value().expires_at);
}

std::uint64_t TikvProperties::AddVersion(std::string_view key) {
  const std::string_view row = key.substr(0, key.size() - sizeof(std::uint64_t));
  const std::uint64_t timestamp = ~codec::DecodeBigEndian64(&key[row.size()]);
  Versions& versions = versions_;
  ++versions.count;
  versions.timestamps.Add(timestamp);
  if (row == versions.last_row) {
    versions.stale_timestamps.Add(timestamp);
  } else {
    versions.last_row.assign(row);
    versions.in_last_row = 0;
    const std::uint64_t unindexed = ++versions.rows - versions.indexed_rows;
    if (versions.rows == 1 || unindexed >= kRowsIndexRows) {
      PutPropertyIndexEntry(&versions.rows_index, row, unindexed, versions.rows);
      versions.indexed_rows = versions.rows;
    }
  }
  versions.max_in_row = std::max(versions.max_in_row, ++versions.in_last_row);
  return timestamp;
}

std::map<std::string, std::string> TikvProperties::Encode() const {
  std::map<std::string, std::string> properties;
  std::string& index = properties["tikv.range_index"] = range_index_;
  if (keys_ > indexed_keys_) PutPropertyIndexEntry(&index, last_key_, bytes_, keys_);
  if (expiries_.min <= expiries_.max) {
    codec::PutBigEndian64(&properties["tikv.min_expire_ts"], expiries_.min);
    codec::PutBigEndian64(&properties["tikv.max_expire_ts"], expiries_.max);
  }
  if (HasVersions()) EncodeVersions(&properties);
  return properties;
}

void TikvProperties::EncodeVersions(std::map<std::string, std::string>* properties) const {
  const auto put = [&](const char* name, std::uint64_t number) {
    codec::PutBigEndian64(&(*properties)[name], number);
  };
  put("tikv.min_ts", versions_.timestamps.min);
  put("tikv.max_ts", versions_.timestamps.max);
  put("tikv.oldest_stale_version_ts", versions_.stale_timestamps.min);
  put("tikv.newest_stale_version_ts", versions_.stale_timestamps.max);
  put("tikv.oldest_delete_ts", versions_.delete_timestamps.min);
  put("tikv.newest_delete_ts", versions_.delete_timestamps.max);
  put("tikv.num_rows", versions_.rows);
  put("tikv.num_versions", versions_.count);
  put("tikv.num_puts", versions_.puts);
  put("tikv.num_deletes", versions_.deletes);
  put("tikv.num_errors", versions_.errors);
  put("tikv.max_row_versions", versions_.max_in_row);
  std::string& index = (*properties)["tikv.rows_index"] = versions_.rows_index;
  if (const std::uint64_t unindexed = versions_.rows - versions_.indexed_rows; unindexed > 0) {
    PutPropertyIndexEntry(&index, versions_.last_row, unindexed, versions_.rows);
  }
}

}  // namespace rutile::br
