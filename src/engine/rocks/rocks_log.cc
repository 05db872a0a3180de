#include "engine/rocks/rocks_log.h"

#include <rocksdb/env.h>

#include <array>
#include <chrono>
#include <cstdarg>
#include <cstdio>
#include <map>
#include <string>
#include <string_view>

#include "base/mutex.h"

namespace rutile::engine {
namespace {

using rocksdb::InfoLogLevel;
using SteadyClock = std::chrono::steady_clock;

constexpr auto kRepeatInterval = std::chrono::minutes(1);
constexpr const char* kNoSpace = "No space left on device";
// RocksDB warns like this about an ingested SST, for which its manifest has no id. It is harmless.
constexpr const char* kNoUniqueId = "opened without unique ID";

LogLevel LevelOf(InfoLogLevel level) {
  if (level == InfoLogLevel::WARN_LEVEL) return LogLevel::kWarn;
  const bool is_error = level == InfoLogLevel::ERROR_LEVEL || level == InfoLogLevel::FATAL_LEVEL;
  return is_error ? LogLevel::kError : LogLevel::kDebug;
}

// Removes the source location, such as "[/db/db_impl/db_impl_open.cc:123] ", and trailing newlines.
std::string_view StripLocation(std::string_view line) {
  while (line.ends_with('\n')) line.remove_suffix(1);
  const std::size_t end = line.find("] ");
  const bool has_location = line.starts_with('[') && end != std::string_view::npos &&
                            line.substr(0, end).find(".cc:") != std::string_view::npos;
  return has_location ? line.substr(end + 2) : line;
}

// Forwards RocksDB's log messages and limits the rate of warnings and errors. Thread-safe.
class RocksLog final : public rocksdb::Logger {
 public:
  explicit RocksLog(rutile::Logger* logger) : logger_(logger) {}

  // Saves RocksDB from formatting messages that would be discarded.
  InfoLogLevel GetInfoLogLevel() const override {
    const bool all = logger_ != nullptr && logger_->IsOn(LogLevel::kDebug);
    return all ? InfoLogLevel::INFO_LEVEL : InfoLogLevel::WARN_LEVEL;
  }

  using rocksdb::Logger::Logv;
  void Logv(const InfoLogLevel rocks_level, const char* format, va_list arguments) override {
    LogLevel level = LevelOf(rocks_level);
    if (logger_ == nullptr || !logger_->IsOn(level)) return;
    std::array<char, 2048> line = {};  // A longer message is truncated.
    if (std::vsnprintf(line.data(), line.size(), format, arguments) < 0) return;
    const std::string_view message = StripLocation(line.data());
    if (message.find(kNoUniqueId) != std::string_view::npos) return;
    if (level != LogLevel::kDebug) {
      // Many call sites report a full disk, and the engine recovers from it automatically. So all
      // these messages count as one kind of warning.
      const bool is_full = message.find(kNoSpace) != std::string_view::npos;
      if (is_full) level = LogLevel::kWarn;
      if (!PassesRateLimit(is_full ? kNoSpace : format)) return;
    }
    logger_->Write(level, __FILE__, __LINE__, "RocksDB: " + std::string(message), {});
  }

 private:
  bool PassesRateLimit(const char* format) {
    const SteadyClock::time_point now = SteadyClock::now();
    MutexLock lock(mutex_);
    const auto [entry, is_first] = last_logged_.try_emplace(format, now);
    if (!is_first && now - entry->second < kRepeatInterval) return false;
    entry->second = now;
    return true;
  }

  rutile::Logger* const logger_;
  Mutex mutex_;
  // The key is the address of the format string, which identifies the call site. RocksDB has only a
  // few hundred of them.
  std::map<const char*, SteadyClock::time_point> last_logged_ GUARDED_BY(mutex_);
};

}  // namespace

std::shared_ptr<rocksdb::Logger> NewRocksLog(Logger* logger) {
  return std::make_shared<RocksLog>(logger);
}

}  // namespace rutile::engine
