#include "engine/rocks/rocks_boundaries.h"

#include <rocksdb/sst_partitioner.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "codec/keys.h"

namespace rutile::engine {
namespace {

// An SST that is smaller than this continues across a boundary.
constexpr std::uint64_t kMinSstBytes = std::uint64_t{1} << 20;

// An SST that continued past the end of a raw column family would span the keys of all regions, and
// damage to it would have all of them rebuilt.
bool LeavesExtraRawCf(const rocksdb::Slice& from, const rocksdb::Slice& to) {
  return !from.empty() && from[0] != to[0] &&
         std::ranges::count(codec::kExtraRawCfs, static_cast<codec::RawCf>(from[0])) > 0;
}

// Partitions the output of one compaction. It is used by one thread.
class BoundaryPartitioner final : public rocksdb::SstPartitioner {
 public:
  BoundaryPartitioner(std::shared_ptr<const RocksBoundaries> boundaries, const Context& context)
      : boundaries_(std::move(boundaries)),
        first_(context.smallest_user_key.ToString()),
        last_(context.largest_user_key.ToString()) {}

  const char* Name() const override { return "rutile.borders"; }

  rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest& request) override {
    if (LeavesExtraRawCf(*request.prev_user_key, *request.current_user_key))
      return rocksdb::kRequired;
    if (!std::exchange(are_keys_loaded_, true)) keys_ = boundaries_->Between(first_, last_);
    while (next_ < keys_.size() &&
           rocksdb::Slice(keys_[next_]).compare(*request.prev_user_key) <= 0) {
      ++next_;
    }
    const bool is_crossed =
        next_ < keys_.size() && request.current_user_key->compare(keys_[next_]) >= 0;
    return is_crossed && request.current_output_file_size >= kMinSstBytes ? rocksdb::kRequired
                                                                          : rocksdb::kNotRequired;
  }

  bool CanDoTrivialMove(const rocksdb::Slice& first, const rocksdb::Slice& last) override {
    return !LeavesExtraRawCf(first, last) &&
           boundaries_->Between(first.ToStringView(), last.ToStringView()).empty();
  }

 private:
  const std::shared_ptr<const RocksBoundaries> boundaries_;
  const std::string first_;
  const std::string last_;
  bool are_keys_loaded_ = false;
  std::vector<std::string> keys_;  // The boundaries within the compaction's key range.
  std::size_t next_ = 0;           // The index of the first boundary after the previous key.
};

class PartitionerFactory final : public rocksdb::SstPartitionerFactory {
 public:
  explicit PartitionerFactory(std::shared_ptr<const RocksBoundaries> boundaries)
      : boundaries_(std::move(boundaries)) {}

  const char* Name() const override { return "rutile.borders"; }
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context& context) const override {
    return std::make_unique<BoundaryPartitioner>(boundaries_, context);
  }

 private:
  const std::shared_ptr<const RocksBoundaries> boundaries_;
};

}  // namespace

void RocksBoundaries::Set(std::shared_ptr<const KeyBoundaries> boundaries) {
  MutexLock lock(mutex_);
  boundaries_ = std::move(boundaries);
}

std::vector<std::string> RocksBoundaries::Between(std::string_view first,
                                                  std::string_view last) const {
  std::shared_ptr<const KeyBoundaries> boundaries;
  {
    MutexLock lock(mutex_);
    boundaries = boundaries_;
  }
  return boundaries == nullptr ? std::vector<std::string>() : boundaries->Between(first, last);
}

std::shared_ptr<rocksdb::SstPartitionerFactory> NewRocksPartitionerFactory(
    std::shared_ptr<const RocksBoundaries> boundaries) {
  return std::make_shared<PartitionerFactory>(std::move(boundaries));
}

}  // namespace rutile::engine
