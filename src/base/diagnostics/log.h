#pragma once

#include <atomic>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

namespace rutile {

enum class LogLevel : std::uint8_t { kDebug, kInfo, kWarn, kError };
std::string_view ToString(LogLevel level);

// One "key=value" field of a log line.
struct LogField {
  std::string_view key;
  std::string value;
};

// The destination of log lines. Implementations must be thread-safe. Write() must not block for
// long, and never on a disk.
class LogSink {
 public:
  virtual ~LogSink() = default;
  virtual void Write(LogLevel level, std::string_view file, int line, std::string_view message,
                     std::initializer_list<LogField> fields) = 0;
};

class EventSink;

// Filters log lines by level and passes them to a LogSink. Modules receive a Logger as a dependency
// instead of using a global one, so that the simulator can prefix each line with the node and the
// virtual time. Thread-safe.
class Logger {
 public:
  // `sink` must outlive the logger.
  Logger(LogSink& sink, LogLevel level) : sink_(sink), level_(level) {}

  bool IsOn(LogLevel level) const { return level >= level_.load(std::memory_order_relaxed); }
  void SetLevel(LogLevel level) { level_.store(level, std::memory_order_relaxed); }
  void Write(LogLevel level, std::string_view file, int line, std::string_view message,
             std::initializer_list<LogField> fields) {
    sink_.Write(level, file, line, message, fields);
  }

  // The sink that also receives the lines of RUTILE_EVENT, or null. It may be destroyed only after
  // it has been replaced and the threads that could still be using it have ended.
  EventSink* event_sink() const { return event_sink_.load(std::memory_order_acquire); }
  void SetEventSink(EventSink* sink) { event_sink_.store(sink, std::memory_order_release); }

 private:
  LogSink& sink_;
  std::atomic<LogLevel> level_;
  std::atomic<EventSink*> event_sink_ = nullptr;
};

// Formats milliseconds since the Unix epoch as in RFC 3339: 2026-11-23T09:00:00.000Z
std::string FormatUtcTime(std::uint64_t wall_millis);

// Formats a line in TiDB's unified log format, without a trailing newline:
// [2026/11/23 09:00:00.000 +00:00] [INFO] [file.cc:145] ["message"] [key=value]
std::string FormatLogLine(std::uint64_t wall_millis, LogLevel level, std::string_view file,
                          int line, std::string_view message,
                          std::initializer_list<LogField> fields);

}  // namespace rutile

// Logs a line. The fields are evaluated only if the level is enabled.
//
//   RUTILE_LOG(logger, kWarn, "what happened", {"region", ToString(id)}, ...);
#define RUTILE_LOG(logger, level, message, ...)                                              \
  do {                                                                                       \
    if ((logger).IsOn(::rutile::LogLevel::level))                                            \
      (logger).Write(::rutile::LogLevel::level, __FILE__, __LINE__, message, {__VA_ARGS__}); \
  } while (false)
