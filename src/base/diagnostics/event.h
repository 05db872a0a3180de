#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string_view>

#include "base/diagnostics/log.h"

namespace rutile {

// The kinds of events in the cluster's event log. docs/reference/events.md describes them.
enum class EventKind : std::uint8_t {
  kElection,
  kTransfer,
  kSplit,
  kMerge,
  kMove,
  kNode,
  kDisk,
  kRepair,
  kSetting,
  kBackup,
};
// The names of the kinds, in the same order. They are stored, and users filter by them.
inline constexpr auto kEventKindNames =
    std::to_array<std::string_view>({"election", "transfer", "split", "merge", "move", "node",
                                     "disk", "repair", "setting", "backup"});

inline std::string_view ToString(EventKind kind) {
  return kEventKindNames[static_cast<std::size_t>(kind)];
}

// Something that has happened in the cluster, as RUTILE_EVENT reports it. It owns nothing.
struct Event {
  EventKind kind = EventKind::kNode;
  LogLevel level = LogLevel::kInfo;
  std::string_view message = {};
  std::span<const LogField> fields = {};  // The first one is the reason.
};

// Receives the events of a Logger. Implementations must be thread-safe and must not block or do
// I/O, because region threads call them.
class EventSink {
 public:
  virtual ~EventSink() = default;
  // Returns false if the event is one of many, and the sink will log a summary of them.
  virtual bool Record(const Event& event) = 0;
};

// Implements RUTILE_EVENT.
void ReportEvent(Logger& logger, LogLevel level, EventKind kind, std::string_view file, int line,
                 std::string_view message, std::initializer_list<LogField> fields);

}  // namespace rutile

// Logs a line and adds it to the cluster's event log, whatever the log level is. Only one node may
// report each occurrence.
//
//   RUTILE_EVENT(logger, kInfo, kSplit, "region split", "size", {"region", ToString(id)}, ...);
//
// Events with the same message and reason are summarized if there are many, so numbers belong in
// the fields. The field "region" is the id of the region that the event is about, and "store" that
// of the store, if it is not the reporting one. These and fields whose names end in "_store" are
// shown as node names. No field may contain a secret or a user's value.
#define RUTILE_EVENT(logger, level, kind, message, reason, ...)                                 \
  ::rutile::ReportEvent(logger, ::rutile::LogLevel::level, ::rutile::EventKind::kind, __FILE__, \
                        __LINE__, message, {{"reason", std::string(reason)}, __VA_ARGS__})
