// `rutile rule`. What it calls a rule is a group of PD's placement rules.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/hex.h"
#include "base/printable.h"
#include "base/text.h"
#include "cmd/cluster/region_key.h"
#include "cmd/cluster/rule_warnings.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "cmd/pd_http.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"
#include "external_storage/cloud/http.h"
#include "placement/cluster/move.h"

namespace rutile::cmd {
namespace {

using RuleJson = nlohmann::json;
using RuleWords = std::vector<std::string>;

// TiDB's policies have the indexes 20 to 80. A prefix adds its length, so that the longest one
// wins.
constexpr std::size_t kAllKeysRuleIndex = 10;
constexpr std::size_t kPrefixRuleIndex = 1000;

struct RuleFlags {
  ClientFlags client = {};
  bool as_json = false;
  bool is_dry_run = false;
  std::string name = {};
  RegionKey prefix = {};
  bool has_all_keys = false;
  std::size_t replicas = 0;  // Zero means the cluster's replication factor.
  std::size_t learners = 0;
  RuleWords on = {};
  RuleWords leader_on = {};
  RuleWords learners_on = {};
  RuleWords spread = {};
  std::string isolate = {};
};

std::string BundleRoute(const std::string& name) {
  return "config/placement-rule/" + external::EncodeSegment(name);
}

// Parses KEY=VALUE, KEY!=VALUE, KEY and !KEY, and adds them to `constraints`. Several values of one
// key are alternatives.
Result<RuleJson> ParseRuleConstraints(const RuleWords& words,
                                      RuleJson constraints = RuleJson::array()) {
  std::map<std::pair<std::string, std::string>, RuleWords> values;
  for (const std::string& word : words) {
    std::string_view value = word;
    std::string_view key = TakeField(&value, '=');
    const bool has_value = key.size() < word.size();
    const bool is_negated = has_value ? key.ends_with('!') : key.starts_with('!');
    if (is_negated) key = key.substr(has_value ? 0 : 1, key.size() - 1);
    if (key.empty() || key.find('!') != std::string_view::npos || (has_value && value.empty())) {
      return Status(
          Code::kInvalidArgument,
          fmt::format("'{}' is not a constraint; write KEY=VALUE, KEY!=VALUE, KEY or !KEY", word));
    }
    if (has_value) {
      values[{std::string(key), is_negated ? "notIn" : "in"}].emplace_back(value);
    } else {
      constraints.push_back({{"key", key}, {"op", is_negated ? "notExists" : "exists"}});
    }
  }
  for (const auto& [test, list] : values) {
    constraints.push_back({{"key", test.first}, {"op", test.second}, {"values", list}});
  }
  return constraints;
}

// Returns PD's rules for the flags, without their ids and keys.
Result<RuleJson> PlanRuleReplicas(const RuleFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const RuleJson on, ParseRuleConstraints(flags.on));
  RUTILE_ASSIGN_OR_RETURN(const RuleJson leader_on, ParseRuleConstraints(flags.leader_on, on));
  RUTILE_ASSIGN_OR_RETURN(const RuleJson learners_on, ParseRuleConstraints(flags.learners_on));
  RUTILE_ASSIGN_OR_RETURN(const RuleJson config, CallPdHttp(session, "GET", "config/replicate"));
  const std::size_t voters =
      flags.replicas != 0 ? flags.replicas : config.value("max-replicas", 3U);
  const std::size_t leaders = flags.leader_on.empty() ? 0 : 1;
  RuleWords spread = flags.spread;
  if (spread.empty() && !flags.isolate.empty()) {
    // An isolation level needs the rule's own location labels, which then are not inherited.
    const std::string inherited = config.value("location-labels", "");
    spread = CLI::detail::split(inherited.empty() ? "zone" : inherited, ',');
    if (std::ranges::count(spread, flags.isolate) == 0) spread.push_back(flags.isolate);
  }
  RuleJson rules = RuleJson::array();
  const auto add = [&](const char* role, std::size_t count, const RuleJson& constraints) {
    if (count == 0) return;
    rules.push_back({{"role", role},
                     {"count", count},
                     {"index", rules.size()},
                     {"label_constraints", constraints},
                     {"location_labels", spread},
                     {"isolation_level", flags.isolate}});
  };
  add("leader", leaders, leader_on);
  add("voter", voters - leaders, on);
  add("learner", flags.learners, learners_on);
  return rules;
}

struct RuleKeys {
  std::size_t index = kAllKeysRuleIndex;
  std::map<std::string, KeyRange> ranges = {};  // The key begins the ids of the range's rules.
};

Result<RuleKeys> FindRuleKeys(const RuleFlags& flags, ClientSession& session) {
  const bool has_keyspace = !flags.client.keyspace.empty();
  if (flags.has_all_keys) return RuleKeys{.ranges = {{"all", KeyRange()}}};
  if (!has_keyspace && !flags.prefix.text) {
    return Status(Code::kInvalidArgument,
                  "select the rule's keys with --prefix, --keyspace or --all");
  }
  RUTILE_ASSIGN_OR_RETURN(RuleJson config, CallPdHttp(session, "GET", "/config"));
  if (has_keyspace != (config["storage"]["api-version"] == 2)) {
    return Status(Code::kInvalidArgument,
                  has_keyspace
                      ? "the cluster uses API version v1, which has no keyspaces; omit --keyspace"
                      : "the cluster uses API version v2, so a prefix needs --keyspace");
  }
  RuleKeys keys;
  for (const bool is_transactional : {false, true}) {
    RegionKey key = flags.prefix;
    // A whole keyspace has keys of both kinds.
    if (is_transactional != key.is_transactional && (key.text || key.is_transactional)) continue;
    key.is_transactional = is_transactional;
    RUTILE_ASSIGN_OR_RETURN(const BoundaryCodec boundaries, key.FindCodec(session));
    RUTILE_ASSIGN_OR_RETURN(const std::string prefix,
                            ParseBytes(boundaries.format, key.text.value_or("")));
    keys.index = kPrefixRuleIndex + prefix.size();
    keys.ranges[is_transactional ? "txn" : "raw"] = boundaries.Encode(KeyRange::WithPrefix(prefix));
  }
  return keys;
}

std::string DescribeRuleKey(const std::string& hex) {
  const std::string boundary = FromHex(hex).value_or("");
  std::string_view rest = boundary;
  return EscapeBytes(codec::DecodeMemcomparable(&rest).value_or(boundary));
}

std::string DescribeRuleReplicas(const RuleJson& rule) {
  const int count = rule.value("count", 0);
  std::string text = fmt::format("{} {}{}", count, rule.value("role", ""), count == 1 ? "" : "s");
  RuleWords on;
  for (const RuleJson& constraint : rule.value("label_constraints", RuleJson::array())) {
    const std::string key = constraint.value("key", ""), op = constraint.value("op", "");
    const char* negation = op.starts_with("not") ? "!" : "";
    if (op == "exists" || op == "notExists") on.push_back(negation + key);
    for (const std::string& value : constraint.value("values", RuleWords())) {
      on.push_back(fmt::format("{}{}={}", key, negation, value));
    }
  }
  if (!on.empty()) text += fmt::format(" on {}", fmt::join(on, ","));
  const RuleWords spread = rule.value("location_labels", RuleWords());
  if (!spread.empty()) text += fmt::format(" across {}", fmt::join(spread, ","));
  const std::string isolation = rule.value("isolation_level", "");
  return isolation.empty() ? text : fmt::format("{}, at most one per {}", text, isolation);
}

// Returns the id of the keyspace if each rule is for all of its raw or transactional keys.
std::optional<std::uint32_t> FindWholeKeyspace(const RuleJson& bundle) {
  const std::string start = FromHex(bundle["rules"].front().value("start_key", "")).value_or("");
  if (start.size() < codec::kKeyspacePrefixBytes) return std::nullopt;
  std::uint32_t id = 0;
  for (std::size_t i = 1; i < codec::kKeyspacePrefixBytes; ++i)
    id = id << 8U | static_cast<unsigned char>(start[i]);
  for (const RuleJson& rule : bundle["rules"]) {
    const auto covers = [&](codec::KeyMode mode) {
      return FromHex(rule.value("start_key", "")) ==
                 codec::EncodeMemcomparable(codec::KeyspacePrefix(mode, id)) &&
             FromHex(rule.value("end_key", "")) ==
                 codec::EncodeMemcomparable(codec::KeyspaceEnd(mode, id));
    };
    if (!covers(codec::KeyMode::kRaw) && !covers(codec::KeyMode::kTransactional))
      return std::nullopt;
  }
  return id;
}

// Describes the first range of a bundle, because TiDB repeats a table's rules for each partition.
std::string DescribeRuleBundle(const RuleJson& bundle) {
  const auto keys_of = [](const RuleJson& rule) {
    return std::pair(rule.value("start_key", ""), rule.value("end_key", ""));
  };
  const auto first = keys_of(bundle["rules"].front());
  std::set<std::pair<std::string, std::string>> others;
  RuleWords replicas;
  for (const RuleJson& rule : bundle["rules"]) {
    if (keys_of(rule) == first) {
      replicas.push_back(Printable(DescribeRuleReplicas(rule)));
    } else {
      others.insert(keys_of(rule));
    }
  }
  std::string keys =
      first.first.empty() && first.second.empty()
          ? "all keys"
          : fmt::format("[{}, {})", DescribeRuleKey(first.first), DescribeRuleKey(first.second));
  if (const auto keyspace = FindWholeKeyspace(bundle); keyspace && others.size() == 1) {
    keys = fmt::format("the keyspace with id {}", *keyspace);
  } else if (!others.empty()) {
    keys += fmt::format(" and {} more", others.size());
  }
  return fmt::format("{}: {}", keys, fmt::join(replicas, " + "));
}

// Rephrases PD's errors, whose ids and hex keys the user has not written.
Status ExplainRuleRejection(const Status& error, const RuleJson& bundle) {
  const auto says = [&error](std::string_view words) {
    return error.message().find(words) != std::string_view::npos;
  };
  for (const RuleJson& rule : bundle["rules"]) {
    if (!says("can not match") || !says(fmt::format("rule '{}'", rule.value("id", "")))) continue;
    return error.WithMessage(
        fmt::format("no node is suitable for {}; `rutile node label` shows and sets the labels",
                    DescribeRuleReplicas(rule)));
  }
  return error;
}

Status SetPlacementRule(const RuleFlags& flags, ClientSession& session) {
  if (flags.name == "pd" || flags.name.starts_with("TiDB_") || flags.name.starts_with('.') ||
      flags.name.find('/') != std::string::npos) {
    return Status(Code::kInvalidArgument,
                  "a rule's name may not be pd, begin with TiDB_ or a dot, or contain a slash");
  }
  RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
  RUTILE_ASSIGN_OR_RETURN(const RuleKeys keys, FindRuleKeys(flags, session));
  RUTILE_ASSIGN_OR_RETURN(const RuleJson rules, PlanRuleReplicas(flags, session));
  RuleJson bundle = {
      {"group_id", flags.name}, {"group_index", keys.index}, {"group_override", true}};
  for (const auto& [kind, range] : keys.ranges) {
    for (RuleJson rule : rules) {
      rule["id"] = kind + "-" + rule.value("role", "");
      rule["start_key"] = ToHex(range.lower);
      rule["end_key"] = ToHex(range.upper);
      bundle["rules"].push_back(std::move(rule));
    }
  }
  const std::string effect =
      fmt::format("set rule {} for {}", flags.name, DescribeRuleBundle(bundle));
  RUTILE_RETURN_IF_ERROR(WarnAboutUnknownLabels(session, bundle));
  RUTILE_ASSIGN_OR_RETURN(const RuleJson existing,
                          CallPdHttp(session, "GET", "config/placement-rule"));
  const std::string route = BundleRoute(flags.name) + (flags.is_dry_run ? "?dry_run" : "");
  const Result<RuleJson> stored = CallPdHttp(session, "POST", route, DumpJson(bundle));
  if (!stored.ok()) return ExplainRuleRejection(stored.status(), bundle);
  WarnAboutNewRule(bundle, existing);
  if (flags.is_dry_run) return PrintDryRun(effect, flags.as_json);
  flags.as_json ? PrintJson(bundle) : PrintLine(effect);
  return {};
}

Status ListPlacementRules(const RuleFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
  RUTILE_ASSIGN_OR_RETURN(RuleJson bundles,
                          CallPdHttp(session, "GET", "config/placement-rule?state"));
  if (bundles.empty()) {
    return Status(Code::kFailedPrecondition,
                  session.last_address() + " runs a version without placement rules; upgrade it");
  }
  std::map<std::string, std::string> states = {{"REPLICATED", "satisfied"},
                                               {"INPROGRESS", "moving"},
                                               {"PENDING", "unsatisfied"},
                                               {"", "overridden"}};
  RuleJson list = RuleJson::array();
  std::size_t width = std::string_view("NAME").size();
  for (RuleJson& bundle : bundles) {
    if (bundle["rules"].empty()) continue;
    bundle["state"] = states[bundle.value("state", "")];
    width = std::max(width, bundle.value("group_id", "").size());
    list.push_back(std::move(bundle));
  }
  if (flags.as_json) {
    PrintJson(RuleJson{{"groups", std::move(list)}});
    return {};
  }
  PrintLine(fmt::format("{:{}}  {:11}  RULE", "NAME", width, "STATE"));
  for (const RuleJson& bundle : list) {
    PrintLine(fmt::format("{:{}}  {:11}  {}", Printable(bundle.value("group_id", "")), width,
                          bundle.value("state", ""), DescribeRuleBundle(bundle)));
  }
  return {};
}

Status RemovePlacementRule(const RuleFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
  RUTILE_ASSIGN_OR_RETURN(RuleJson bundle, CallPdHttp(session, "GET", BundleRoute(flags.name)));
  if (!bundle.is_object() || bundle["rules"].empty()) {
    return Status(Code::kNotFound, "there is no rule " + flags.name + "; see `rutile rule list`");
  }
  if (flags.name == "pd") {
    return Status(Code::kInvalidArgument,
                  "pd is the default rule; change it with `rutile node replicas`, or override it "
                  "with `rutile rule set NAME --all`");
  }
  const std::string rule = fmt::format("rule {} for {}", flags.name, DescribeRuleBundle(bundle));
  if (flags.is_dry_run) return PrintDryRun("remove " + rule, flags.as_json);
  RUTILE_RETURN_IF_ERROR(CallPdHttp(session, "DELETE", BundleRoute(flags.name)).status());
  flags.as_json ? PrintJson(bundle) : PrintLine("removed " + rule);
  return {};
}

void AddRuleSetFlags(CLI::App& set, RuleFlags& flags) {
  const auto add_list = [&set](const char* name, RuleWords& words, const char* description) {
    return set.add_option(name, words, description)->delimiter(',')->allow_extra_args(false);
  };
  const CLI::Range count(std::size_t{1}, placement::kMaxRuleReplicas);
  flags.prefix.AddTo(set, "--prefix", "Place the keys with this prefix");
  flags.client.AddKeyspaceTo(set);
  set.add_flag("--all", flags.has_all_keys, "Place all keys that have no other rule")
      ->excludes("--prefix", "--keyspace", "--txn");
  set.add_option(
         "--replicas", flags.replicas,
         "Number of voters, including the leader; the default is the cluster's current number")
      ->check(count);
  add_list("--on", flags.on, "Labels of the voters' nodes: KEY=VALUE, KEY!=VALUE, KEY or !KEY");
  add_list("--leader-on", flags.leader_on, "Further labels of the leader's node");
  set.add_option("--learners", flags.learners, "Number of replicas that do not vote")->check(count);
  add_list("--learners-on", flags.learners_on, "Labels of the learners' nodes")
      ->needs("--learners");
  add_list("--spread", flags.spread, "Labels to spread the replicas over, widest first");
  // An isolation level holds within one of PD's rules, and the leader would have its own.
  set.add_option("--isolate", flags.isolate, "Label whose value no two voters may share")
      ->excludes("--leader-on");
}

}  // namespace

void AddRule(CLI::App& app, int* exit_code) {
  CLI::App* rule = app.add_subcommand("rule", "Manage placement rules");
  const auto flags = std::make_shared<RuleFlags>();
  AddSessionCommand(*rule, "list", "List the placement rules, and whether each is satisfied", flags,
                    ListPlacementRules, exit_code);
  CLI::App* set = AddSessionCommand(*rule, "set",
                                    "Create or replace the placement rule of a prefix or keyspace",
                                    flags, SetPlacementRule, exit_code);
  AddRuleSetFlags(*set, *flags);
  CLI::App* remove = AddSessionCommand(*rule, "remove", "Remove a placement rule", flags,
                                       RemovePlacementRule, exit_code);
  for (CLI::App* command : {set, remove}) {
    command->add_option("NAME", flags->name, "Name of the rule")->required();
    AddDryRun(*command, &flags->is_dry_run);
  }
}

}  // namespace rutile::cmd
