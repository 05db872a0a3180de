#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/time.h"
#include "client/raw_client.h"
#include "env/sim/world.h"
#include "sim/checkers/linearizability.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// Simulated clients that read and write a few raw keys through the client library. Each client
// makes one call at a time. The workload records the history of every key, and Check() tests it for
// linearizability. Not thread-safe: it runs in the events of the simulated world.
class RegisterWorkload {
 public:
  struct Options {
    std::size_t clients = 4;
    std::size_t keys = 3;
    Duration max_think = Milliseconds(20);   // The maximum pause between calls.
    Duration max_one_way = Milliseconds(1);  // The maximum client-to-node delay.
    Duration timeout = Seconds(2);  // Per attempt. After a timeout, the outcome is unknown.
    std::uint64_t read_percent = 50;
    std::size_t value_bytes = 16;  // A minimum. Larger values produce snapshots with many chunks.
    bool follower_reads = false;   // Followers serve reads too.
    // The percentage of calls that write a new key or read one of those keys. These keys form a
    // set, in which every acknowledged write must be present at the end.
    std::uint64_t fresh_percent = 20;
    // If it is not zero, some values of the registers are sent with up to this much padding. The
    // history has them without it.
    std::size_t max_padding_bytes = 0;
  };

  // The minimum attempt timeout after RelaxTimeouts().
  static constexpr Duration kRelaxedTimeout = Seconds(2);

  // `world` and `cluster` must outlive the workload, which must not be destroyed before the world
  // has stopped.
  RegisterWorkload(World& world, Cluster& cluster, const Options& options);
  ~RegisterWorkload();
  RegisterWorkload(const RegisterWorkload&) = delete;
  RegisterWorkload& operator=(const RegisterWorkload&) = delete;

  void Start();
  // Raises the attempt timeout to at least kRelaxedTimeout. In a cluster that is configured to be
  // slow, clients that retry before their request is served would overload it forever.
  void RelaxTimeouts() { is_relaxed_ = true; }
  // Switches to the keys that start at "key-<first>" and are numbered consecutively.
  void MoveTo(std::uint64_t first) { first_key_ = first; }
  // Starts no more calls. Calls in flight finish or time out.
  void Stop() { stopped_ = true; }
  bool is_idle() const { return in_flight_ == 0; }
  // Returns the most recent error of any call, or an empty string.
  const std::string& last_failure() const { return last_failure_; }
  // Returns the number of calls that got a response.
  std::uint64_t completed() const { return completed_; }
  // Returns the highest latency, including retries, among the completed calls that began after
  // ResetMaxLatency().
  Duration max_latency() const { return max_latency_; }
  void ResetMaxLatency();
  // Returns the age of the oldest call in flight that began after ResetMaxLatency().
  Duration oldest_call_age() const;

  // Returns the calls by key, in the order in which they ended.
  const std::map<std::string, std::vector<RegisterCall>>& history() const { return history_; }
  std::size_t clients() const { return options_.clients; }
  // Returns the key and value of every acknowledged write to the set.
  const std::map<std::string, std::string>& acknowledged() const { return acknowledged_; }

  // Returns all violations: histories that are not linearizable, and unexpected errors.
  std::vector<std::string> Check() const;

 private:
  struct Client;

  std::unique_ptr<client::RawClient> NewRawClient(Client& client, Duration timeout);
  void Begin(Client& client);
  void BeginFresh(Client& client);
  // Adds the padding that follows from the value itself.
  std::optional<std::string> Padded(std::optional<std::string> value) const;
  // Removes the padding. A value with the wrong one is changed so that it matches no write.
  std::optional<std::string> Unpadded(std::optional<std::string> stored) const;
  void Attempt(Client& client);
  void OnWritten(Client& client, const Status& status);
  void OnFailed(Client& client, const Status& status);
  void Finish(Client& client, bool answered);
  void Retry(Client& client);
  void ScheduleNextCall(Client& client);

  World& world_;
  const Options options_;
  SeededRandom random_;
  ClientNetwork network_;
  std::vector<std::unique_ptr<Client>> clients_;
  std::map<std::string, std::vector<RegisterCall>> history_;  // By key.
  std::vector<std::string> fresh_;  // The keys of the set whose write has at least begun.
  std::map<std::string, std::string> acknowledged_;
  std::vector<std::string> problems_;
  std::string last_failure_;
  std::uint64_t first_key_ = 0;
  std::uint64_t next_value_ = 1;
  std::uint64_t completed_ = 0;
  std::size_t in_flight_ = 0;
  bool is_relaxed_ = false;
  bool stopped_ = false;
  Duration max_latency_ = {};
  Duration measured_since_ = {};
};

// Simulated clients that request timestamps from the TSO and check that timestamps never repeat and
// never go back. Not thread-safe: it runs in the events of the simulated world.
class TimestampWorkload {
 public:
  struct Options {
    std::size_t clients = 2;
    Duration max_think = Milliseconds(20);
    Duration max_one_way = Milliseconds(1);
    Duration timeout = Seconds(1);
  };
  TimestampWorkload(World& world, Cluster& cluster, const Options& options);

  void Start();
  void Stop() { stopped_ = true; }
  std::uint64_t completed() const { return completed_; }
  std::vector<std::string> Check() const;

 private:
  struct Client {
    std::size_t target = 0;     // The node that gets the next request.
    std::uint64_t attempt = 0;  // Identifies the current request, to recognize late responses.
    // The highest timestamp that any client had when the request was sent.
    std::uint64_t floor = 0;
  };

  void SendRequest(std::size_t index);
  void OnResponse(std::size_t index, std::uint64_t attempt, std::uint32_t count,
                  const Result<placement::Timestamp>& response);

  World& world_;
  Cluster& cluster_;
  const Options options_;
  SeededRandom random_;
  std::vector<Client> clients_;
  std::map<std::uint64_t, std::uint64_t> granted_;  // Maps each granted range's last to its first.
  std::uint64_t highest_ = 0;
  std::vector<std::string> problems_;
  std::uint64_t completed_ = 0;
  bool stopped_ = false;
};

}  // namespace rutile::sim
