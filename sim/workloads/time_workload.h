#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "base/time.h"
#include "client/raw_client.h"
#include "sim/cluster/client_network.h"

namespace rutile::sim {

// Checks that a minority of wrong clocks changes nothing that lasts. It writes and reads keys with
// TTLs, and watches the cluster time, the TSO's limit and the GC safe point on every node.
//
// The other clocks drift and jump a little too, so the true time is an interval. It contains their
// wall clocks, and its ends advance like the slowest and the fastest monotonic clock.
//
// Not thread-safe: it runs in the events of the simulated world.
class TimeWorkload {
 public:
  // The references must outlive it, and no event may run after it is destroyed. `wrong_clocks` has
  // the nodes whose wall clocks do not count.
  TimeWorkload(World& world, Cluster& cluster, const std::set<std::size_t>& wrong_clocks);

  void Start();
  void StopClient() { stopped_ = true; }
  // Checks that the time has not stayed behind. REQUIRES: the cluster has recovered.
  void CheckCaughtUp();

  std::uint64_t reads() const { return reads_; }
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  // An acknowledged key, and the bounds of its expiry. All times count from the Unix epoch.
  struct ExpiringKey {
    std::string key = {};
    Duration earliest = {};
    Duration latest = {};
  };

  void Poll();
  void CheckNotAhead(std::size_t node, std::string_view what, std::uint64_t ms, Duration tolerance);
  void ScheduleCall();
  void Write();
  void Read(const ExpiringKey& written);
  void Report(const std::string& what);

  World& world_;
  Cluster& cluster_;
  const std::set<std::size_t>& wrong_clocks_;
  SeededRandom random_;
  ClientNetwork network_;
  client::RawClient client_;
  Duration earliest_;  // The two ends of the true time.
  Duration latest_;
  std::vector<Instant> polled_at_;  // The monotonic clock of each node at the last poll.
  std::vector<ExpiringKey> keys_;
  std::uint64_t writes_ = 0;
  std::uint64_t reads_ = 0;
  std::vector<std::string> problems_;
  bool stopped_ = false;
};

}  // namespace rutile::sim
