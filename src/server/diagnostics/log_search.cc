#include "server/diagnostics/log_search.h"

#include <fmt/core.h>
#include <re2/re2.h>

#include <algorithm>
#include <cstdint>
#include <ctime>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/printable.h"
#include "base/text.h"

namespace rutile::server {
namespace {

using diagnosticspb::LogMessage;
using diagnosticspb::SearchLogRequest;
using Patterns = std::vector<std::unique_ptr<RE2>>;

constexpr int kMaxPatterns = 64;
constexpr std::int64_t kMaxPatternMemory = std::int64_t{256} << 10;
constexpr std::size_t kMaxMessageBytes = std::size_t{16} << 10;
constexpr Duration kSearchTimeout = Seconds(5);

Result<Patterns> CompilePatterns(const SearchLogRequest& request) {
  if (request.patterns_size() > kMaxPatterns) {
    return Status(Code::kInvalidArgument,
                  fmt::format("a log search may have at most {} patterns", kMaxPatterns));
  }
  RE2::Options options;
  options.set_log_errors(false);
  options.set_max_mem(kMaxPatternMemory);
  Patterns patterns;
  for (const std::string& text : request.patterns()) {
    if (text.size() > kMaxMessageBytes) {
      return Status(Code::kInvalidArgument, "the pattern '" + Printable(text) + "' is too long");
    }
    patterns.push_back(std::make_unique<RE2>(text, options));
    if (patterns.back()->ok()) continue;
    return Status(Code::kInvalidArgument,
                  "invalid pattern: " + Printable(patterns.back()->error()));
  }
  return patterns;
}

diagnosticspb::LogLevel LevelNamed(std::string_view name) {
  if (name == "DEBUG") return diagnosticspb::Debug;
  if (name == "INFO") return diagnosticspb::Info;
  if (name == "WARN") return diagnosticspb::Warn;
  return name == "ERROR" ? diagnosticspb::Error : diagnosticspb::UNKNOWN;
}

std::optional<LogMessage> ParseLogLine(std::string_view line) {
  static const RE2 head(R"(\[(\d+)/(\d+)/(\d+) (\d+):(\d+):(\d+)\.(\d+) \+00:00\] \[(\w+)\] )");
  re2::StringPiece rest(line.data(), line.size());
  std::tm utc = {};
  int millis = 0;
  std::string level;
  if (!RE2::Consume(&rest, head, &utc.tm_year, &utc.tm_mon, &utc.tm_mday, &utc.tm_hour, &utc.tm_min,
                    &utc.tm_sec, &millis, &level)) {
    return std::nullopt;
  }
  utc.tm_year -= 1900;
  utc.tm_mon -= 1;
  LogMessage message;
  message.set_time(std::int64_t{::timegm(&utc)} * 1000 + millis);
  message.set_level(LevelNamed(level));
  message.set_message(Printable({rest.data(), rest.size()}, kMaxMessageBytes));
  return message;
}

bool IsSelected(const LogMessage& line, const SearchLogRequest& request, const Patterns& patterns) {
  if (line.time() < request.start_time()) return false;
  if (request.end_time() > 0 && line.time() > request.end_time()) return false;
  if (request.levels_size() > 0 && std::ranges::count(request.levels(), line.level()) == 0) {
    return false;
  }
  if (request.target() == SearchLogRequest::Slow &&
      line.message().find(R"(] ["slow request"])") == std::string::npos) {
    return false;
  }
  return std::ranges::all_of(patterns, [&line](const std::unique_ptr<RE2>& pattern) {
    return RE2::PartialMatch(line.message(), *pattern);
  });
}

}  // namespace

Result<diagnosticspb::SearchLogResponse> SearchLog(std::string_view log,
                                                   const SearchLogRequest& request,
                                                   const Clock& clock) {
  const Instant deadline = clock.Now() + kSearchTimeout;
  RUTILE_ASSIGN_OR_RETURN(const Patterns patterns, CompilePatterns(request));
  diagnosticspb::SearchLogResponse response;
  while (!log.empty()) {
    if (clock.Now() > deadline) {
      return Status(Code::kDeadlineExceeded, "the log search took too long; use simpler patterns");
    }
    std::optional<LogMessage> line = ParseLogLine(TakeField(&log, '\n'));
    if (line && IsSelected(*line, request, patterns)) *response.add_messages() = *std::move(line);
  }
  return response;
}

}  // namespace rutile::server
