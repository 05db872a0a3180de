#include "store/load_samples.h"

#include <algorithm>
#include <utility>

namespace rutile::store {
namespace {

// What cannot be timed for one request, since it is done in batches on several threads: the wire,
// and all of a write. Roughly what a leader takes in docs/benchmarks.md.
constexpr Duration kWorkOfRead = Microseconds(5);
constexpr Duration kWorkOfReadByte{2};
constexpr Duration kWorkOfWrite = Microseconds(15);
constexpr Duration kWorkOfWrittenByte{15};

}  // namespace

void LoadSamples::AddRead(RegionId region, std::string key, std::size_t bytes, Duration took) {
  MutexLock lock(mutex_);
  Add({.region = region,
       .key = std::move(key),
       .bytes = bytes,
       .work = took + kWorkOfRead + kWorkOfReadByte * static_cast<Duration::rep>(bytes)});
}

void LoadSamples::AddWrite(RegionId region, const Command& command) {
  if (command.mutations.empty()) return;
  const std::size_t bytes = command.size_bytes();
  MutexLock lock(mutex_);
  // Transactions write to other families too, and all versions of a key count as that key.
  const Mutation& one = command.mutations[random_.Below(command.mutations.size())];
  const bool is_raw = std::ranges::all_of(command.mutations, [](const Mutation& mutation) {
    return mutation.family == engine::Family::kDefault;
  });
  const bool has_version =
      !is_raw && one.family != engine::Family::kLock && one.key.size() > engine::kVersionBytes;
  Add({.region = region,
       .key = one.key.substr(0, one.key.size() - (has_version ? engine::kVersionBytes : 0)),
       .is_write = true,
       .bytes = bytes,
       .work = kWorkOfWrite + kWorkOfWrittenByte * static_cast<Duration::rep>(bytes)});
}

// A reservoir: each of those that were added is kept with the same chance.
void LoadSamples::Add(Sample sample) {
  if (++added_ <= kMost) return samples_.push_back(std::move(sample));
  const std::uint64_t place = random_.Below(added_);
  if (place < kMost) samples_[place] = std::move(sample);
}

LoadSamples::Taken LoadSamples::Take() {
  MutexLock lock(mutex_);
  if (samples_.empty()) return {};
  const double weight =
      static_cast<double>(kOneIn * std::exchange(added_, 0)) / static_cast<double>(samples_.size());
  return {.samples = std::exchange(samples_, {}), .weight = weight};
}

}  // namespace rutile::store
