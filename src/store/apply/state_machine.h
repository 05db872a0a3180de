#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/check.h"
#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "engine/kv_engine.h"
#include "store/apply/blocking_step.h"
#include "store/apply/command.h"
#include "store/region/region_error.h"

namespace rutile::store {

// A key range [begin, end) of one column family that belongs to one Raft group.
struct DataRange {
  engine::ColumnFamily family = engine::ColumnFamily::kDefault;
  std::string begin = {};
  std::string end = {};
};

// The outcome of a write, as reported to its caller.
using WriteOutcome = std::variant<CommandResult, RegionError>;
using WriteDone = UniqueFunction<void(WriteOutcome)>;

// Collects the changes of a state machine. They are written to the engine atomically with the
// applied position, so that no entry is ever applied twice or skipped. It is used on the apply
// executor.
class ApplyBatch {
 public:
  virtual ~ApplyBatch() = default;
  virtual engine::WriteBatch& changes() = 0;
  // Reads `key` with all earlier entries applied. It does not see the current entry's own
  // changes().
  virtual Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                                 std::string_view key) = 0;
  // Decides whether the entry can go on after Get() has failed with `error`, and returns `error` if
  // not. `unknown` has the keys whose new contents depend on the read. They become unreadable until
  // a peer has restored them.
  virtual Status ContinueDespite(Status error, const std::optional<DataRange>& /*unknown*/) {
    return error;
  }
  // Adds a step that runs after StateMachine::Apply() has returned, and before any of the current
  // entry's changes() are written and its proposal completes. Steps run in the order of the calls.
  virtual void Defer(BlockingStep /*step*/) {
    RUTILE_CHECK(false, "this batch cannot run blocking steps");
  }
  // Deletes [begin, end), which may have any size. An entry that deletes large ranges should put no
  // keys, or it blocks the apply executor.
  virtual Status DeleteRange(engine::ColumnFamily family, std::string begin, std::string end) {
    changes().DeleteRange(family, std::move(begin), std::move(end));
    return {};
  }
  // Declares that this batch changes region metadata. See RegionMetadataCache.
  virtual void RecordMetadataChange() {}
};

// Applies the commands in a Raft group's log. It must be deterministic: the same entries applied to
// the same state give the same state on every replica. Methods run on the group's apply executor
// unless stated otherwise.
class StateMachine {
 public:
  virtual ~StateMachine() = default;
  // Applies one command. An invalid command changes nothing and returns a RegionError; it never
  // stops the group. A failed Status means that the engine could not be read, and stops apply.
  virtual Result<WriteOutcome> Apply(LogId id, std::string_view command, ApplyBatch& batch) = 0;
  // Adds the keys of the default CF that Apply() may read for `command`, so that they can be loaded
  // beforehand. This is only a hint, and must be cheap for a command that reads none.
  virtual void ListReads(std::string_view /*command*/, std::vector<std::string>* /*keys*/) const {}
  // Returns the key ranges that a snapshot of `region` consists of. Any thread.
  virtual std::vector<DataRange> Ranges(const Region& region) const = 0;
  // Reloads the in-memory state from the engine. It is called at startup, and after a snapshot
  // install, a split or a merge step.
  virtual Status Load(engine::KvEngine& engine) = 0;
  // Reports that a snapshot has replaced the data, so entries were skipped. Load() follows.
  virtual void OnSnapshotInstalled() {}
  // Prepares a split into `regions`, the last of which keeps this group's id. It copies any state
  // that is not stored by key range to each child. Returns an error if the region cannot be split
  // now. Otherwise Load() follows.
  virtual Result<std::optional<RegionError>> Split(const std::vector<Region>& /*regions*/,
                                                   ApplyBatch& /*batch*/) {
    return std::optional<RegionError>();
  }
  // Returns an error if the region can neither prepare nor commit a merge now.
  virtual std::optional<RegionError> CheckMergeAllowed() const { return std::nullopt; }
  // Takes over the state of `source` that is not stored by key range. Load() follows.
  virtual Status CommitMerge(const Region& /*source*/, ApplyBatch& /*batch*/) { return {}; }
};

}  // namespace rutile::store
