#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/rutile/events.pb.h"

// Selects, orders and prints events, for the command line and the console alike.
namespace rutile::monitoring {

bool IsEventKind(std::string_view name);

// The conditions that an event must meet. A field with its default value is no condition.
struct EventFilter {
  // Both times are inclusive. A summary matches if any part of its period does.
  std::uint64_t since_ms = 0;
  std::uint64_t until_ms = UINT64_MAX;
  std::vector<std::string> kinds = {};
  // The name of the node that the event is about, or of one that its details name.
  std::string node = {};
  std::uint64_t region = 0;  // A summary matches only the regions in its sample.

  bool Matches(const ClusterEvent& event) const;
};

// The position of an event in the order of time: its time, origin and sequence.
using EventOrder = std::array<std::uint64_t, 3>;
EventOrder OrderOf(const ClusterEvent& event);
// Returns a text that identifies the event on all nodes.
std::string EventId(const ClusterEvent& event);
std::optional<EventOrder> ParseEventId(std::string_view id);

// Returns the event as a JSON object on one line. docs/reference/output.md lists the fields.
std::string EventJson(const ClusterEvent& event);
// Returns the event as one line of text that is safe to print on a terminal.
std::string EventLine(const ClusterEvent& event);
// Returns the ids of the event's regions, separated by commas.
std::string JoinRegions(const ClusterEvent& event);

}  // namespace rutile::monitoring
