#include "schedule/region/oversized_regions.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <utility>

namespace rutile::schedule {
namespace {

// Returns a warning about `regions`, which are descriptions. It names only the first few.
Problem OversizedWarning(std::vector<std::string> regions, const std::string& why,
                         std::string action) {
  constexpr std::size_t kMaxNamed = 5;
  const std::size_t count = regions.size();
  regions.resize(std::min(count, kMaxNamed));
  return {
      .kind = "region_cannot_split",
      .severity = Problem::Severity::kWarning,
      .what = fmt::format(
          "{} {}{} should split and cannot: {}", count == 1 ? "region" : "regions",
          fmt::join(regions, ", "),
          count > kMaxNamed ? fmt::format(" and {} more", count - kMaxNamed) : std::string(), why),
      .action = std::move(action)};
}

}  // namespace

void OversizedRegions::Add(RegionId region, std::uint64_t version, std::uint64_t bytes,
                           bool has_split_key) {
  const auto [position, is_new] = regions_.try_emplace(region);
  Entry& entry = position->second;
  if (is_new || entry.version != version) entry = {.version = version, .first_check = check_};
  entry.bytes = bytes;
  entry.has_split_key = has_split_key;
  entry.last_check = check_;
}

void OversizedRegions::OnSplitFailed(RegionId region, std::string error) {
  const auto found = regions_.find(region);
  if (found != regions_.end()) found->second.error = std::move(error);
}

std::vector<Problem> OversizedRegions::FinishCheck() {
  std::erase_if(regions_, [this](const auto& one) { return one.second.last_check != check_; });
  std::vector<std::string> with_one_key, failed;
  std::string error;
  for (const auto& [id, entry] : regions_) {
    if (entry.first_check == check_ || (entry.has_split_key && entry.error.empty())) continue;
    (entry.has_split_key ? failed : with_one_key)
        .push_back(fmt::format("{} ({:.1f} MiB)", id.value(),
                               static_cast<double>(entry.bytes) / (1 << 20)));
    if (entry.has_split_key && error.empty()) error = entry.error;
  }
  ++check_;
  std::vector<Problem> problems;
  if (!with_one_key.empty()) {
    problems.push_back(OversizedWarning(
        std::move(with_one_key), "the data belongs to a single key or row and its old versions",
        "find the key with `rutile status --region ID`; spread its data over several keys, shorten "
        "gc-life if it is overwritten often, or raise region-bytes"));
  }
  if (!failed.empty()) {
    problems.push_back(OversizedWarning(
        std::move(failed), error,
        "the split is retried automatically; `rutile status --region ID` shows the replicas"));
  }
  return problems;
}

}  // namespace rutile::schedule
