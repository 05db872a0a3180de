#include "base/diagnostics/event.h"

namespace rutile {

void ReportEvent(Logger& logger, LogLevel level, EventKind kind, std::string_view file, int line,
                 std::string_view message, std::initializer_list<LogField> fields) {
  EventSink* const sink = logger.event_sink();
  const Event event{.kind = kind, .level = level, .message = message, .fields = fields};
  const bool is_summarized = sink != nullptr && !sink->Record(event);
  // The line of a repair names the damaged file or entries, which a summary would lose.
  if (is_summarized && kind != EventKind::kRepair) level = LogLevel::kDebug;
  if (logger.IsOn(level)) logger.Write(level, file, line, message, fields);
}

}  // namespace rutile
