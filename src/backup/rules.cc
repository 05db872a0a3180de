#include "backup/rules.h"

#include <algorithm>
#include <set>

#include "backup/ranges.h"

namespace rutile::backup {
namespace {

// Keys of one keyspace go to another. Nothing: the cluster has none.
struct Move {
  std::optional<std::uint32_t> from = {};
  std::optional<std::uint32_t> to = {};
};

codec::KeyMode ModeOf(bool is_raw) {
  return is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
}

std::string FrontOf(bool is_raw, std::optional<std::uint32_t> keyspace) {
  return keyspace ? codec::KeyspacePrefix(ModeOf(is_raw), *keyspace) : "";
}

Result<std::vector<Move>> MovesFor(const BackupManifest& backup, const Choice& choice,
                                   bool has_keyspaces, const KeyspaceInTarget& id_of) {
  const auto refuse = [](const std::string& why) { return Status(Code::kInvalidArgument, why); };
  if (!has_keyspaces && !choice.into_keyspace.empty()) {
    return refuse("the cluster is of API version v1, without keyspaces; leave --into-keyspace out");
  }
  std::vector<BackupKeyspace> sources;
  if (backup.api_version() == 1) {
    if (!choice.keyspace.empty())
      return refuse("the backup has no keyspaces; leave --keyspace out");
    if (has_keyspaces && choice.into_keyspace.empty()) {
      return refuse("the backup has no keyspaces and the cluster has; give --into-keyspace");
    }
    sources.emplace_back();
  }
  std::string names;
  for (const BackupKeyspace& keyspace : backup.keyspaces()) {
    names += (names.empty() ? "" : ", ") + keyspace.name();
    if (choice.keyspace.empty() || choice.keyspace == keyspace.name()) sources.push_back(keyspace);
  }
  if (sources.empty())
    return refuse("the backup has no keyspace " + choice.keyspace + ": " + names);
  if (sources.size() > 1 && (!has_keyspaces || !choice.into_keyspace.empty())) {
    return refuse("several keyspaces cannot go into one; choose one with --keyspace: " + names);
  }
  std::vector<Move> moves;
  for (BackupKeyspace& source : sources) {
    Move& move = moves.emplace_back();
    if (backup.api_version() != 1) move.from = source.id();
    if (!choice.into_keyspace.empty()) source.set_name(choice.into_keyspace);
    if (!has_keyspaces) continue;
    RUTILE_ASSIGN_OR_RETURN(move.to, id_of(source));
  }
  return moves;
}

Rule RuleOf(bool is_raw, const Move& move, const Choice& choice) {
  const std::string front = FrontOf(is_raw, move.from);
  const KeyRange asked{.lower = front + choice.range.lower,
                       .upper = choice.range.upper.empty() ? "" : front + choice.range.upper};
  return {.is_raw = is_raw,
          .keys = KeyRange::WithPrefix(front + choice.prefix).Within(asked),
          .prefix = front + choice.prefix,
          .to_prefix = FrontOf(is_raw, move.to) + choice.to_prefix.value_or(choice.prefix)};
}

// For the ids between those that are moved from or to.
void AddRulesForUnnamed(bool is_raw, const std::vector<Move>& moves, std::vector<Rule>* rules) {
  std::set<std::uint32_t> taken;
  for (const Move& move : moves) taken.insert({move.from.value_or(0), move.to.value_or(0)});
  std::string lower = codec::ModeBegin(ModeOf(is_raw));
  for (const std::uint32_t id : taken) {
    if (id > 0) rules->push_back({.is_raw = is_raw, .keys = {lower, FrontOf(is_raw, id)}});
    lower = codec::KeyspaceEnd(ModeOf(is_raw), id);
  }
  rules->push_back({.is_raw = is_raw, .keys = {lower, codec::ModeEnd(ModeOf(is_raw))}});
}

}  // namespace

KeyRange Rule::Target() const {
  const bool ends_within = !keys.upper.empty() && keys.upper.starts_with(prefix);
  return {.lower = Renamed(keys.lower),
          .upper = ends_within ? Renamed(keys.upper) : KeyRange::WithPrefix(to_prefix).upper};
}

Result<std::vector<Rule>> RulesFor(const BackupManifest& backup, const Choice& choice,
                                   codec::ApiVersion target, const KeyspaceInTarget& id_of) {
  const bool has_keyspaces = target == codec::ApiVersion::kV2;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Move> moves,
                          MovesFor(backup, choice, has_keyspaces, id_of));
  const bool is_all = backup.api_version() != 1 && has_keyspaces && choice.keyspace.empty() &&
                      choice.into_keyspace.empty() && choice.prefix.empty() && !choice.to_prefix &&
                      choice.range == KeyRange();
  std::vector<Rule> rules;
  for (const BackupRange& scope : backup.scope()) {
    if (!(scope.is_raw() ? choice.has_raw : choice.has_transactional)) continue;
    std::vector<Rule> wanted;
    wanted.reserve(moves.size());
    for (const Move& move : moves) wanted.push_back(RuleOf(scope.is_raw(), move, choice));
    if (is_all) AddRulesForUnnamed(scope.is_raw(), moves, &wanted);
    for (Rule& rule : wanted) {
      rule.keys = rule.keys.Within(KeysOf(scope));
      if (!rule.keys.empty()) rules.push_back(std::move(rule));
    }
  }
  return rules;
}

}  // namespace rutile::backup
