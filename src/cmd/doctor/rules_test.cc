#include "cmd/doctor/rules.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <limits>

namespace rutile::cmd::doctor {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr std::uint64_t kGiB = std::uint64_t{1} << 30;
constexpr std::int64_t kNow = 1'800'000'000;
constexpr std::int64_t kSecondsPerDay = 86'400;

NodeFacts SoundNode() {
  NodeFacts facts;
  facts.set_disk_reserve_bytes(kGiB);
  HostFacts& host = *facts.mutable_host();
  host.set_sync_p99_seconds(0.002);
  host.set_disk_bytes(100 * kGiB);
  host.set_disk_free_bytes(50 * kGiB);
  host.set_file_limit(4096);
  host.set_memory_bytes(16 * kGiB);
  host.set_memory_limit_bytes(16 * kGiB);
  host.set_memory_available_bytes(8 * kGiB);
  return facts;
}

// Returns "level check" for each finding that is not ok, and verifies that it is complete.
std::vector<std::string> Complaints(const Findings& findings) {
  std::vector<std::string> complaints;
  for (const Finding& finding : findings) {
    EXPECT_NE(finding.measured, "");
    EXPECT_NE(finding.threshold, "");
    EXPECT_EQ(finding.fix.empty(), finding.level == Level::kOk);
    if (finding.level == Level::kOk) continue;
    complaints.push_back(std::string(ToString(finding.level)) + " " + finding.check);
  }
  return complaints;
}

TEST(DoctorRules, EachCauseOnAHostGivesExactlyItsFinding) {
  EXPECT_THAT(Complaints(CheckNode("n1", SoundNode(), kNow)), IsEmpty());
  const std::vector<std::pair<std::string, std::function<void(HostFacts&)>>> cases = {
      {"warning fsync", [](HostFacts& host) { host.set_sync_p99_seconds(0.011); }},
      {"failure fsync", [](HostFacts& host) { host.set_sync_p99_seconds(0.3); }},
      {"failure fsync", [](HostFacts& host) { host.set_sync_error("Permission denied"); }},
      {"warning fsync", [](HostFacts& host) { host.set_is_disk_in_memory(true); }},
      {"warning disk_space", [](HostFacts& host) { host.set_disk_free_bytes(14 * kGiB); }},
      {"failure disk_space", [](HostFacts& host) { host.set_disk_free_bytes(kGiB - 1); }},
      {"warning file_limit", [](HostFacts& host) { host.set_file_limit(4095); }},
      {"warning file_limit", [](HostFacts& host) { host.set_open_files(4000); }},
      {"failure file_limit", [](HostFacts& host) { host.set_file_limit(255); }},
      {"warning memory", [](HostFacts& host) { host.set_memory_limit_bytes(kGiB); }},
      {"warning memory", [](HostFacts& host) { host.set_resident_bytes(15 * kGiB); }},
      {"warning memory", [](HostFacts& host) { host.set_memory_available_bytes(kGiB); }},
      {"warning swap", [](HostFacts& host) { host.set_swapped_bytes(4096); }}};
  for (const auto& [expected, stage] : cases) {
    NodeFacts facts = SoundNode();
    stage(*facts.mutable_host());
    EXPECT_THAT(Complaints(CheckNode("n1", facts, kNow)), ElementsAre(expected));
  }
}

TEST(DoctorRules, UnusedSwapCountsOnlyBeforeANodeRuns) {
  NodeFacts facts = SoundNode();
  facts.mutable_host()->set_swap_bytes(kGiB);
  EXPECT_THAT(Complaints(CheckNode("n1", facts, kNow)), IsEmpty());
  EXPECT_THAT(Complaints(CheckMachine(facts.host(), kGiB)), ElementsAre("warning swap"));
}

TEST(DoctorRules, TheRaftLogIsJudgedOnlyAfterEnoughSyncs) {
  NodeFacts facts = SoundNode();
  facts.set_log_sync_p99_seconds(0.3);
  facts.set_log_syncs(99);
  EXPECT_THAT(Complaints(CheckNode("n1", facts, kNow)), IsEmpty());
  facts.set_log_syncs(100);
  EXPECT_THAT(Complaints(CheckNode("n1", facts, kNow)), ElementsAre("failure raft_log_sync"));
}

TEST(DoctorRules, ACertificateWarnsAndThenFailsBeforeItExpires) {
  const auto in_days = [](std::int64_t days) {
    return CheckCertificate("it", kNow + days * kSecondsPerDay, kNow);
  };
  EXPECT_EQ(in_days(14).level, Level::kOk);
  EXPECT_EQ(in_days(13).level, Level::kWarning);
  EXPECT_EQ(in_days(2).level, Level::kFailure);
  EXPECT_EQ(in_days(-5).measured, "it expired 5 days ago");
  EXPECT_EQ(CheckCertificate("it", 0, kNow).level, Level::kFailure);
  EXPECT_THAT(Complaints({CheckCa("it", kNow - 1, kNow)}), ElementsAre("warning ca"));
}

TEST(DoctorRules, OnlyTheClockThatDiffersFromTheMedianIsBlamed) {
  const auto with_third = [](Duration offset, Duration uncertainty) {
    // The reference clock is an hour off, which must not matter.
    const Duration base = Seconds(3600);
    return CheckClocks({{.node = "n1", .offset = base},
                        {.node = "n2", .offset = base},
                        {.node = "n3", .offset = base + offset, .uncertainty = uncertainty}});
  };
  const Findings behind = with_third(Seconds(-2), {});
  EXPECT_THAT(Complaints(behind), ElementsAre("failure clock"));
  EXPECT_EQ(behind.front().node, "n3");
  EXPECT_THAT(behind.front().measured, HasSubstr("2 s behind"));
  EXPECT_THAT(Complaints(with_third(Milliseconds(300), {})), ElementsAre("warning clock"));
  EXPECT_THAT(Complaints(with_third(Seconds(2), Seconds(2))), IsEmpty());
}

TEST(DoctorRules, VersionSkewNamesTheNodesOfEachVersion) {
  EXPECT_EQ(CheckVersions({{"n1", "0.2.0"}, {"n2", "0.2.0"}}).level, Level::kOk);
  const Finding skew = CheckVersions({{"n1", "0.2.0"}, {"n2", "0.1.0"}, {"n3", "0.2.0"}});
  EXPECT_EQ(skew.level, Level::kWarning);
  EXPECT_EQ(skew.measured, "0.1.0 on n2; 0.2.0 on n1, n3");
}

TEST(DoctorRules, TheNewestBackupAndEveryLogBackupCount) {
  NodeFacts facts;
  EXPECT_THAT(Complaints(CheckBackups(facts, kNow)), ElementsAre("warning backup"));
  facts.add_backups()->set_time(std::numeric_limits<std::int64_t>::min());
  EXPECT_THAT(Complaints(CheckBackups(facts, kNow)), ElementsAre("failure backup"));
  facts.add_backups()->set_time(kNow - 2 * kSecondsPerDay);
  EXPECT_THAT(Complaints(CheckBackups(facts, kNow)), ElementsAre("warning backup"));
  facts.add_backups()->set_time(kNow - kSecondsPerDay);
  facts.add_log_backups()->set_time(kNow - 60);
  EXPECT_THAT(Complaints(CheckBackups(facts, kNow)), IsEmpty());
  facts.add_log_backups()->set_time(kNow - 3600);
  EXPECT_THAT(Complaints(CheckBackups(facts, kNow)), ElementsAre("warning log_backup"));
}

}  // namespace
}  // namespace rutile::cmd::doctor
