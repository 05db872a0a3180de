#include "monitoring/history/history.h"

#include <optional>
#include <utility>

namespace rutile::monitoring {
namespace {

std::uint64_t DivideRoundingUp(std::uint64_t a, std::uint64_t b) { return (a + b - 1) / b; }
std::uint64_t CoarseStart(std::uint64_t time_ms) { return time_ms - time_ms % History::kCoarseMs; }

Sample OnlyPart(Sample sample, History::Part part) {
  if (part != History::Part::kValues) sample.values = {};
  if (part != History::Part::kReads) sample.reads = {};
  if (part != History::Part::kWrites) sample.writes = {};
  return sample;
}

}  // namespace

TimeGrid TimeGrid::Covering(std::uint64_t from_ms, std::uint64_t to_ms, std::size_t max_steps,
                            std::uint64_t now_ms) {
  const std::uint64_t wanted = DivideRoundingUp(to_ms - from_ms, max_steps);
  const bool is_recent = from_ms + History::kFineSamples * History::kFineMs >= now_ms;
  const std::uint64_t unit =
      is_recent && wanted < History::kCoarseMs ? History::kFineMs : History::kCoarseMs;
  const std::uint64_t step = DivideRoundingUp(wanted, unit) * unit;
  const std::uint64_t first = from_ms / step;
  return {.from_ms = first * step, .step_ms = step, .steps = DivideRoundingUp(to_ms, step) - first};
}

History::History(FileSystem& files)
    : fine_(files, "fine", kFineSamples), coarse_(files, "coarse", kCoarseSamples) {}

void History::Load() {
  fine_.Load();
  coarse_.Load();
}

Status History::Add(const Sample& sample) {
  // The previous sample may be from an earlier process, which then left its span unfinished.
  const std::uint64_t span = CoarseStart(fine_.last_ms());
  Status coarse_status;
  if (fine_.last_ms() != 0 && span != CoarseStart(sample.time_ms)) {
    coarse_status = coarse_.Add(CombineSamples(ReadFine(span, span + kCoarseMs), span));
  }
  RUTILE_RETURN_IF_ERROR(fine_.Add(sample));
  return coarse_status;
}

std::vector<Sample> History::Read(const TimeGrid& grid, Part part) const {
  std::map<std::uint64_t, std::string> encoded = fine_.Copy(grid.from_ms, grid.to_ms());
  if (grid.step_ms % kCoarseMs == 0) {
    // Fine samples fill in for the span that has no coarse sample yet.
    std::map<std::uint64_t, std::string> coarse = coarse_.Copy(grid.from_ms, grid.to_ms());
    std::erase_if(encoded,
                  [&](const auto& one) { return coarse.contains(CoarseStart(one.first)); });
    encoded.merge(coarse);
  }
  std::vector<Sample> result;
  for (auto next = encoded.begin(); next != encoded.end();) {
    const std::uint64_t begin = grid.from_ms + grid.StepOf(next->first) * grid.step_ms;
    std::vector<Sample> step;
    for (; next != encoded.end() && next->first < begin + grid.step_ms; ++next) {
      step.push_back(OnlyPart(DecodeSample(next->second).value(), part));
    }
    result.push_back(CombineSamples(step, begin));
  }
  return result;
}

std::vector<Sample> History::ReadFine(std::uint64_t from_ms, std::uint64_t to_ms) const {
  std::vector<Sample> samples;
  for (const auto& [time_ms, encoded] : fine_.Copy(from_ms, to_ms)) {
    samples.push_back(DecodeSample(encoded).value());
  }
  return samples;
}

void History::Tier::Load() {
  for (std::string& record : log_.Load()) {
    if (const std::optional<Sample> sample = DecodeSample(record)) {
      Insert(sample->time_ms, std::move(record));
    }
  }
}

Status History::Tier::Add(const Sample& sample) {
  const std::string encoded = EncodeSample(sample);
  Insert(sample.time_ms, encoded);
  return log_.Append(encoded);
}

std::map<std::uint64_t, std::string> History::Tier::Copy(std::uint64_t from_ms,
                                                         std::uint64_t to_ms) const {
  if (from_ms >= to_ms) return {};
  MutexLock lock(mutex_);
  return {samples_.lower_bound(from_ms), samples_.lower_bound(to_ms)};
}

void History::Tier::Insert(std::uint64_t time_ms, std::string encoded) {
  last_ms_ = time_ms;
  MutexLock lock(mutex_);
  samples_[time_ms] = std::move(encoded);
  if (samples_.size() <= capacity_) return;
  // After the clock has been set back, the samples from its future go first.
  samples_.erase(samples_.rbegin()->first > time_ms ? samples_.rbegin()->first
                                                    : samples_.begin()->first);
}

}  // namespace rutile::monitoring
