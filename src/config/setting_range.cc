#include "config/setting_range.h"

#include <fmt/core.h>

#include <cstdlib>
#include <vector>

#include "base/printable.h"
#include "config/gc_life.h"
#include "placement/cluster/cluster_version.h"

namespace rutile::server {
namespace {

std::vector<SettingRange> AllSettingRanges(std::uint64_t memory_bytes) {
  using Excess = SettingRange::Excess;
  constexpr std::uint64_t kKiB = 1024;
  constexpr std::uint64_t kMiB = kKiB * kKiB;
  constexpr std::uint64_t kGiB = kMiB * kKiB;
  constexpr std::uint64_t kDayMillis = 86'400'000;
  constexpr std::uint64_t kTenYearsSeconds = 315'360'000;
  // A larger entry would not fit into a message between nodes, and its region would be stuck.
  constexpr std::uint64_t kMaxEntryBytes = 16 * kMiB;
  const std::uint64_t max_memory = memory_bytes / 4 * 3;
  // clang-format off
  return {
      {.name = "block-cache-bytes", .max = max_memory,
       .note = "at most three quarters of the node's memory"},
      {.name = "cluster-version", .min = placement::cluster_version::kFirst,
       .max = placement::cluster_version::kNewest, .excess = Excess::kRejected},
      {.name = "disk-reserve-bytes", .max = kMiB * kGiB, .excess = Excess::kLowered},
      {.name = "election-timeout-ms", .min = 100, .max = 60'000, .excess = Excess::kRejected},
      {.name = "feed-memory-bytes", .min = 4 * kMiB, .max = max_memory,
       .note = "at most three quarters of the node's memory"},
      {.name = "gc-interval-ms", .min = 100, .max = kMaxGcMillis, .allows_zero = true,
       .excess = Excess::kRejected, .note = "100 milliseconds to 30 days"},
      {.name = "gc-life-ms", .min = 1000, .max = kMaxGcMillis, .excess = Excess::kRejected,
       .note = "1000 milliseconds to 30 days"},
      {.name = "kept-log-entries", .max = 1'000'000'000},
      {.name = "late-log-ms", .max = kDayMillis},
      {.name = "log-compress-from-bytes", .max = kGiB},
      // Placement's largest command may take half of the log's memory.
      {.name = "log-memory-bytes", .min = 8 * kMiB, .max = max_memory, .tolerated_min = 256,
       .note = "at least four times max-entry-bytes, at most three quarters of the node's memory"},
      {.name = "log-streams", .min = 1, .max = 16, .excess = Excess::kRejected},
      {.name = "max-entry-bytes", .min = kKiB, .max = kMaxEntryBytes, .tolerated_min = 64,
       .excess = Excess::kLowered, .note = "an entry must fit into one message of 16 MiB"},
      {.name = "max-key-bytes", .min = 5, .max = kMiB, .tolerated_min = 1,
       .note = "in a keyspace, each key has a prefix of four bytes"},
      {.name = "max-scan-limit", .min = 1, .max = 10'000'000},
      {.name = "max-value-bytes", .min = 1, .max = kMaxEntryBytes,
       .note = "a value must fit into one message of 16 MiB"},
      {.name = "memory-locks-bytes", .max = 100 * kMiB},
      {.name = "merge-after-seconds", .max = kTenYearsSeconds},
      {.name = "processors", .min = 1, .max = 4096},
      {.name = "query-memory-bytes", .min = 16 * kMiB, .max = max_memory,
       .note = "at most three quarters of the node's memory"},
      {.name = "region-bytes", .min = 4 * kKiB, .max = kKiB * kGiB, .allows_zero = true,
       .tolerated_min = 1, .excess = Excess::kLowered},
      {.name = "replace-after-seconds", .min = 2, .max = kTenYearsSeconds, .tolerated_min = 1,
       .note = "nodes report once a second"},
      // The cluster id is derived from the value, so it must not be lowered.
      {.name = "replicas", .min = 1, .max = 7},
      {.name = "slow-request-ms", .max = kDayMillis},
  };
  // clang-format on
}

// Reads a number as the option parser does, where 0x10 is 16 and an overflow saturates.
std::optional<std::uint64_t> ParseSettingNumber(const std::string& text) {
  if (text.empty() || text.find('-') != std::string::npos) return std::nullopt;
  char* end = nullptr;
  const std::uint64_t number = std::strtoull(text.c_str(), &end, 0);
  return end == text.c_str() + text.size() ? std::optional(number) : std::nullopt;
}

}  // namespace

std::string SettingRange::ToString() const {
  return fmt::format("{}{} to {}", allows_zero ? "0 or " : "", min, max);
}

Status SettingRange::Check(const std::string& text) const {
  const std::optional<std::uint64_t> number = ParseSettingNumber(text);
  std::string message = "--" + std::string(name) + " " + Printable(text) + ": ";
  const bool is_octal = text.size() > 1 && text[0] == '0' && text[1] >= '0' && text[1] <= '9';
  if (is_octal && number.value_or(8) >= 8) {  // A smaller number reads the same in decimal.
    return Status(Code::kInvalidArgument, message + "a leading zero means octal; leave it out");
  }
  if (number && ((*number >= min && *number <= max) || (allows_zero && *number == 0))) return {};
  message += number ? "the range is " : "expected a whole number, ";
  message += ToString();
  if (!note.empty()) message += " (" + std::string(note) + ")";
  return Status(Code::kInvalidArgument, message);
}

Result<SettingRange::Fitted> SettingRange::Fit(const std::string& text) const {
  const Status checked = Check(text);
  if (checked.ok()) return Fitted{.value = text};
  const std::optional<std::uint64_t> number = ParseSettingNumber(text);
  if (!number || *number < tolerated_min.value_or(min)) return checked;
  if (*number > max && excess == Excess::kRejected) return checked;
  const std::string value =
      *number > max && excess == Excess::kLowered ? std::to_string(max) : text;
  return Fitted{
      .value = value,
      .warning = std::string(checked.message()) + "; the node runs with " + Printable(value)};
}

std::optional<SettingRange> FindSettingRange(std::string_view name, std::uint64_t memory_bytes) {
  for (const SettingRange& range : AllSettingRanges(memory_bytes)) {
    if (range.name == name) return range;
  }
  return std::nullopt;
}

}  // namespace rutile::server
