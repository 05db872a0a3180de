#include "env/sim/sim_log.h"

#include <cstdio>

namespace rutile::sim {

void SimLogSink::Write(LogLevel level, std::string_view file, int line, std::string_view message,
                       std::initializer_list<LogField> fields) {
  const std::string text = FormatLogLine(0, level, file, line, message, fields);
  world_.AddToTrace(message);
  if (!on_line_) return;
  char stamp[64];
  std::snprintf(stamp, sizeof(stamp), "[%12.6fs] [store %s] ", ToSeconds(world_.Now()),
                ToString(store_).c_str());
  // Skip the formatted date, which would be in 1970.
  on_line_(stamp + text.substr(text.find("] ") + 2));
}

}  // namespace rutile::sim
