// Fuzzes the JSON bodies of PD's HTTP routes. Every parser gets every input.
//
// No parser may throw, and the rules that a body describes must survive their stored encoding and
// their JSON form.

#include <cstdint>
#include <string>
#include <string_view>

#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_requests.h"
#include "base/check.h"
#include "fuzz/input.h"

namespace rutile::fuzz {
namespace {

constexpr std::uint64_t kNowMs = 1000;

void CheckError(const Status& status) {
  RUTILE_CHECK(status.ok() || status.code() == Code::kInvalidArgument ||
                   status.code() == Code::kUnimplemented,
               "a bad body must stop its sender: " + status.ToString());
}

void Check(std::string_view body) {
  schedule::SchedulingRules rules;
  for (const auto& patch :
       {rpc::ParseLabelRule(body, kNowMs), rpc::ParseLabelRulePatch(body, kNowMs)}) {
    CheckError(patch.status());
    if (!patch.ok()) continue;
    rules.pauses = patch.value().sets;
    rules.isolations = patch.value().isolations;
  }
  const auto group = rpc::ParseRuleGroup(body);
  CheckError(group.status());
  if (group.ok()) rules.groups.insert(group.value());
  const auto limit = rpc::ParseScheduleConfig(body);
  CheckError(limit.status());
  if (limit.ok()) rules.merge_limit = limit.value();
  CheckError(rpc::ParseRuleIds(body).status());
  CheckError(rpc::CheckRuleBatch(body));
  CheckError(rpc::CheckRuleBundles(body));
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
  const auto shown =
      rpc::ParseLabelRulePatch(R"({"sets":)" + rpc::PdLabelRules(rules, kNowMs) + "}", kNowMs);
  RUTILE_CHECK(shown.value().sets == rules.pauses && shown.value().isolations == rules.isolations,
               "showing changed the rules");
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data, size));
  return 0;
}
