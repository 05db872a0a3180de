#include "cmd/backup/backup_text.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>
#include <regex>
#include <utility>

#include "base/json.h"
#include "cmd/commands.h"
#include "transfer/repository/catalog.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

struct Totals {
  std::uint64_t pairs = 0;
  std::uint64_t bytes = 0;
};

Totals TotalsOf(const BackupManifest& manifest) {
  Totals totals;
  for (const BackupSpan& span : manifest.spans()) {
    totals.pairs += span.pairs();
    totals.bytes += span.bytes();
  }
  return totals;
}

// Adds to a backup's line and JSON how far the log backup extends it, given that its segments reach
// `log_end`.
void AppendLogCoverage(const BackupManifest& manifest, std::uint64_t log_end,
                       const backup::BulkChanges& gaps, std::string* line, OrderedJson* json) {
  const backup::LogCoverage coverage = backup::CoverageOf(gaps, manifest.timestamp(), log_end);
  if (coverage.first_gap) {
    // A printed time stands for its whole millisecond, all of which must precede the gap.
    const std::uint64_t millis = coverage.first_gap->first_ts() >> client::kTimestampCountBits;
    log_end = (millis << client::kTimestampCountBits) - 1;
    if (log_end <= manifest.timestamp()) return;
  }
  *line += "; archived up to " + backup::FormatTimestamp(log_end);
  (*json)["archived_until"] = backup::FormatTimestamp(log_end);
  if (std::ranges::none_of(manifest.scope(), &BackupRange::is_raw)) return;
  (*json)["has_raw_history"] = coverage.has_raw_history;
  if (!coverage.has_raw_history) *line += " without raw keys";
}

OrderedJson LogGapsJson(const std::vector<backup::LogGap>& gaps) {
  OrderedJson json = OrderedJson::array();
  for (const backup::LogGap& gap : gaps) {
    json.push_back({{"since", backup::FormatTimestamp(gap.since)},
                    {"until", backup::FormatTimestamp(gap.until)},
                    {"reason", gap.Reason()}});
  }
  return json;
}

}  // namespace

Result<backup::RestorePoint> ParseRestorePoint(const std::string& text, const std::string& flag) {
  if (text == "latest") return backup::RestorePoint::End();
  std::uint64_t timestamp = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), timestamp);
  if (error == std::errc() && end == text.data() + text.size()) {
    return backup::RestorePoint::At(timestamp);
  }
  static const std::regex pattern(
      R"((\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:[.,](\d+))? ?(Z|[+-][\d:]+))");
  std::smatch match;
  std::tm time = {};
  const bool is_match = std::regex_match(text, match, pattern);
  const std::string plain = is_match ? match.format("$1 $2 $4") : "";
  const char* const rest = ::strptime(plain.c_str(), "%Y-%m-%d %H:%M:%S %z", &time);
  const long offset = time.tm_gmtoff;
  const int day = time.tm_mday;  // timegm() moves a day that does not exist into the next month.
  const std::time_t seconds = ::timegm(&time) - offset;
  if (rest == nullptr || *rest != '\0' || seconds < 0 || time.tm_mday != day) {
    return Status(Code::kInvalidArgument, flag + " " + text +
                                              ": expected a backup id, a timestamp, `latest`, or a "
                                              "time with its zone, such as 2026-01-31T12:00:00Z");
  }
  const std::uint64_t millis =
      static_cast<std::uint64_t>(seconds) * 1000 + std::stoull((match.str(3) + "000").substr(0, 3));
  return backup::RestorePoint{.earliest = millis << client::kTimestampCountBits,
                              .latest = ((millis + 1) << client::kTimestampCountBits) - 1};
}

std::string FormatMebibytes(std::uint64_t bytes) {
  return fmt::format("{:.1f} MiB", static_cast<double>(bytes) / (1 << 20));
}

std::string FormatBackupSize(const BackupManifest& manifest) {
  const Totals totals = TotalsOf(manifest);
  return fmt::format("{} pairs, {}; {} written", totals.pairs, FormatMebibytes(totals.bytes),
                     FormatMebibytes(manifest.written_bytes()));
}

OrderedJson BackupJson(const BackupManifest& manifest) {
  const Totals totals = TotalsOf(manifest);
  // Ids are strings because many JSON parsers lose the precision of 64-bit numbers.
  OrderedJson json = {{"id", std::to_string(manifest.timestamp())},
                      {"time", backup::FormatTimestamp(manifest.timestamp())},
                      {"is_full", manifest.is_full()},
                      {"pairs", totals.pairs},
                      {"bytes", totals.bytes},
                      {"written_bytes", manifest.written_bytes()}};
  if (!manifest.key_id().empty()) json["key_id"] = manifest.key_id();
  for (const std::uint64_t region : manifest.diverged_regions())
    json["diverged_regions"].push_back(region);
  return json;
}

Status PrintBackups(backup::Repository& repository, bool as_json) {
  RUTILE_ASSIGN_OR_RETURN(const backup::Catalog catalog, backup::Catalog::Load(repository));
  const std::vector<std::uint64_t>& ids = catalog.backups;
  const std::vector<backup::Segment> segments = catalog.AllSegments();
  RUTILE_ASSIGN_OR_RETURN(const std::optional<BackupManifest> unfinished,
                          repository.LoadUnfinished());
  if (ids.empty() && !unfinished && segments.empty()) {
    return Status(Code::kNotFound, repository.storage().location() + " has no backups");
  }
  RUTILE_ASSIGN_OR_RETURN(const backup::BulkChanges known_gaps,
                          backup::SummarizeGaps(repository, catalog));
  OrderedJson json = {{"backups", OrderedJson::array()}};
  std::vector<std::string> lines;
  Status damage;
  for (const std::uint64_t id : ids) {
    const Result<BackupManifest> loaded = repository.LoadBackup(id);
    if (!loaded.ok()) damage = loaded.status();
    if (!loaded.ok()) continue;
    const BackupManifest& manifest = loaded.value();
    const std::vector<backup::Segment> chain = backup::ContiguousSegmentsFrom(id, segments);
    lines.push_back(fmt::format("{}  {}{}{}", id, backup::FormatTimestamp(id),
                                manifest.is_full() ? "  full         " : "  incremental  ",
                                FormatBackupSize(manifest)));
    json["backups"].push_back(BackupJson(manifest));
    if (!manifest.key_id().empty()) lines.back() += "; key " + manifest.key_id();
    if (!manifest.diverged_regions().empty()) lines.back() += "; may hold wrong data";
    if (chain.empty()) continue;
    AppendLogCoverage(manifest, chain.back().until, known_gaps, &lines.back(),
                      &json["backups"].back());
  }
  // An immutable bucket keeps that of a backup that has finished since.
  if (unfinished && (ids.empty() || unfinished->timestamp() > ids.back())) {
    // This line has no time, because every time in the table can be restored.
    lines.push_back("unfinished          cannot be restored        " +
                    FormatBackupSize(*unfinished));
    json["unfinished"] = {{"time", backup::FormatTimestamp(unfinished->timestamp())},
                          {"bytes", TotalsOf(*unfinished).bytes}};
  }
  if (lines.empty() && !damage.ok()) return damage;
  if (lines.empty())
    lines.emplace_back("this location has a log backup, but no backup to apply it to");
  const Result<std::vector<backup::LogGap>> gaps = backup::FindLogGaps(repository, catalog);
  if (gaps.ok() && !gaps.value().empty()) json["gaps"] = LogGapsJson(gaps.value());
  for (const std::string& line : as_json ? std::vector{DumpJson(json, 2)} : lines) PrintLine(line);
  RUTILE_RETURN_IF_ERROR(damage);
  RUTILE_RETURN_IF_ERROR(gaps.status());
  for (const backup::LogGap& gap : gaps.value()) {
    std::fprintf(stderr, "warning: the log backup has a gap after %s: %s\n",
                 backup::FormatTimestamp(gap.since).c_str(), gap.Reason().c_str());
  }
  return {};
}

}  // namespace rutile::cmd
