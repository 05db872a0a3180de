#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/mutex.h"

namespace rutile::engine::testing {

// Waits for RocksDB's background work. Returns false if `holds` is still false after a minute.
[[nodiscard]] inline bool Eventually(const std::function<bool()>& holds) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  while (!holds()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return true;
}

// Collects log lines in the form "WARN message".
class CapturingSink final : public LogSink {
 public:
  void Write(LogLevel level, std::string_view /*file*/, int /*line*/, std::string_view message,
             std::initializer_list<LogField> /*fields*/) override {
    MutexLock lock(mutex_);
    lines_.push_back(std::string(ToString(level)) + " " + std::string(message));
  }
  std::vector<std::string> lines() const {
    MutexLock lock(mutex_);
    return lines_;
  }

 private:
  mutable Mutex mutex_;
  std::vector<std::string> lines_ GUARDED_BY(mutex_);
};

}  // namespace rutile::engine::testing
