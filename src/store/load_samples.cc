#include "store/load_samples.h"

#include <algorithm>
#include <utility>

namespace rutile::store {
namespace {

// Estimates for the CPU time that cannot be measured per request, because the work is batched
// across threads: network handling, and the whole write path. They approximate a leader's costs in
// bench/compare.
constexpr Duration kReadCost = Microseconds(5);
constexpr Duration kReadCostPerByte{2};
constexpr Duration kWriteCost = Microseconds(15);
constexpr Duration kWriteCostPerByte{15};

}  // namespace

void LoadSamples::AddRead(RegionId region, std::string key, std::size_t bytes,
                          Duration engine_time) {
  // A read may name a key of any size.
  constexpr std::size_t kMaxKeyBytes = std::size_t{64} << 10;
  if (key.size() > kMaxKeyBytes) return;
  MutexLock lock(mutex_);
  Add({.region = region,
       .key = std::move(key),
       .bytes = bytes,
       .work = engine_time + kReadCost + kReadCostPerByte * static_cast<Duration::rep>(bytes)});
}

void LoadSamples::AddWrite(RegionId region, const Command& command) {
  if (command.mutations.empty()) return;
  const std::size_t bytes = command.size_bytes();
  MutexLock lock(mutex_);
  // Transactions also write to other column families. All versions of a key count as that key.
  const Mutation& picked = command.mutations[random_.Below(command.mutations.size())];
  if (picked.kind == Mutation::Kind::kDeleteRange) return;  // Its bound is not a key.
  const bool is_raw = std::ranges::all_of(command.mutations, [](const Mutation& mutation) {
    return mutation.family == engine::ColumnFamily::kDefault;
  });
  const bool has_version = !is_raw && picked.family != engine::ColumnFamily::kLock &&
                           picked.key.size() > engine::kVersionBytes;
  Add({.region = region,
       .key = picked.key.substr(0, picked.key.size() - (has_version ? engine::kVersionBytes : 0)),
       .is_write = true,
       .bytes = bytes,
       .work = kWriteCost + kWriteCostPerByte * static_cast<Duration::rep>(bytes)});
}

// Reservoir sampling keeps every offered sample with the same probability.
void LoadSamples::Add(Sample sample) {
  if (++added_ <= kMaxSamples) return samples_.push_back(std::move(sample));
  const std::uint64_t slot = random_.Below(added_);
  if (slot < kMaxSamples) samples_[slot] = std::move(sample);
}

LoadSamples::Batch LoadSamples::Drain() {
  std::shared_ptr<const Batch> batch;
  {
    MutexLock lock(mutex_);
    if (!samples_.empty()) {
      const double weight = static_cast<double>(kSampleInterval * std::exchange(added_, 0)) /
                            static_cast<double>(samples_.size());
      batch = std::make_shared<const Batch>(
          Batch{.samples = std::exchange(samples_, {}), .weight = weight});
    }
    drained_ = batch;
  }
  return batch == nullptr ? Batch() : *batch;
}

std::shared_ptr<const LoadSamples::Batch> LoadSamples::LastDrained() const {
  MutexLock lock(mutex_);
  return drained_;
}

}  // namespace rutile::store
