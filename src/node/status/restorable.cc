#include "node/status/restorable.h"

#include <fmt/core.h>

#include <string>

#include "base/diagnostics/log.h"
#include "base/printable.h"
#include "base/text.h"
#include "codec/backup_progress.h"

namespace rutile::node {

std::vector<RestorableBackups> ListRestorable(const placement::EtcdStore& values) {
  constexpr std::size_t kMaxLocations = 64;
  std::vector<RestorableBackups> all;
  const auto add = [&](const placement::EtcdKeyValuePtr& pair) {
    const std::string location = pair->key.substr(codec::kRestorablePrefix.size());
    std::string_view rest = pair->value;
    const auto next = [&rest] {
      const std::string_view word = rest.substr(0, rest.find(' '));
      rest.remove_prefix(std::min(rest.size(), word.size() + 1));
      return ParseInteger<std::uint32_t>(word).value_or(0);
    };
    all.push_back({.location = Printable(location),
                   .from_seconds = next(),
                   .to_seconds = next(),
                   .has_gap = next() != 0});
    // The gap of a log backup that was ended needs no action.
    all.back().has_gap &=
        values.Find(std::string(codec::kLogCheckpointPrefix) + location) != nullptr;
    return all.size() < kMaxLocations;
  };
  values.Visit(placement::EtcdKeyRange::WithPrefix(codec::kRestorablePrefix),
               placement::EtcdStore::kNewest, add);
  return all;
}

std::vector<Problem> FindLogBackupGaps(const placement::EtcdStore& values) {
  std::vector<Problem> problems;
  for (const RestorableBackups& backups : ListRestorable(values)) {
    if (!backups.has_gap) continue;
    problems.push_back(
        {.kind = "log_backup_gap",
         .severity = Problem::Severity::kWarning,
         .what = fmt::format("the log backup in {} has a gap, so nothing after {} can be restored",
                             backups.location, FormatUtcTime(backups.to_seconds * 1000)),
         .action = "run `rutile backup create`"});
  }
  return problems;
}

}  // namespace rutile::node
