// Implements `rutile events`, which prints the cluster's event log. See docs/reference/events.md.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <memory>
#include <optional>
#include <thread>

#include "base/diagnostics/event.h"
#include "base/printable.h"
#include "base/units.h"
#include "client/txn_error.h"
#include "cmd/backup/backup_text.h"
#include "cmd/cluster/event_reader.h"
#include "cmd/commands.h"
#include "env/posix/posix_clock.h"
#include "monitoring/events/query.h"

namespace rutile::cmd {
namespace {

constexpr std::size_t kDefaultEventLimit = 100;
constexpr Duration kFollowInterval = Milliseconds(250);

struct EventsFlags {
  ClientFlags client = {};
  monitoring::EventFilter filter = {};
  std::string since = {};
  std::optional<std::size_t> limit = {};
  bool follow = false;
  bool as_json = false;
};

// Returns milliseconds since the Unix epoch.
Result<std::uint64_t> ParseSince(const std::string& text) {
  if (const Result<Duration> age = ParseDuration(text); age.ok()) {
    const std::uint64_t now = posix::BootClock().WallMillis();
    return now - std::min(now, static_cast<std::uint64_t>(ToMilliseconds(age.value())));
  }
  // The other forms of a restore point have no colon.
  const Result<backup::RestorePoint> time = ParseRestorePoint(text);
  if (time.ok() && text.find(':') != std::string::npos) {
    return time.value().earliest >> client::kTimestampCountBits;
  }
  return Status(Code::kInvalidArgument,
                "--since " + text +
                    ": expected a duration, such as 10m, or a time with its zone, such as "
                    "2026-01-31T12:00:00Z");
}

// Prints the last `limit` of the events that match.
Status PrintEvents(std::vector<ClusterEvent> events, const EventsFlags& flags, std::size_t limit) {
  std::erase_if(events, [&](const ClusterEvent& event) { return !flags.filter.Matches(event); });
  const std::size_t skipped = events.size() - std::min(events.size(), limit);
  if (skipped > 0 && !flags.limit) {
    std::fprintf(stderr, "%zu earlier events are not shown; use --since or --limit\n", skipped);
  }
  for (std::size_t i = skipped; i < events.size(); ++i) {
    PrintLine(flags.as_json ? monitoring::EventJson(events[i]) : monitoring::EventLine(events[i]));
  }
  return FlushOutput();
}

// Returns only if the output fails or another cluster has replaced this one. It waits for a cluster
// that is down, whose events matter most.
Status FollowEvents(ClientSession& session, monitoring::EventCursor cursor,
                    const EventsFlags& flags) {
  for (bool was_failing = false;;) {
    std::this_thread::sleep_for(kFollowInterval);
    Result<std::vector<ClusterEvent>> events = ReadNewEvents(session, &cursor);
    if (client::IsOtherCluster(events.status())) return events.status();
    if (!std::exchange(was_failing, !events.ok()) && !events.ok()) {
      std::fprintf(stderr, "warning: cannot read events from any node; retrying: %s\n",
                   Printable(events.status().message()).c_str());
    }
    if (events.ok())
      RUTILE_RETURN_IF_ERROR(PrintEvents(std::move(events).value(), flags, SIZE_MAX));
  }
}

Status ShowEvents(EventsFlags flags) {
  if (!flags.since.empty()) {
    RUTILE_ASSIGN_OR_RETURN(flags.filter.since_ms, ParseSince(flags.since));
  }
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  monitoring::EventCursor cursor;
  RUTILE_ASSIGN_OR_RETURN(std::vector<ClusterEvent> events, ReadNewEvents(*session, &cursor));
  const monitoring::EventFilter by_node{.node = flags.filter.node};
  const auto involves_node = [&](const ClusterEvent& event) { return by_node.Matches(event); };
  if (!by_node.node.empty() && std::ranges::none_of(events, involves_node)) {
    std::fprintf(stderr, "warning: no event involves a node named %s; see `rutile node list`\n",
                 Printable(by_node.node).c_str());
  }
  const std::size_t limit =
      flags.limit.value_or(flags.since.empty() ? kDefaultEventLimit : SIZE_MAX);
  RUTILE_RETURN_IF_ERROR(PrintEvents(std::move(events), flags, limit));
  return flags.follow ? FollowEvents(*session, std::move(cursor), flags) : Status();
}

}  // namespace

void AddEvents(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "events", "Show the cluster's elections, splits, moves, node changes and other events");
  const auto flags = std::make_shared<EventsFlags>();
  flags->client.AddTo(*command);
  command->add_option("--since", flags->since,
                      "Show events since this long ago (10m) or this time (2026-01-31T12:00:00Z)");
  command->add_flag("-f,--follow", flags->follow, "Keep printing new events");
  command->add_option("--kind", flags->filter.kinds, "Show only these kinds, separated by commas")
      ->delimiter(',')
      ->check(
          CLI::IsMember(std::vector<std::string>(kEventKindNames.begin(), kEventKindNames.end())));
  command->add_option("--node", flags->filter.node, "Show only events that involve this node name");
  command->add_option("--region", flags->filter.region, "Show only events of this region id")
      ->check(CLI::PositiveNumber);
  command
      ->add_option("--limit", flags->limit,
                   "Show only the newest N past events (default: 100, or all with --since)")
      ->check(CLI::Range(0, 1'000'000));
  command->add_flag("--json", flags->as_json, "Print one JSON object per line");
  OnRun(*command, exit_code, [flags] { return ShowEvents(*flags); });
}

}  // namespace rutile::cmd
