#include "client/grpc/proxy_finder.h"

#include <gtest/gtest.h>

#include <set>

#include "env/sim/sim_clock.h"
#include "env/sim/world.h"

namespace rutile::client {
namespace {

class ProbedChannel final : public Channel {
 public:
  explicit ProbedChannel(bool works) : works_(works) {}
  void Call(std::string, std::string, Duration, Callback done) override {
    done(works_ ? Status() : Status(Code::kIoError, "unreachable"), {});
  }

 private:
  const bool works_;
};

TEST(ProxyFinder, UsesAProxyOnlyWhileItIsTheOnlyPathThatWorks) {
  sim::World world(1);
  const sim::SimClock clock(world);
  KnownCluster cluster;
  cluster.SetMembers({"a", "b", "c"});
  std::set<std::string> working;
  ProxyFinder finder(cluster, clock, [&](const ProxyFinder::Proxy& proxy, const std::string&) {
    return std::make_unique<ProbedChannel>(working.contains(proxy.value_or("direct")));
  });
  // Makes a few calls to "a", and returns the path of the last one.
  const auto settle = [&](const std::set<std::string>& paths) {
    working = paths;
    std::string path;
    for (int call = 0; call < 3; ++call) {
      world.RunFor(Seconds(1));
      path = finder.Find("a").value_or("direct");
      if (!working.contains(path)) finder.Check("a");
    }
    return path;
  };
  EXPECT_EQ(settle({"c"}), "c");
  EXPECT_EQ(settle({"b"}), "b");
  EXPECT_EQ(settle({}), "direct");
  EXPECT_EQ(settle({"b"}), "b");
  EXPECT_EQ(settle({"b", "direct"}), "direct");
}

}  // namespace
}  // namespace rutile::client
