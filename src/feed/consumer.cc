#include "feed/consumer.h"

#include <algorithm>
#include <optional>
#include <set>

namespace rutile::feed {
namespace {

// A step of a scan reads this many records, which takes about two milliseconds. Starting a page
// counts like the second number of them.
constexpr std::size_t kScanStepRecords = 4096;
constexpr std::size_t kScanPageRecords = 64;

}  // namespace

Consumer::~Consumer() {
  for (const auto& [id, registration] : registrations_) registration->Cancel();
}

std::shared_ptr<Registration> Consumer::Register(Request request) {
  std::shared_ptr<Registration>& slot = registrations_[request.id];
  if (slot != nullptr && !slot->has_ended()) {
    outbox_.Push(Ended{.id = request.id, .reason = Duplicate()});
    return nullptr;
  }
  slot = std::make_shared<Registration>(context_, outbox_, std::move(request));
  uninitialized_.push_back(slot);
  return slot;
}

void Consumer::Deregister(RegistrationId id) {
  auto at = registrations_.lower_bound(id);
  while (at != registrations_.end() && at->first.request == id.request &&
         (id.region == RegionId() || at->first.region == id.region)) {
    at->second->Cancel();
    at = registrations_.erase(at);
  }
}

void Consumer::ListRegions(std::vector<RegionId>* regions) const {
  for (const auto& [id, registration] : registrations_) {
    if (registration->request().mode != Mode::kRawLive) regions->push_back(id.region);
  }
}

Registration* Consumer::NextScan() {
  for (auto at = uninitialized_.begin(); at != uninitialized_.end();) {
    const Registration::State state = (*at)->state();
    if (state == Registration::State::kScanning) return at->get();
    at = state == Registration::State::kWaiting ? std::next(at) : uninitialized_.erase(at);
  }
  return nullptr;
}

void Consumer::RunScanStep() {
  const Instant began = context_.Now();
  IncrementalScan::Budget budget{.records = kScanStepRecords, .bytes = context_.step_bytes()};
  while (!budget.is_spent() && outbox_.has_room()) {
    Registration* scan = NextScan();
    if (scan == nullptr) break;
    scan->ContinueScan(budget);
    budget.Spend(kScanPageRecords, 0);
  }
  scans_resume_at_ =
      context_.Now() + context_.deps.store.pacer().Charge(admission::Work::kFeedScan, began);
}

std::optional<Instant> Consumer::Run() {
  const auto can_scan = [this] { return outbox_.has_room() && NextScan() != nullptr; };
  if (can_scan() && context_.Now() >= scans_resume_at_) RunScanStep();
  outbox_.Deliver();
  return can_scan() ? std::optional(scans_resume_at_) : std::nullopt;
}

bool Consumer::EndBusiestRegistrations() {
  std::erase_if(registrations_, [](const auto& entry) { return entry.second->has_ended(); });
  std::set<RegistrationId> busiest;
  for (const auto& [id, bytes] : outbox_.WaitingRowBytes()) {
    if (registrations_.contains(id) && bytes > outbox_.bytes() / registrations_.size()) {
      busiest.insert(id);
    }
  }
  outbox_.Drop(busiest);
  for (const RegistrationId id : busiest) registrations_.at(id)->End(Congested());
  return !busiest.empty();
}

void Consumer::Disconnect(Status reason) {
  std::vector<Event> last;
  for (const auto& [id, registration] : registrations_) {
    if (!registration->has_ended()) last.emplace_back(Ended{.id = id, .reason = Congested()});
    registration->Cancel();
  }
  outbox_.Disconnect(std::move(last), std::move(reason));
}

Statistics::Consumer Consumer::Summarize() {
  Statistics::Consumer summary{
      .id = id_, .name = name_, .queued_bytes = outbox_.bytes(), .rows = outbox_.rows_delivered()};
  std::erase_if(uninitialized_, [](const auto& one) { return one->has_ended(); });
  std::erase_if(registrations_, [](const auto& entry) { return entry.second->has_ended(); });
  std::optional<mvcc::Timestamp> lowest = outbox_.FirstWaitingResolved();
  for (const auto& [id, registration] : registrations_) {
    if (registration->state() != Registration::State::kInitialized) ++summary.scans;
    if (registration->request().mode == Mode::kRawLive) continue;
    lowest = std::min(lowest.value_or(mvcc::kMaxTimestamp), registration->position());
  }
  summary.registrations = registrations_.size();
  summary.resolved_ts = lowest.value_or(mvcc::Timestamp());
  return summary;
}

}  // namespace rutile::feed
