#include "base/diagnostics/log.h"

#include <chrono>
#include <cstdio>

#include "base/check.h"

namespace rutile {
namespace {

std::string FormatDateTime(std::uint64_t wall_millis, char within_date, char before_time) {
  const std::uint64_t seconds = wall_millis / 1000;
  const std::chrono::sys_days day{std::chrono::days(seconds / 86'400)};
  const std::chrono::year_month_day date(day);
  char text[64];
  std::snprintf(text, sizeof(text), "%04d%c%02u%c%02u%c%02u:%02u:%02u.%03u", int{date.year()},
                within_date, unsigned{date.month()}, within_date, unsigned{date.day()}, before_time,
                static_cast<unsigned>(seconds / 3600 % 24),
                static_cast<unsigned>(seconds / 60 % 60), static_cast<unsigned>(seconds % 60),
                static_cast<unsigned>(wall_millis % 1000));
  return text;
}

bool NeedsQuotes(std::string_view text) {
  if (text.empty()) return true;
  for (const char c : text) {
    if (static_cast<unsigned char>(c) <= 0x20 || c == '"' || c == '=' || c == '[' || c == ']') {
      return true;
    }
  }
  return false;
}

// Appends `text` as a JSON string, which the format requires wherever bare text would be ambiguous.
void AppendQuoted(std::string* out, std::string_view text) {
  out->push_back('"');
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\') {
      *out += {'\\', c};
    } else if (c == '\n') {
      *out += "\\n";
    } else if (byte < 0x20 || byte >= 0x7F) {
      char escaped[8];
      std::snprintf(escaped, sizeof(escaped), "\\u%04x", byte);
      *out += escaped;
    } else {
      out->push_back(c);
    }
  }
  out->push_back('"');
}

void AppendWord(std::string* out, std::string_view text) {
  if (NeedsQuotes(text)) {
    AppendQuoted(out, text);
  } else {
    out->append(text);
  }
}

}  // namespace

std::string_view ToString(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug: return "DEBUG";
    case LogLevel::kInfo: return "INFO";
    case LogLevel::kWarn: return "WARN";
    case LogLevel::kError: return "ERROR";
  }
  RUTILE_UNREACHABLE();
}

std::string FormatUtcTime(std::uint64_t wall_millis) {
  return FormatDateTime(wall_millis, '-', 'T') + "Z";
}

std::string FormatLogLine(std::uint64_t wall_millis, LogLevel level, std::string_view file,
                          int line, std::string_view message,
                          std::initializer_list<LogField> fields) {
  std::string out = "[" + FormatDateTime(wall_millis, '/', ' ') + " +00:00] ";
  if (const std::size_t slash = file.rfind('/'); slash != std::string_view::npos) {
    file.remove_prefix(slash + 1);
  }
  out += "[" + std::string(ToString(level)) + "] [" + std::string(file) + ":" +
         std::to_string(line) + "] [";
  AppendQuoted(&out, message);
  out += "]";
  for (const LogField& field : fields) {
    out += " [";
    AppendWord(&out, field.key);
    out += "=";
    AppendWord(&out, field.value);
    out += "]";
  }
  return out;
}

}  // namespace rutile
