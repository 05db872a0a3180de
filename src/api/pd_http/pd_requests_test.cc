#include "api/pd_http/pd_requests.h"

#include <gtest/gtest.h>

#include <string>

#include "api/pd_http/config_change.h"

namespace rutile::rpc {
namespace {

std::string LabelRuleWith(const std::string& label, const std::string& range) {
  return R"({"id":"r","rule_type":"key-range","labels":[{)" + label + R"(}],"data":[{)" + range +
         "}]}";
}

constexpr char kPauseLabel[] = R"("key":"schedule","value":"deny","ttl":"5m0s")";
constexpr char kPauseRange[] = R"("start_key":"61","end_key":"")";

TEST(PdRequests, DurationsAreInGoNotation) {
  EXPECT_EQ(ParseTtlMillis("1h2m3.5s").value(), 3'723'500U);
  EXPECT_EQ(ParseTtlMillis("300ms").value(), 300U);
  EXPECT_EQ(ParseTtlMillis("1ns").value(), 1U);
  for (const char* text : {"", "5", "s", "0s", "-1s", "1..s", "1d", "1e3s", "99999h"}) {
    EXPECT_FALSE(ParseTtlMillis(text).ok()) << text;
  }
}

TEST(PdRequests, APauseHasRangesAndAnExpiry) {
  const LabelRulePatch patch = ParseLabelRule(LabelRuleWith(kPauseLabel, kPauseRange), 7).value();
  const schedule::SchedulingPause expected{.ranges = {{"a", ""}}, .expires_at_ms = 300'007};
  EXPECT_EQ(patch.sets.at("r"), expected);
}

TEST(PdRequests, TheMetaLabelIsolatesRangesAndReplacesAPauseOfTheSameId) {
  const std::string meta = LabelRuleWith(R"("key":"data-type","value":"meta")", kPauseRange);
  const std::string pause = LabelRuleWith(kPauseLabel, kPauseRange);
  const LabelRulePatch patch =
      ParseLabelRulePatch(R"({"sets":[)" + pause + "," + meta + "]}", 0).value();
  const schedule::IsolationRule expected{.ranges = {{"a", ""}}};
  EXPECT_EQ(patch.isolations.at("r"), expected);
  EXPECT_TRUE(patch.sets.empty());
}

TEST(PdRequests, OnlyAPauseCanExpire) {
  for (const char* label : {R"("key":"merge_option","value":"deny","ttl":"1m")",
                            R"("key":"schedule","value":"allow","ttl":"1m")",
                            R"("key":"data-type","value":"meta","ttl":"1m")"}) {
    const std::string rule = LabelRuleWith(label, kPauseRange);
    EXPECT_EQ(ParseLabelRule(rule, 0).status().code(), Code::kUnimplemented) << label;
    EXPECT_FALSE(ParseLabelRulePatch(R"({"sets":[)" + rule + "]}", 0).ok()) << label;
  }
}

TEST(PdRequests, MalformedRangesAreRejected) {
  for (const char* range : {"", R"("start_key":"6","end_key":"")", R"("start_key":1,"end_key":"")",
                            R"("start_key":"62","end_key":"61")"}) {
    EXPECT_EQ(ParseLabelRule(LabelRuleWith(kPauseLabel, range), 0).status().code(),
              Code::kInvalidArgument)
        << range;
  }
}

TEST(PdRequests, GoEncodesEmptyListsAsNull) {
  EXPECT_TRUE(ParseLabelRulePatch(R"({"sets":null,"deletes":null})", 0).ok());
  EXPECT_TRUE(ParseRuleIds("null").ok());
  EXPECT_FALSE(ParseRuleIds("[1]").ok());
  EXPECT_FALSE(ParseRuleIds("[").ok());
}

TEST(PdRequests, ConfigItemsHaveThePdTypes) {
  EXPECT_EQ(ParseConfigChange(R"({"merge-schedule-limit":0})").value().merge_limit, 0U);
  EXPECT_EQ(ParseConfigChange(R"({"merge-schedule-limit":null})").value().merge_limit, 256U);
  for (const char* body : {R"({"merge-schedule-limit":-1})", R"({"leader-schedule-limit":1.5})",
                           R"({"max-store-down-time":30})", R"({"max-store-down-time":"1d"})",
                           R"({"max-store-down-time":"99999h"})", R"({"schedule.max-replicas":3})",
                           R"({"strictly-match-label":true})", R"({"name":"a"})", R"({"":"a"})"}) {
    EXPECT_FALSE(ParseConfigChange(body).ok()) << body;
  }
}

TEST(PdRequests, AMergeIntervalOfZeroDoesNotDisableMerging) {
  EXPECT_EQ(ParseConfigChange(R"({"split-merge-interval":"0s"})")
                .value()
                .settings.at("merge-after-seconds"),
            "1");
}

TEST(PdRequests, AKeyspaceNeedsAValidNameAndASmallConfig) {
  EXPECT_EQ(ParseNewKeyspace(R"({"name":"a","config":{"k":"v"}})").value().config.at("k"), "v");
  for (const std::string& body :
       {std::string(R"({"name":"a b"})"), std::string(R"({"name":"a","config":{"k":1}})"),
        std::string(R"({"name":"a","config":{"gc_management_type":"other"}})"),
        R"({"name":"a","config":{"k":")" + std::string(20000, 'v') + R"("}})"}) {
    EXPECT_FALSE(ParseNewKeyspace(body).ok()) << body;
  }
}

TEST(PdOperatorRequestTest, AMoveNamesItsRegionAndBothStores) {
  const Result<OperatorRequest> move =
      ParseOperator(R"({"name":"transfer-peer","region_id":7,"from_store_id":1,"to_store_id":4})");
  ASSERT_TRUE(move.ok());
  EXPECT_EQ(move.value().region, RegionId(7));
  EXPECT_EQ(move.value().from, StoreId(1));
  EXPECT_EQ(move.value().to, StoreId(4));
}

TEST(PdOperatorRequestTest, MalformedOperatorsAreRejected) {
  for (const char* body :
       {"[]", R"({"name":"add-peer","region_id":2})",
        R"({"name":"add-peer","region_id":2,"store_id":-1})",
        R"({"name":"transfer-peer","region_id":2,"from_store_id":0,"to_store_id":4})",
        R"({"name":"split-region","region_id":2,"policy":"scan","keys":["61"]})",
        R"({"name":"split-region","region_id":2,"policy":"usekey"})",
        R"({"name":"split-region","region_id":2,"policy":"usekey","keys":["zz"]})"}) {
    EXPECT_EQ(ParseOperator(body).status().code(), Code::kInvalidArgument) << body;
  }
}

}  // namespace
}  // namespace rutile::rpc
