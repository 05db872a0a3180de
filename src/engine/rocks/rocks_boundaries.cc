#include "engine/rocks/rocks_boundaries.h"

#include <rocksdb/sst_partitioner.h>

#include <cstdint>
#include <utility>

namespace rutile::engine {
namespace {

// A file that is smaller goes on behind a border.
constexpr std::uint64_t kLeastFile = std::uint64_t{1} << 20;

// One thread's, for one compaction.
class OnePartitioner final : public rocksdb::SstPartitioner {
 public:
  OnePartitioner(std::shared_ptr<const RocksBorders> borders, const Context& context)
      : borders_(std::move(borders)),
        first_(context.smallest_user_key.ToString()),
        last_(context.largest_user_key.ToString()) {}

  const char* Name() const override { return "rutile.borders"; }

  rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest& request) override {
    if (!std::exchange(is_read_, true)) keys_ = borders_->Between(first_, last_);
    while (next_ < keys_.size() &&
           rocksdb::Slice(keys_[next_]).compare(*request.prev_user_key) <= 0) {
      ++next_;
    }
    const bool is_crossed =
        next_ < keys_.size() && request.current_user_key->compare(keys_[next_]) >= 0;
    return is_crossed && request.current_output_file_size >= kLeastFile ? rocksdb::kRequired
                                                                        : rocksdb::kNotRequired;
  }

  bool CanDoTrivialMove(const rocksdb::Slice& first, const rocksdb::Slice& last) override {
    return borders_->Between(first.ToStringView(), last.ToStringView()).empty();
  }

 private:
  const std::shared_ptr<const RocksBorders> borders_;
  const std::string first_;
  const std::string last_;
  bool is_read_ = false;
  std::vector<std::string> keys_;
  std::size_t next_ = 0;
};

class PartitionerFactory final : public rocksdb::SstPartitionerFactory {
 public:
  explicit PartitionerFactory(std::shared_ptr<const RocksBorders> borders)
      : borders_(std::move(borders)) {}

  const char* Name() const override { return "rutile.borders"; }
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context& context) const override {
    return std::make_unique<OnePartitioner>(borders_, context);
  }

 private:
  const std::shared_ptr<const RocksBorders> borders_;
};

}  // namespace

void RocksBorders::Set(std::shared_ptr<const Borders> borders) {
  MutexLock lock(mutex_);
  borders_ = std::move(borders);
}

std::vector<std::string> RocksBorders::Between(std::string_view first,
                                               std::string_view last) const {
  std::shared_ptr<const Borders> borders;
  {
    MutexLock lock(mutex_);
    borders = borders_;
  }
  return borders == nullptr ? std::vector<std::string>() : borders->Between(first, last);
}

std::shared_ptr<rocksdb::SstPartitionerFactory> NewRocksPartitioners(
    std::shared_ptr<const RocksBorders> borders) {
  return std::make_shared<PartitionerFactory>(std::move(borders));
}

}  // namespace rutile::engine
