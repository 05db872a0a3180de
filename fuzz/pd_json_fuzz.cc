// Fuzzes the JSON bodies of PD's HTTP routes. Every parser gets every input.
//
// No parser may throw, and the rules that a body describes must survive their stored encoding and
// their JSON form.

#include <cstdint>
#include <string>
#include <string_view>

#include "api/pd_http/config_change.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_rule_json.h"
#include "base/check.h"
#include "fuzz/input.h"
#include "placement/rules/rule_change.h"

namespace rutile::fuzz {
namespace {

constexpr std::uint64_t kNowMs = 1000;

void CheckError(const Status& status) {
  RUTILE_CHECK(status.ok() || status.code() == Code::kInvalidArgument ||
                   status.code() == Code::kUnimplemented,
               "a bad body must stop its sender: " + status.ToString());
}

void CheckPlacementRules(std::string_view body) {
  const placement::State state;
  const placement::RuleSet& initial = placement::RuleSet::Of(state);
  for (const auto& patch : {rpc::ParseRule(body), rpc::ParseRules(body), rpc::ParseRuleGroup(body),
                            rpc::ParseRuleBatch(body, initial), rpc::ParseRuleBundle(body, "g"),
                            rpc::ParseRuleBundles(body)}) {
    CheckError(patch.status());
    if (!patch.ok()) continue;
    CheckError(PrepareRuleChange(state, 3, patch.value()).status());
    RUTILE_CHECK(
        placement::DecodeRulePatch(EncodeRulePatch(patch.value())).value() == patch.value(),
        "encoding changed the patch");
    for (const placement::Rule& rule : patch.value().rules) {
      RUTILE_CHECK(rpc::ParseRule(rpc::PdRule(rule, 3)).value().rules.front() == rule,
                   "showing changed the rule");
    }
  }
}

void Check(std::string_view body) {
  CheckPlacementRules(body);
  schedule::SchedulingRules rules;
  for (const auto& patch :
       {rpc::ParseLabelRule(body, kNowMs), rpc::ParseLabelRulePatch(body, kNowMs)}) {
    CheckError(patch.status());
    if (!patch.ok()) continue;
    rules.pauses = patch.value().sets;
    rules.isolations = patch.value().isolations;
  }
  const auto config = rpc::ParseConfigChange(body);
  CheckError(config.status());
  if (config.ok()) rules.merge_limit = config.value().merge_limit;
  CheckError(rpc::ParseRuleIds(body).status());
  CheckError(rpc::ParseEvictLeaderScheduler(body).status());
  CheckError(rpc::ParseTemporaryConfig(body, /*is_removal=*/false).status());
  CheckError(rpc::ParseSchedulerDelay(body).status());
  CheckError(rpc::ParseTimestampReset(body).status());
  CheckError(rpc::ParseOperator(body).status());
  CheckError(rpc::ParseNewKeyspace(body).status());
  CheckError(rpc::ParseAffinityGroups(body, kNowMs / 1000).status());
  CheckError(rpc::ParseAffinityGroupDeletion(body).status());
  CheckError(rpc::ParseHotHistoryFilter(body).status());

  const std::string stored = EncodeSchedulingRules(rules);
  if (stored.size() > schedule::SchedulingRules::kMaxEncodedBytes) return;
  RUTILE_CHECK(schedule::DecodeSchedulingRules(stored) == rules, "storing changed the rules");
  const auto shown = rpc::ParseLabelRulePatch(
      R"({"sets":)" + rpc::PdArray(rpc::ShowAsLabelRules(rules, kNowMs), rpc::PdLabelRule) + "}",
      kNowMs);
  RUTILE_CHECK(shown.value().sets == rules.pauses && shown.value().isolations == rules.isolations,
               "showing changed the rules");
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data, size));
  return 0;
}
