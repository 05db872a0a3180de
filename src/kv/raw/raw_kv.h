#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/entry_limits.h"
#include "base/key_range.h"
#include "base/live.h"
#include "base/status.h"
#include "base/task.h"
#include "codec/api_version.h"
#include "codec/keys.h"
#include "env/env.h"
#include "kv/bulk/write_hold.h"
#include "store/region/region_error.h"
#include "store/region_access.h"

namespace rutile::kv {

class TimestampedWrites;
class TxnScheduler;

using codec::RawCf;

// The node's limits on raw requests.
struct RawLimits {
  Live<std::size_t> max_key_bytes = std::size_t{8} << 10;
  Live<std::size_t> max_value_bytes = kEntryCeilingBytes;
  Live<bool> allow_empty_values = true;
  Live<std::uint32_t> max_scan_limit = UINT32_MAX;  // Pairs per scan.
  Live<bool> keeps_history = false;                 // See kv/changes/raw_history.h.
};

// The reply to a raw call: a result, a region error, or a Status whose message is meant for the
// user (an invalid argument, or corrupt stored data).
template <class T>
using RawReply = std::variant<T, store::RegionError, Status>;
template <class T>
using RawDone = UniqueFunction<void(RawReply<T>)>;

struct KeyValue {
  std::string key = {};
  std::string value = {};
};

struct RawPair {
  std::string key = {};
  std::string value = {};
  std::uint64_t ttl_seconds = 0;  // Zero means that it never expires.
};

// The range of a scan, as the protocol defines it. A forward scan covers [start, end), and a
// reverse scan covers [end, start) in descending order. An empty boundary means unbounded.
struct RawRange {
  std::string start = {};
  std::string end = {};
};

struct RawScanOptions {
  std::uint32_t limit = 0;
  bool key_only = false;
  bool reverse = false;
};

// Receives the pairs of a scan, so that they can go from the engine into the response with a single
// copy. One thread at a time calls it.
class RawPairSink {
 public:
  virtual ~RawPairSink() = default;
  // The views are valid only during the call.
  virtual void Add(std::string_view key, std::string_view value) = 0;
  // Discards all pairs so far, because the scan has failed.
  virtual void Clear() = 0;
};

struct RawCompareAndSwap {
  std::string key = {};
  std::optional<std::string> expected = {};  // nullopt means that the key must be absent.
  std::string value = {};
  std::uint64_t ttl_seconds = 0;
  bool delete_key = false;
};

struct RawTtl {
  bool found = false;
  std::uint64_t seconds = 0;  // Zero means that it never expires.
};

struct RawChecksum {
  std::uint64_t crc64_xor = 0;  // The XOR of each pair's CRC-64/XZ of key and value.
  std::uint64_t pairs = 0;
  std::uint64_t bytes = 0;  // The total size of keys and values.
};

// The result of a call that returns no data.
struct Done {};

// The raw (non-transactional) API of one store. It validates arguments, encodes values, and turns
// each call into a command or a read of the region that the header names. Operations are
// linearizable per key, and the empty key is a valid key. As in TiKV, a TTL counts from the start
// of the current second. An expired value reads as absent, until ExpiryWorker removes it.
//
// In API V2, keys are memcomparable-encoded in the engine and the Raft log, like region boundaries.
// Callers pass and receive keys as clients send them. In V2 they must have checked that all keys
// and range boundaries are in raw mode.
//
// In API V1, the long values of transactions lie between the raw keys. No raw write touches them.
// The column families other than RawCf::kDefault hold nothing else, and have no history.
//
// Thread-safe. `done` runs exactly once, possibly before the call returns.
class RawKv {
 public:
  // Everything that is referenced outlives the object. Without `timestamped_writes` there is no
  // history, and `transactions` must be null, which means that the store serves none.
  RawKv(store::RegionAccess& store, const Clock& clock, const RawLimits& limits,
        codec::ApiVersion api = codec::ApiVersion::kV1,
        TimestampedWrites* timestamped_writes = nullptr, TxnScheduler* transactions = nullptr)
      : store_(store),
        clock_(clock),
        limits_(limits),
        api_(api),
        timestamped_writes_(timestamped_writes),
        transactions_(transactions) {}

  void Get(const store::RequestHeader& header, std::string key,
           RawDone<std::optional<std::string>> done, RawCf cf = RawCf::kDefault);
  // Returns the keys that exist, in request order.
  void BatchGet(const store::RequestHeader& header, std::vector<std::string> keys,
                RawDone<std::vector<KeyValue>> done, RawCf cf = RawCf::kDefault);
  void Put(const store::RequestHeader& header, std::vector<RawPair> pairs, RawDone<Done> done,
           RawCf cf = RawCf::kDefault);
  void Delete(const store::RequestHeader& header, std::vector<std::string> keys, RawDone<Done> done,
              RawCf cf = RawCf::kDefault);
  // Deletes [start, end), which must lie in the region. With history, or among transactional keys,
  // it deletes key by key, which is not atomic, and fails with Undetermined if it has deleted only
  // a part.
  void DeleteRange(const store::RequestHeader& header, std::string start, std::string end,
                   RawDone<Done> done, RawCf cf = RawCf::kDefault);
  // Scans the ranges in order, each clipped to the region and limited to `options.limit` pairs. A
  // range whose boundaries are in the wrong order is empty. When `done` runs, `sink` has all the
  // pairs, or none if the scan has failed.
  void Scan(const store::RequestHeader& header, std::vector<RawRange> ranges,
            RawScanOptions options, std::unique_ptr<RawPairSink> sink, RawDone<Done> done,
            RawCf cf = RawCf::kDefault);
  void GetTtl(const store::RequestHeader& header, std::string key, RawDone<RawTtl> done,
              RawCf cf = RawCf::kDefault);
  void CompareAndSwap(const store::RequestHeader& header, RawCompareAndSwap request,
                      RawDone<store::CommandResult> done, RawCf cf = RawCf::kDefault);
  void Checksum(const store::RequestHeader& header, std::vector<RawRange> ranges,
                RawDone<RawChecksum> done);

  // Returns kInvalidArgument if the limits do not allow writing this pair.
  Status CheckValue(std::string_view key, std::string_view value) const;
  void SetLimits(const RawLimits& limits) { limits_ = limits; }
  // Returns whether the setting is on. Writes then get timestamps if the cluster version allows it.
  bool keeps_history() const;
  const store::RegionAccess& regions() const { return store_; }
  // Returns the hold through which all raw writes pass.
  WriteHold& hold() { return hold_; }

 private:
  class RangeDeletion;

  Status CheckKey(std::string_view key) const;
  // Returns zero while the cluster time is unknown. Requests that depend on it are then retried.
  std::uint64_t NowSeconds() const { return clock_.ExpirySeconds(); }
  // Returns the expiry, in Unix seconds, of a value written now, or zero for a TTL of zero.
  std::uint64_t ExpiryOf(std::uint64_t ttl_seconds) const;
  bool IsEncoded() const { return api_ == codec::ApiVersion::kV2; }
  // Returns keys in the form in which they are stored. An empty (unbounded) boundary stays empty.
  std::string EncodeForStorage(std::string key) const;
  std::vector<RawRange> EncodeForStorage(std::vector<RawRange> ranges) const;
  // Keeps transactions from writing values into the sorted `ranges` between a check and a proposal.
  // The result stops those on this store, and the term and the epoch that it sets in `header` those
  // on others. Returns null if one is in progress.
  std::shared_ptr<const std::vector<KeyRange>> TryFence(std::vector<KeyRange> ranges,
                                                        store::RequestHeader* header);
  // Proposes mutations of single keys, unless one of them would replace a transactional value.
  template <class T>
  void Write(const store::RequestHeader& header, std::vector<store::Mutation> mutations,
             RawDone<T> done);
  // Keeps `fence` until the store has queued the command.
  template <class T>
  void Propose(const store::RequestHeader& header, std::vector<store::Mutation> mutations,
               RawDone<T> done, std::shared_ptr<const std::vector<KeyRange>> fence = nullptr);
  // Runs `read(view)` and passes its reply to `done`. A `read` that may take long returns an
  // optional reply. If that is nullopt, its time slice is over and it runs again. So it does if it
  // was interrupted.
  template <class T, class F>
  void Read(const store::RequestHeader& header, RawDone<T> done, F read);
  // Fails an invalid request with `reason`, unless there is a region error. That takes precedence,
  // because client-java treats any response without a region error as coming from the leader.
  template <class T>
  void Reject(const store::RequestHeader& header, Status reason, RawDone<T> done);

  store::RegionAccess& store_;
  const Clock& clock_;
  RawLimits limits_;
  const codec::ApiVersion api_;
  TimestampedWrites* const timestamped_writes_;
  TxnScheduler* const transactions_;
  WriteHold hold_;
};

}  // namespace rutile::kv
