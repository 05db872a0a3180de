#include "store/repair/region_scrubber.h"

#include <cstddef>
#include <memory>
#include <utility>

namespace rutile::store {
namespace {

constexpr std::size_t kRegionScrubStepBytes = std::size_t{1} << 20;
// A damaged replica asks every second.
constexpr Duration kRegionScrubIdleTime = Seconds(30);

}  // namespace

RegionScrubber::RegionScrubber(Deps deps) : deps_(std::move(deps)) {}

bool RegionScrubber::EnsureScrubbed(const Region& region, std::vector<DataRange> ranges) {
  const auto [found, is_new] = scrubs_.try_emplace(region.id);
  Scrub& scrub = found->second;
  scrub.last_asked = deps_.clock.Now();
  if (is_new || scrub.version != region.epoch.version) {
    scrub.version = region.epoch.version;
    scrub.unread = std::move(ranges);
    if (queue_.empty()) deps_.executor.Post([this] { Step(); });
    queue_.push_back(region.id);
  }
  return scrub.unread.empty();
}

void RegionScrubber::Expire() {
  std::erase_if(scrubs_, [now = deps_.clock.Now()](const auto& one) {
    return now - one.second.last_asked > kRegionScrubIdleTime;
  });
}

void RegionScrubber::Step() {
  const auto scrub = scrubs_.find(queue_.front());
  if (scrub == scrubs_.end() || scrub->second.unread.empty()) {
    queue_.pop_front();
  } else if (const Result<bool> has_more = ReadSome(scrub->second.unread.back()); has_more.ok()) {
    if (!has_more.value()) scrub->second.unread.pop_back();
  } else if (has_more.status().code() == Code::kOutOfRange) {
    scrubs_.erase(scrub);  // A deletion or an ingestion interfered. The next request starts over.
  } else {
    // The failure is no verdict on this region: a damaged level 0 SST fails scans of any range.
    scrub->second.unread.pop_back();
    deps_.on_failed_read();
  }
  if (!queue_.empty()) deps_.executor.Post([this] { Step(); });
}

Result<bool> RegionScrubber::ReadSome(DataRange& range) const {
  const std::unique_ptr<const engine::Snapshot> snapshot = deps_.engine.GetSnapshot();
  const std::unique_ptr<engine::Iterator> iterator = snapshot->NewIterator(
      range.family,
      {.lower = range.begin, .upper = range.end, .is_bulk = true, .verifies_ssts = true});
  std::size_t bytes = 0;
  for (iterator->Seek(range.begin); iterator->Valid(); iterator->Next()) {
    if (bytes >= kRegionScrubStepBytes) {
      range.begin = iterator->key();
      return true;
    }
    bytes += iterator->key().size() + iterator->value().size();
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return false;
}

}  // namespace rutile::store
