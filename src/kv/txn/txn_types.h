#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/status.h"
#include "base/task.h"
#include "mvcc/inspect.h"
#include "mvcc/scanner.h"
#include "store/region/region_error.h"

namespace rutile::kv {

// The reply to a transactional call: a result, a region error, or a Status whose message is meant
// for the user (an invalid argument, or MVCC records that contradict each other).
template <class T>
using TxnReply = std::variant<T, store::RegionError, Status>;
template <class T>
using TxnDone = UniqueFunction<void(TxnReply<T>)>;

// The arguments of a scan, as the protocol defines them.
//
// A forward scan covers [start, end). `start` must be in the region, and an empty `end` is
// unbounded. A reverse scan covers [end, start) in descending order. Its `start` must be in the
// region or equal to the region's end key, which an empty `start` also stands for.
struct TxnScan {
  std::string start = {};
  std::string end = {};
  std::uint32_t limit = 0;  // Both pairs and locks count toward the limit.
  bool key_only = false;
  bool reverse = false;
  std::uint32_t sample_step = 0;  // See mvcc::Scanner::Options.
  // If this is set, it receives the pairs before the first lock or newer record, and the reply has
  // only the items after them. The caller must discard these pairs if the scan fails, and keep the
  // sink alive until the reply.
  mvcc::PairSink* sink = nullptr;
};

// The pairs that a read found and the locks or newer records that it met instead.
using TxnItems = std::vector<mvcc::Scanner::Item>;

// A write that a pipelined transaction has flushed.
struct FlushedKey {
  std::string key = {};
  std::optional<std::string> value = {};  // A deletion has no value.
};

// A key with all its MVCC records.
struct InspectedKey {
  std::string key = {};
  mvcc::KeyRecords records = {};
};

// These are the results of calls that return no data.
struct Walked {};
struct RangeRemoved {};
struct FlashbackDone {};

}  // namespace rutile::kv
