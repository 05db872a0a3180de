#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "bench/load/h2_client.h"
#include "bench/load/workload.h"

namespace rutile::bench {

// The kind of server under load, and the API that is used.
enum class TargetKind : std::uint8_t {
  kRawUnary,  // RawPut, RawGet and RawScan on Rutile or another TiKV-compatible server.
  kRawBatch,  // The same requests inside a BatchCommands stream.
  kEtcd,      // Put and linearizable Range of etcd's v3 API.
};

struct TargetOptions {
  TargetKind kind = TargetKind::kRawUnary;
  // Addresses as "host:port". For a raw target these are seeds from which the cluster is
  // discovered. For etcd, list all members with the leader first, because the first one is used for
  // as long as it responds.
  std::vector<std::string> endpoints = {};
  // The maximum number of requests in one BatchCommands message.
  std::size_t batch = 64;
  // An operation is retried until this much time has passed since its start.
  Duration op_timeout = Seconds(10);
  bool is_low_priority = false;  // Only raw targets have priorities.
};

// The delay before a failed request is retried.
constexpr Duration kBackoff = Milliseconds(10);

// The callback of an operation. `found` is false if a get or scan returned nothing.
using OpDone = std::function<void(const Status& status, bool found)>;

// A client for the system under test. It retries operations that reach the wrong server or an
// unavailable one, so a put may be executed twice.
//
// Not thread-safe: used on the thread that calls H2Client::Poll.
class Target {
 public:
  virtual ~Target() = default;
  // Discovers the cluster. Polls the client until that succeeds, or fails after `op_timeout`.
  virtual Status Connect() = 0;
  // Starts an operation, copying what it needs from `op`. `done` runs from a Poll().
  virtual void Start(const Op& op, OpDone done) = 0;
  // Returns the total number of retries so far.
  virtual std::uint64_t retries() const = 0;
};

// Creates the target for `options.kind`. Returns kInvalidArgument if there is no endpoint or the
// batch size is 0. `client` must outlive the target.
Result<std::unique_ptr<Target>> NewTarget(const TargetOptions& options, H2Client& client);

std::unique_ptr<Target> NewRawTarget(const TargetOptions& options, H2Client& client);
std::unique_ptr<Target> NewEtcdTarget(const TargetOptions& options, H2Client& client);

}  // namespace rutile::bench
