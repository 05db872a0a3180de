#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "sim/trace/trace_event.h"

namespace rutile::sim {

// Replays a trace against the rules of Raft (Ongaro, "Consensus: Bridging Theory and Practice",
// chapters 3 and 4) and reports the first event that violates them. It shares no code with the
// core. It tracks each node's term, vote, role, log and commit index, all sent messages and all
// committed entries. For each event it checks that the event is allowed and that the state it shows
// is the expected one.
//
// Messages may be lost, duplicated and delayed. A node may ignore a vote request, but not an
// append. Pre-votes and requests to campaign do not appear in traces and are not checked.
//
// Not thread-safe.
class TraceChecker {
 public:
  TraceChecker();
  ~TraceChecker();

  // Checks the next event, and returns the reason if it violates the protocol. After a rejected
  // event, all further events of that group are ignored.
  std::optional<std::string> Check(const TraceEvent& event);
  // Returns the number of accepted events.
  std::uint64_t events() const { return events_; }

 private:
  class Group;
  std::map<RegionId, std::unique_ptr<Group>> groups_;
  std::uint64_t events_ = 0;
};

// Parses and replays a whole trace, and returns its number of events. On failure it returns
// kInvalidArgument with `file`, the line number, and either the syntax error or the violated rule.
Result<std::uint64_t> CheckTrace(std::string_view text, const std::string& file);

}  // namespace rutile::sim
