#include "transfer/restore/rules.h"

#include <algorithm>
#include <set>

#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

// Maps a keyspace id of the backup to one of the target cluster. A side that uses API version V1
// has no id.
struct KeyspaceMapping {
  std::optional<std::uint32_t> from = {};
  std::optional<std::uint32_t> to = {};
};

codec::KeyMode ModeOf(bool is_raw) {
  return is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
}

std::string KeyspacePrefixOf(bool is_raw, std::optional<std::uint32_t> keyspace) {
  return keyspace ? codec::KeyspacePrefix(ModeOf(is_raw), *keyspace) : "";
}

Result<std::vector<KeyspaceMapping>> MapKeyspaces(const BackupManifest& backup,
                                                  const RestoreSelection& selection,
                                                  bool has_keyspaces,
                                                  const KeyspaceIdResolver& resolve_id) {
  const auto reject = [](const std::string& why) { return Status(Code::kInvalidArgument, why); };
  if (!has_keyspaces && !selection.into_keyspace.empty()) {
    return reject(
        "the cluster uses API version v1, which has no keyspaces; leave --into-keyspace out");
  }
  std::vector<BackupKeyspace> sources;
  if (backup.api_version() == 1) {
    if (!selection.keyspace.empty())
      return reject("the backup has no keyspaces; leave --keyspace out");
    if (has_keyspaces && selection.into_keyspace.empty()) {
      return reject("the backup has no keyspaces, but the cluster does; give --into-keyspace");
    }
    sources.emplace_back();
  }
  std::string names;
  for (const BackupKeyspace& keyspace : backup.keyspaces()) {
    names += (names.empty() ? "" : ", ") + keyspace.name();
    if (selection.keyspace.empty() || selection.keyspace == keyspace.name())
      sources.push_back(keyspace);
  }
  if (sources.empty())
    return reject("the backup has no keyspace " + selection.keyspace + ": " + names);
  if (sources.size() > 1 && (!has_keyspaces || !selection.into_keyspace.empty())) {
    return reject("several keyspaces cannot be restored into one; choose one with --keyspace: " +
                  names);
  }
  std::vector<KeyspaceMapping> mappings;
  for (BackupKeyspace& source : sources) {
    KeyspaceMapping& mapping = mappings.emplace_back();
    if (backup.api_version() != 1) mapping.from = source.id();
    if (!selection.into_keyspace.empty()) source.set_name(selection.into_keyspace);
    if (!has_keyspaces) continue;
    RUTILE_ASSIGN_OR_RETURN(mapping.to, resolve_id(source));
  }
  return mappings;
}

RewriteRule MakeRule(bool is_raw, const KeyspaceMapping& mapping,
                     const RestoreSelection& selection) {
  const std::string keyspace_prefix = KeyspacePrefixOf(is_raw, mapping.from);
  const KeyRange requested{
      .lower = keyspace_prefix + selection.range.lower,
      .upper = selection.range.upper.empty() ? "" : keyspace_prefix + selection.range.upper};
  return {.is_raw = is_raw,
          .keys = KeyRange::WithPrefix(keyspace_prefix + selection.prefix).Intersect(requested),
          .prefix = keyspace_prefix + selection.prefix,
          .to_prefix = KeyspacePrefixOf(is_raw, mapping.to) +
                       selection.to_prefix.value_or(selection.prefix)};
}

// Adds identity rules for all keyspace ids that are neither the source nor the target of a mapping.
void AddRulesForUnnamed(bool is_raw, const std::vector<KeyspaceMapping>& mappings,
                        std::vector<RewriteRule>* rules) {
  std::set<std::uint32_t> taken;
  for (const KeyspaceMapping& mapping : mappings) {
    taken.insert({mapping.from.value_or(0), mapping.to.value_or(0)});
  }
  std::string lower = codec::ModeBegin(ModeOf(is_raw));
  for (const std::uint32_t id : taken) {
    if (id > 0) rules->push_back({.is_raw = is_raw, .keys = {lower, KeyspacePrefixOf(is_raw, id)}});
    lower = codec::KeyspaceEnd(ModeOf(is_raw), id);
  }
  rules->push_back({.is_raw = is_raw, .keys = {lower, codec::ModeEnd(ModeOf(is_raw))}});
}

}  // namespace

bool RewriteRule::AppliesTo(const BackupSpan& span) const {
  return span.pairs() > 0 && is_raw == span.range().is_raw() &&
         !keys.Intersect(KeysOf(span.range())).empty();
}

KeyRange RewriteRule::TargetRange() const {
  const bool ends_within = !keys.upper.empty() && keys.upper.starts_with(prefix);
  return {.lower = Rewrite(keys.lower),
          .upper = ends_within ? Rewrite(keys.upper) : KeyRange::WithPrefix(to_prefix).upper};
}

Result<std::vector<RewriteRule>> BuildRewriteRules(const BackupManifest& backup,
                                                   const RestoreSelection& selection,
                                                   codec::ApiVersion target,
                                                   const KeyspaceIdResolver& resolve_id) {
  const bool has_keyspaces = target == codec::ApiVersion::kV2;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<KeyspaceMapping> mappings,
                          MapKeyspaces(backup, selection, has_keyspaces, resolve_id));
  const bool is_all = backup.api_version() != 1 && has_keyspaces && selection.keyspace.empty() &&
                      selection.into_keyspace.empty() && selection.prefix.empty() &&
                      !selection.to_prefix && selection.range == KeyRange();
  std::vector<RewriteRule> rules;
  for (const BackupRange& scope : backup.scope()) {
    if (!(scope.is_raw() ? selection.has_raw : selection.has_transactional)) continue;
    std::vector<RewriteRule> wanted;
    wanted.reserve(mappings.size());
    for (const KeyspaceMapping& mapping : mappings)
      wanted.push_back(MakeRule(scope.is_raw(), mapping, selection));
    if (is_all) AddRulesForUnnamed(scope.is_raw(), mappings, &wanted);
    for (RewriteRule& rule : wanted) {
      rule.keys = rule.keys.Intersect(KeysOf(scope));
      if (!rule.keys.empty()) rules.push_back(std::move(rule));
    }
  }
  return rules;
}

}  // namespace rutile::backup
