#include "cmd/cluster/rule_warnings.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/hex.h"
#include "base/text.h"
#include "cmd/commands.h"
#include "cmd/pd_http.h"
#include "codec/memcomparable.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

std::set<std::pair<std::string, std::string>> RangesOfBundle(const Json& bundle) {
  std::set<std::pair<std::string, std::string>> ranges;
  for (const Json& rule : bundle["rules"]) {
    ranges.emplace(FromHex(rule.value("start_key", "")).value_or(""),
                   FromHex(rule.value("end_key", "")).value_or(""));
  }
  return ranges;
}

bool HasRawBoundary(const Json& bundle) {
  const auto is_raw = [](std::string_view key) {
    return !key.empty() && !codec::DecodeMemcomparable(&key);
  };
  return std::ranges::any_of(RangesOfBundle(bundle), [&](const auto& range) {
    return is_raw(range.first) || is_raw(range.second);
  });
}

// `known` has the values that the nodes have for the constraint's key.
void CheckConstraintLabels(const Json& constraint, const std::set<std::string>& known,
                           std::set<std::string>* warnings) {
  const std::string key = constraint.value("key", "");
  if (known.empty()) {
    warnings->insert("no node has the label " + key);
    return;
  }
  const auto values = constraint.value("values", std::set<std::string>());
  for (const std::string& value : values) {
    if (!known.contains(value)) warnings->insert(fmt::format("no node has {}={}", key, value));
    for (const std::string& other : known) {
      if (values.contains(other) || AsciiLower(other) != AsciiLower(value)) continue;
      warnings->insert(
          fmt::format("{0}={1} does not match the nodes with {0}={2}", key, value, other));
    }
  }
}

}  // namespace

Status WarnAboutUnknownLabels(ClientSession& session, const Json& bundle) {
  RUTILE_ASSIGN_OR_RETURN(const Json labels, CallPdHttp(session, "GET", "labels"));
  std::map<std::string, std::set<std::string>> known;
  for (const Json& label : labels) known[label.value("key", "")].insert(label.value("value", ""));
  std::set<std::string> warnings;
  for (const Json& rule : bundle["rules"]) {
    for (const Json& constraint : rule["label_constraints"]) {
      CheckConstraintLabels(constraint, known[AsciiLower(constraint.value("key", ""))], &warnings);
    }
    for (const std::string& key : rule.value("location_labels", std::vector<std::string>())) {
      if (!known[AsciiLower(key)].empty()) continue;
      warnings.insert(
          fmt::format("no node has the label {}, so it does not keep replicas apart", key));
    }
  }
  for (const std::string& warning : warnings) PrintWarning(warning + "; see `rutile node label`");
  return {};
}

void WarnAboutNewRule(const Json& bundle, const Json& existing) {
  if (HasRawBoundary(bundle)) {
    PrintWarning("the prefix is raw; for the keys of transactions and TiDB, use --txn");
  }
  const std::string name = bundle["group_id"];
  const auto ranges = RangesOfBundle(bundle);
  const auto is_shared = [&ranges](const auto& range) { return ranges.contains(range); };
  for (const Json& other : existing) {
    const std::string other_name = other["group_id"];
    if (other_name != name && other["group_index"] == bundle["group_index"] &&
        std::ranges::any_of(RangesOfBundle(other), is_shared)) {
      PrintWarning(
          fmt::format("rule {} overrides rule {} for the same keys, because its name sorts last; "
                      "remove one with `rutile rule remove`",
                      std::max(name, other_name), std::min(name, other_name)));
    }
  }
}

void WarnIfDefaultRuleIsOverridden(ClientSession& session) {
  if (!SelectUpgradedNode(session).ok()) return;
  const Result<Json> bundles = CallPdHttp(session, "GET", "config/placement-rule?state");
  if (!bundles.ok()) return;
  for (const Json& bundle : bundles.value()) {
    if (bundle["group_id"] != "pd" || !bundle.value("state", "").empty()) continue;
    PrintWarning(
        "this number applies to no keys, because placement rules override it for all of them; see "
        "`rutile rule list`");
  }
}

}  // namespace rutile::cmd
