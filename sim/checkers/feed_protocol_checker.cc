#include "sim/checkers/feed_protocol_checker.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>

#include "base/printable.h"
#include "proto/cdcpb.pb.h"

namespace rutile::sim {

void FeedProtocolChecker::OnRequest(const transport::Message& message) {
  const auto& request = static_cast<const cdcpb::ChangeDataRequest&>(message);
  if (request.extension().expedite()) return;
  if (request.has_deregister()) {
    std::erase_if(registrations_, [&](const auto& entry) {
      const auto [region, request_id] = entry.first;
      return request_id == request.request_id() &&
             (request.region_id() == 0 || region == request.region_id());
    });
    return;
  }
  registrations_.try_emplace({request.region_id(), request.request_id()},
                             Registration{.checkpoint = request.checkpoint_ts(),
                                          .has_untimed_rows = request.extension().initial() ||
                                                              request.extension().live()});
}

void FeedProtocolChecker::OnResponse(const transport::Message& message) {
  const auto& response = static_cast<const cdcpb::ChangeDataEvent&>(message);
  for (const cdcpb::Event& event : response.events()) CheckEvent(event);
  if (response.has_resolved_ts()) CheckResolved(response.resolved_ts());
}

void FeedProtocolChecker::CheckEvent(const cdcpb::Event& event) {
  const std::uint64_t region = event.region_id();
  const auto found = registrations_.find({region, event.request_id()});
  if (found == registrations_.end()) return Report(region, "an event without a registration");
  Registration& registration = found->second;
  for (const cdcpb::Event::Row& row : event.entries().entries()) {
    if (row.type() == cdcpb::Event::INITIALIZED) {
      if (std::exchange(registration.is_initialized, true)) Report(region, "INITIALIZED twice");
      continue;
    }
    if (row.commit_ts() == 0 && registration.has_untimed_rows) continue;
    const std::uint64_t promised = std::max(registration.checkpoint, registration.resolved);
    if (row.commit_ts() > promised) continue;
    Report(region, fmt::format("a row of {} at {}, which is not above the {} {}",
                               Printable(row.key()), row.commit_ts(),
                               promised == registration.checkpoint ? "checkpoint" : "resolved ts",
                               promised));
  }
  if (event.has_error() && !event.error().has_duplicate_request()) registrations_.erase(found);
}

void FeedProtocolChecker::CheckResolved(const cdcpb::ResolvedTs& resolved) {
  for (const std::uint64_t region : resolved.regions()) {
    const auto first = registrations_.lower_bound({region, 0});
    const auto count = std::distance(first, registrations_.lower_bound({region + 1, 0}));
    if (count == 0) Report(region, "a resolved ts without a registration");
    // Without multiplexing, the message does not say which of several registrations it is for.
    if (count != 1) continue;
    Registration& registration = first->second;
    if (!registration.is_initialized) Report(region, "a resolved ts before INITIALIZED");
    if (resolved.ts() < registration.resolved) {
      Report(region,
             fmt::format("the resolved ts {} after {}", resolved.ts(), registration.resolved));
    }
    registration.resolved = resolved.ts();
  }
}

void FeedProtocolChecker::Report(std::uint64_t region, const std::string& what) {
  report_(fmt::format("region {} sent {}", region, what));
}

}  // namespace rutile::sim
