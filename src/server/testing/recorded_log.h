#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/log.h"

namespace rutile::server {

// A logger that keeps the messages of its lines. Not thread-safe.
class RecordedLog final : public LogSink {
 public:
  void Write(LogLevel /*level*/, std::string_view /*file*/, int /*line*/, std::string_view message,
             std::initializer_list<LogField> /*fields*/) override {
    messages_.emplace_back(message);
  }

  Logger& logger() { return logger_; }
  const std::vector<std::string>& messages() const { return messages_; }

 private:
  std::vector<std::string> messages_;
  Logger logger_{*this, LogLevel::kInfo};
};

}  // namespace rutile::server
