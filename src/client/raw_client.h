#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "client/channel.h"
#include "codec/api_version.h"
#include "env/env.h"

namespace rutile::client {

class KnownCluster;

// Selects the cluster, and sets the timeouts and size limits of a RawClient.
struct RawClientOptions {
  std::vector<std::string> endpoints = {};  // Placement addresses, as "host:port".
  // The time limit of an operation, including retries. If an operation needs several requests, as a
  // large batch or a long scan does, the limit applies to each request. Neither this limit nor the
  // next counts the time in which a large transfer makes progress.
  Duration timeout = Seconds(10);
  // The time limit of one attempt, and the bounds of the exponential backoff between attempts.
  Duration attempt_timeout = Seconds(5);
  Duration backoff_min = Milliseconds(10);
  Duration backoff_max = Milliseconds(500);
  // Whether a put or delete is retried after an attempt got no response. It may then execute twice
  // and overwrite what another client wrote in between.
  bool repeat_writes = true;
  // Spreads reads round-robin over all peers of a region. They still see every write that was
  // acknowledged before they began.
  bool follower_reads = false;
  // The API version that the cluster was started with.
  codec::ApiVersion api = codec::ApiVersion::kV1;
  std::uint32_t keyspace = 0;  // The keyspace that this client uses. API V2 only.
  // The limits of one request of a batch. A single larger pair is sent alone. A request becomes one
  // Raft log entry, which is limited to 8 MiB by default in both Rutile and TiKV.
  std::size_t batch_pairs = 65'536;
  std::size_t batch_bytes = std::size_t{7} << 20;
  // The approximate size of one page of a scan or batch read. The number of pairs per page is
  // estimated from earlier pages, so a page is larger if its values are much larger than theirs.
  std::size_t page_bytes = std::size_t{1} << 20;
  std::shared_ptr<KnownCluster> known = {};  // It is internal, and set by Client.
  // Whether the requests of a batch write shrink to what the link carries in about a second. Pairs
  // that fit into `batch_bytes` are then no longer certain to be written atomically.
  bool adaptive_batches = false;
};

// Controls which pairs of a range a scan returns.
struct ScanOptions {
  static constexpr std::uint32_t kNoLimit = 0xffffffff;

  std::uint32_t limit = 100;  // The maximum number of pairs.
  bool reverse = false;       // Scans in descending key order.
  bool key_only = false;      // Returns empty values.
};

class RawCore;

// Reads a key range page by page, in order, and holds at most one page in memory. Each page shows
// the data at the time it is read, so a scan is not a snapshot. Created by RawClient::OpenScan().
//
// Only one call may be in progress at a time.
class RawScan {
 public:
  using Pair = std::pair<std::string, std::string>;
  using Done = std::function<void(Result<std::vector<Pair>>)>;

  ~RawScan();
  // Reads the next page. An empty page marks the end of the scan. After an error, the next call
  // reads the same page again.
  void Next(Done done);

 private:
  friend class RawClient;
  class State;
  explicit RawScan(std::shared_ptr<State> state);

  const std::shared_ptr<State> state_;  // Shared with the call in progress.
};

// A client for raw keys. It locates the region of each key, sends the request to the region's
// leader, and retries where that is safe.
//
// A write that fails with kDeadlineExceeded may have been executed. After any other error it was
// not, except that the earlier requests of a batch or DeleteRange may have succeeded; the error of
// a batch says for which keys. The client retries puts and deletes (see repeat_writes), but not a
// CompareAndSwap that may have been executed.
//
// Operations on a single key are linearizable, also when mixed with CompareAndSwap. For that,
// writes ask TiKV for its atomic mode (`for_cas`), which is somewhat slower.
//
// Thread-safe. `done` runs on a thread of a channel or of the executor, and must not block.
// Operations in progress continue after the client is destroyed; see Close().
class RawClient {
 public:
  using Pair = std::pair<std::string, std::string>;
  template <class T>
  using Done = std::function<void(Result<T>)>;
  using StatusDone = std::function<void(Status)>;

  // `executor` runs the backoff timers. It and `clock` must outlive the client and all its
  // operations.
  RawClient(const RawClientOptions& options, Connect connect, const Clock& clock,
            Executor& executor);
  ~RawClient();

  // Reads the value of `key`. The result is nullopt if the key does not exist.
  void Get(std::string key, Done<std::optional<std::string>> done);
  // Reads the remaining TTL of `key`, in seconds. The result is zero if the key never expires, and
  // nullopt if it does not exist.
  void GetTimeToLive(std::string key, Done<std::optional<std::uint64_t>> done);
  // Writes a pair that expires after `ttl_seconds`. Zero means that it never expires.
  void Put(std::string key, std::string value, std::uint64_t ttl_seconds, StatusDone done);
  // Writes the pairs in key order. If a key occurs more than once, its last value wins. Pairs of
  // one region that fit into one request (see batch_bytes) are written atomically, and the requests
  // are sent sequentially.
  void BatchPut(std::vector<Pair> pairs, StatusDone done);
  // Reads the keys and returns the pairs that exist, in key order.
  void BatchGet(const std::vector<std::string>& keys, Done<std::vector<Pair>> done);
  void Delete(std::string key, StatusDone done);
  // Deletes the keys, with the same order and atomicity as BatchPut().
  void BatchDelete(const std::vector<std::string>& keys, StatusDone done);
  // Deletes the keys in [start, end), region by region. An empty `end` is unbounded.
  void DeleteRange(const std::string& start, const std::string& end, StatusDone done);
  // Reads [start, end) in ascending order or, with `options.reverse`, [end, start) in descending
  // order. An empty bound is unbounded.
  void Scan(const std::string& start, const std::string& end, ScanOptions options,
            Done<std::vector<Pair>> done);
  // Like Scan(), but reads page by page, for ranges that do not fit into memory.
  std::unique_ptr<RawScan> OpenScan(const std::string& start, const std::string& end,
                                    const ScanOptions& options);

  // The result of a CompareAndSwap: whether it wrote, and the previous value if the key existed.
  struct Swapped {
    bool swapped = false;
    std::optional<std::string> previous = {};
  };
  // Writes `value` if the current value equals `expected`. An `expected` of nullopt requires that
  // the key does not exist.
  void CompareAndSwap(std::string key, std::optional<std::string> expected, std::string value,
                      Done<Swapped> done);

  // Closes the client, and must be the last call. `done` runs, on any thread, once all scans are
  // destroyed and all operations have finished, which the operation timeout bounds.
  void Close(std::function<void()> done);

 private:
  // Returns the keys encoded for requests, sorted and without duplicates.
  std::vector<std::string> EncodeAndSort(const std::vector<std::string>& keys) const;

  // Shared with the requests in progress. It does not change until Close().
  std::shared_ptr<RawCore> core_;
};

}  // namespace rutile::client
