#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "api/br/format/sst_writer.h"

namespace rutile::br {

// Collects the table properties from which TiKV estimates the sizes of regions, finds split keys,
// and chooses SSTs for GC and for TTL compaction. TiKV ingests a backup's SST unchanged if its keys
// need no rewriting, and does not compute them then. See docs/internals/formats/br.md.
//
// Not thread-safe.
class TikvProperties {
 public:
  explicit TikvProperties(SstContent content) : content_(content) {}

  // Accounts for a pair of the SST. REQUIRES: the keys ascend.
  void Add(std::string_view key, std::string_view value);
  // Returns the properties of the pairs so far, by name.
  std::map<std::string, std::string> Encode() const;

 private:
  // The smallest and the largest of some numbers. It is empty if min > max.
  struct Extent {
    std::uint64_t min = UINT64_MAX;
    std::uint64_t max = 0;

    void Add(std::uint64_t number);
  };

  // The statistics of a column family whose keys end with a timestamp. A row is a user key.
  struct Versions {
    std::uint64_t rows = 0;
    std::uint64_t count = 0;
    std::uint64_t puts = 0;
    std::uint64_t deletes = 0;
    std::uint64_t errors = 0;
    std::uint64_t in_last_row = 0;
    std::uint64_t max_in_row = 0;
    Extent timestamps = {};
    Extent stale_timestamps = {};  // It covers the versions that are not the newest of their row.
    Extent delete_timestamps = {};
    std::string last_row = {};
    std::string rows_index = {};
    std::uint64_t indexed_rows = 0;  // The value of `rows` at the last entry of `rows_index`.
  };

  bool HasVersions() const {
    return content_ == SstContent::kWrite || content_ == SstContent::kRawV2;
  }
  // Accounts for a version's key, and returns its timestamp.
  std::uint64_t AddVersion(std::string_view key);
  void EncodeVersions(std::map<std::string, std::string>* properties) const;

  const SstContent content_;
  std::uint64_t bytes_ = 0;
  std::uint64_t keys_ = 0;
  std::string last_key_;
  std::string range_index_;
  // These are the values of `bytes_` and `keys_` at the last entry of `range_index_`.
  std::uint64_t indexed_bytes_ = 0;
  std::uint64_t indexed_keys_ = 0;
  Versions versions_;
  Extent expiries_;
};

}  // namespace rutile::br
