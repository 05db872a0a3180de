#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "env/posix/posix_clock.h"
#include "env/sim/sim_executor.h"
#include "env/testing/temporary_directory.h"
#include "server/diagnostics/diagnostics_service.h"
#include "server/diagnostics/log_search.h"
#include "server/diagnostics/machine_facts.h"
#include "server/diagnostics/machine_load.h"

namespace rutile::server {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsSupersetOf;
using ::testing::Pair;

class LogSearchTest : public ::testing::Test {
 protected:
  Result<diagnosticspb::SearchLogResponse> Search(const std::string& text) const {
    diagnosticspb::SearchLogRequest request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request));
    return SearchLog(log_, request, posix::PosixClock());
  }
  std::vector<std::int64_t> Times(const std::string& text) const {
    const diagnosticspb::SearchLogResponse found = Search(text).value();
    std::vector<std::int64_t> times;
    for (const auto& message : found.messages()) times.push_back(message.time());
    return times;
  }

  const std::string log_ =
      FormatLogLine(1001, LogLevel::kInfo, "a.cc", 1, "node is serving", {{"name", "n\xFF"}}) +
      "\nnot a log line\n" + FormatLogLine(2002, LogLevel::kWarn, "b.cc", 2, "slow request", {}) +
      "\n" + FormatLogLine(1'800'000'000'123, LogLevel::kError, "c.cc", 3, "node stops", {});
};

TEST_F(LogSearchTest, AMessageIsValidTextWithoutItsTimeAndLevel) {
  const diagnosticspb::LogMessage first = Search("").value().messages(0);
  EXPECT_EQ(first.level(), diagnosticspb::Info);
  EXPECT_EQ(first.message(), R"([a.cc:1] ["node is serving"] [name=n\xff])");
}

TEST_F(LogSearchTest, ALineMustMeetAllConditions) {
  EXPECT_THAT(Times(""), ElementsAre(1001, 2002, 1'800'000'000'123));
  EXPECT_THAT(Times("start_time: 2002 end_time: 2002"), ElementsAre(2002));
  EXPECT_THAT(Times("levels: [Warn, Error] patterns: 'node'"), ElementsAre(1'800'000'000'123));
  EXPECT_THAT(Times("patterns: ['(?i)NODE', '^.*serving.*$']"), ElementsAre(1001));
  EXPECT_THAT(Times("target: Slow"), ElementsAre(2002));
}

TEST_F(LogSearchTest, MalformedAndExcessivePatternsAreRejected) {
  std::string many;
  for (int i = 0; i < 65; ++i) many += "patterns: 'a' ";
  for (const std::string& text :
       {std::string("patterns: '('"), many, "patterns: '" + std::string(20'000, 'a') + "'",
        std::string(R"(patterns: '\\pL{1000}')")}) {
    EXPECT_EQ(Search(text).status().code(), Code::kInvalidArgument) << text.substr(0, 30);
  }
}

class LogSearchQueueTest : public ::testing::Test {
 protected:
  struct Outcome final : transport::StreamSender {
    std::size_t Send(const transport::Message& /*message*/) override { return 0; }
    void Finish(Status status) override { code = code.value_or(status.code()); }
    std::optional<Code> code = {};
  };

  LogSearchQueueTest() {
    RegisterDiagnosticsService({.recent_log = [] { return std::string(); },
                                .data_path = "",
                                .clock = clock_,
                                .executor = executor_},
                               &methods_);
  }
  std::shared_ptr<Outcome> Begin(const std::string& pattern) {
    diagnosticspb::SearchLogRequest request;
    request.add_patterns(pattern);
    auto outcome = std::make_shared<Outcome>();
    std::get<rpc::Methods::Stream>(*methods_.Find("/diagnosticspb.Diagnostics/search_log"))
        .open("peer", outcome)
        ->OnMessage(request);
    return outcome;
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "diagnostics"};
  rpc::Methods methods_;
};

TEST_F(LogSearchQueueTest, OnlyAFewSmallSearchesWait) {
  EXPECT_EQ(Begin(std::string(300'000, 'a'))->code, Code::kInvalidArgument);
  for (int round = 0; round < 2; ++round) {
    std::shared_ptr<Outcome> last;
    for (int i = 0; i < 32; ++i) last = Begin("a");
    EXPECT_EQ(Begin("a")->code, Code::kResourceExhausted);
    world_.RunFor(Seconds(1));
    EXPECT_EQ(last->code, Code::kOk);
  }
}

class MachineTest : public ::testing::Test {
 protected:
  void Write(const std::string& name, const std::string& text, int mode = 0644) const {
    const std::filesystem::path path = root_.path() + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
    std::filesystem::permissions(path, static_cast<std::filesystem::perms>(mode));
  }
  // Returns the values by "type name key".
  std::map<std::string, std::string> Rows() const {
    std::map<std::string, std::string> rows;
    for (const auto& item : info_.items()) {
      for (const auto& pair : item.pairs()) {
        rows[item.tp() + " " + item.name() + " " + pair.key()] = pair.value();
      }
    }
    return rows;
  }

  rutile::testing::TemporaryDirectory root_;
  ServerInfo info_;
};

TEST_F(MachineTest, LoadIsTheGrowthOfTheKernelsCounters) {
  Write("/stat", "cpu  100 0 100 100 0 0 0 0 0 0\ncpu0 1 2 3\n");
  Write("/net/dev", "Inter-|   Receive\n face |bytes packets\n  eth0:1000 1 0 0 0 0 0 0 50 1 0\n");
  Write("/diskstats", " 8 0 sda 10 0 0 0 90\n");
  const LoadCounters before = ReadLoadCounters(root_.path());
  Write("/stat", "cpu  150 0 110 140 0 0 0 0 20 0\n");
  Write("/net/dev", "  eth0:4000 1 0 0 0 0 0 0 53 1 0\n  new: 5 5\n");
  Write("/diskstats", " 8 0 sda 30 0 0 0 0\n");
  Write("/loadavg", "0.50 0.25 0.10 1/100 42\n");
  Write("/meminfo", "MemTotal:  400 kB\nMemFree: 1 kB\nMemAvailable:  100 kB\n");
  DescribeLoad(root_.path(), before, Seconds(2), &info_);
  EXPECT_THAT(Rows(), IsSupersetOf(std::map<std::string, std::string>{
                          {"cpu cpu load5", "0.25"},
                          {"cpu usage user", "0.50"},
                          {"cpu usage idle", "0.40"},
                          {"memory virtual used", "307200"},
                          {"memory virtual used-percent", "0.75"},
                          {"net eth0 rx-bytes/s", "1500.00"},
                          {"net eth0 tx-bytes/s", "1.50"},
                          {"io sda read_io/s", "10.00"},
                          {"io sda write_io/s", "0.00"}}));
  EXPECT_FALSE(Rows().contains("net new rx-bytes/s"));
}

TEST_F(MachineTest, WhatTheMachineDoesNotExposeIsLeftOut) {
  DescribeLoad(root_.path(), ReadLoadCounters(root_.path()), Seconds(1), &info_);
  DescribeSystem(root_.path(), &info_);
  EXPECT_EQ(info_.items_size(), 0);
}

TEST_F(MachineTest, KernelSettingsThatOnlyRootMayReadAreLeftOut) {
  Write("/proc/sys/net/ipv4/tcp_rmem", "1\t2\n");
  Write("/proc/sys/net/ipv4/tcp_fastopen_key", "secret\n", 0600);
  DescribeSystem(root_.path(), &info_);
  EXPECT_THAT(Rows(), ElementsAre(Pair("system sysctl net.ipv4.tcp_rmem", "1 2")));
}

TEST_F(MachineTest, HardwareIncludesTheDiskOfTheDataDirectory) {
  DescribeHardware(root_.path(), &info_);
  EXPECT_GE(std::stoi(Rows().at("cpu cpu cpu-logical-cores")), 1);
  EXPECT_THAT(Rows(), Contains(Pair(::testing::MatchesRegex("disk .* total"),
                                    std::to_string(FileSystemBytes(root_.path())))));
}

}  // namespace
}  // namespace rutile::server
