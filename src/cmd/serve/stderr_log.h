#pragma once

#include <condition_variable>
#include <cstdint>
#include <initializer_list>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

#include "base/diagnostics/log.h"
#include "cmd/serve/log_file.h"
#include "env/env.h"

namespace rutile::cmd {

// A log sink that writes to stderr or a file from a background thread, so that callers never block
// on a stalled disk or pipe. Lines that do not fit into the bounded queue are dropped, and their
// number is logged.
//
// Thread-safe.
class StderrLog final : public LogSink {
 public:
  // `clock` and `audit_file` must outlive the sink. It writes to stderr if the latter is null.
  // Otherwise warnings, which are denials there, may fill only half of the queue.
  explicit StderrLog(const Clock& clock, LogFile* audit_file = nullptr);
  // Writes the queued lines before it returns.
  ~StderrLog() override;

  void Write(LogLevel level, std::string_view file, int line, std::string_view message,
             std::initializer_list<LogField> fields) override;
  // Waits until all queued lines are written, for at most one second.
  void Flush();
  // Returns the most recent lines. At least 256 KiB of them are retained.
  std::string Recent();

 private:
  void Run();

  const Clock& clock_;
  LogFile* const audit_file_;
  std::mutex mutex_;
  std::condition_variable changed_;
  // `mutex_` guards the fields from here through `stopping_`.
  std::string queue_;
  std::string recent_;
  std::uint64_t dropped_ = 0;  // The lines dropped since the last report.
  bool writing_ = false;       // True while the thread writes without holding the lock.
  bool stopping_ = false;
  std::thread thread_;  // Declared last, because the thread uses all other fields.
};

}  // namespace rutile::cmd
