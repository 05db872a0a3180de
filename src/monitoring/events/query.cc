#include "monitoring/events/query.h"

#include <fmt/core.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/diagnostics/event.h"
#include "base/json.h"
#include "base/printable.h"
#include "base/text.h"

namespace rutile::monitoring {
namespace {

constexpr std::size_t kMaxEventLineBytes = 8192;

bool InvolvesNode(const ClusterEvent& event, const std::string& node) {
  return event.node() == node ||
         std::ranges::any_of(event.details(), [&](const ClusterEvent::Detail& detail) {
           return detail.name().ends_with("_node") && detail.value() == node;
         });
}

}  // namespace

bool IsEventKind(std::string_view name) { return std::ranges::count(kEventKindNames, name) > 0; }

bool EventFilter::Matches(const ClusterEvent& event) const {
  return std::max(event.time_ms(), event.until_ms()) >= since_ms && event.time_ms() <= until_ms &&
         (kinds.empty() || std::ranges::count(kinds, event.kind()) > 0) &&
         (node.empty() || InvolvesNode(event, node)) &&
         (region == 0 || std::ranges::count(event.regions(), region) > 0);
}

EventOrder OrderOf(const ClusterEvent& event) {
  return {event.time_ms(), event.origin(), event.sequence()};
}

std::string EventId(const ClusterEvent& event) {
  return fmt::format("{}-{}-{}", event.time_ms(), event.origin(), event.sequence());
}

std::optional<EventOrder> ParseEventId(std::string_view id) {
  const auto time_ms = ParseInteger<std::uint64_t>(TakeField(&id, '-'));
  const auto origin = ParseInteger<std::uint64_t>(TakeField(&id, '-'));
  const auto sequence = ParseInteger<std::uint64_t>(id);
  if (!time_ms || !origin || !sequence) return std::nullopt;
  return EventOrder{*time_ms, *origin, *sequence};
}

std::string EventJson(const ClusterEvent& event) {
  using Json = nlohmann::ordered_json;
  Json regions = Json::array();
  for (const std::uint64_t region : event.regions()) regions.push_back(region);
  Json details = Json::object();
  for (const ClusterEvent::Detail& detail : event.details())
    details[detail.name()] = detail.value();
  return DumpJson(Json{{"id", EventId(event)},
                       {"time", FormatUtcTime(event.time_ms())},
                       {"time_ms", event.time_ms()},
                       {"until_ms", std::max(event.time_ms(), event.until_ms())},
                       {"kind", event.kind()},
                       {"level", event.level()},
                       {"node", event.node()},
                       {"reporter", event.reporter()},
                       {"message", event.message()},
                       {"reason", event.reason()},
                       {"count", event.count()},
                       {"regions", regions},
                       {"details", details}});
}

std::string JoinRegions(const ClusterEvent& event) {
  return fmt::format("{}", fmt::join(event.regions(), ","));
}

std::string EventLine(const ClusterEvent& event) {
  std::string line = fmt::format("{}  {:<5}  {:<8}  {}  {}", FormatUtcTime(event.time_ms()),
                                 event.level(), event.kind(), event.node(), event.message());
  if (event.count() > 1) {
    const std::uint64_t millis = std::max(event.time_ms(), event.until_ms()) - event.time_ms();
    line +=
        fmt::format(" ({} times in {:.1f} s)", event.count(), static_cast<double>(millis) / 1000);
  }
  line += ": " + event.reason() + " ";
  if (!event.regions().empty()) {
    const bool is_sample = event.count() > static_cast<std::uint64_t>(event.regions_size());
    line += fmt::format(" region{}={}{}", event.count() > 1 ? "s" : "", JoinRegions(event),
                        is_sample ? ",..." : "");
  }
  for (const ClusterEvent::Detail& detail : event.details()) {
    const char* quote = detail.value().find(' ') == std::string::npos ? "" : "\"";
    line += fmt::format(" {}={}{}{}", detail.name(), quote, detail.value(), quote);
  }
  if (event.reporter() != event.node()) line += " reporter=" + event.reporter();
  if (line.ends_with(' ')) line.pop_back();
  return Printable(line, kMaxEventLineBytes);
}

}  // namespace rutile::monitoring
