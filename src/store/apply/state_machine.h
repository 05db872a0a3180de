#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "engine/kv_engine.h"
#include "store/apply/command.h"
#include "store/region/region_error.h"

namespace rutile::store {

// A part of the engine that belongs to one group: [begin, end) of a family.
struct DataRange {
  engine::Family family = engine::Family::kDefault;
  std::string begin = {};
  std::string end = {};
};

// How a write ended, for the one who asked for it.
using WriteOutcome = std::variant<CommandResult, RegionError>;
using WriteDone = UniqueFunction<void(WriteOutcome)>;

// Where a state machine puts its changes. They reach the engine together with the position in the
// log that they bring it to, so that no entry is ever applied twice or left out.
class ApplyBatch {
 public:
  virtual ~ApplyBatch() = default;
  virtual engine::WriteBatch& changes() = 0;
  // Reads with all entries before the current one applied. (What the current entry itself has put
  // into changes() is not seen.)
  virtual Result<std::optional<std::string>> Get(engine::Family family, std::string_view key) = 0;
  // Deletes [begin, end), of any size: what one batch cannot hold goes before the current entry, in
  // writes of its own.
  virtual Status DeleteRange(engine::Family family, std::string begin, std::string end) {
    changes().DeleteRange(family, std::move(begin), std::move(end));
    return {};
  }
  // The changes have, or will have, some of the region's marks: see MarksCache.
  virtual void NoteMarks() {}
};

// What the commands in a group's log mean. Deterministic: the same entries from the same state give
// the same state on every replica. Runs on the group's apply executor only, except for what an
// implementation says otherwise.
class StateMachine {
 public:
  virtual ~StateMachine() = default;
  // A command that does not make sense changes nothing and gives an error; it never fails the
  // group. A failed Status means that the engine could not be read: the node must stop.
  virtual Result<WriteOutcome> Apply(LogId id, std::string_view command, ApplyBatch& batch) = 0;
  // What a snapshot of the group consists of, when `region` is its descriptor. Any thread.
  virtual std::vector<DataRange> Ranges(const Region& region) const = 0;
  // Reads from the engine whatever it keeps in memory: at start and after a snapshot was installed.
  virtual Status Load(engine::KvEngine& engine) = 0;
  // The region is about to become `parts`, of which the last is this group's. Whatever of it is not
  // in ranges of keys goes to each of the others, too. Returns why it cannot be cut now, if there
  // is a reason; Load() follows when it was.
  virtual Result<std::optional<RegionError>> Split(const std::vector<Region>& /*parts*/,
                                                   ApplyBatch& /*batch*/) {
    return std::optional<RegionError>();
  }
  // Why the region can be neither frozen nor absorb another now, if there is a reason.
  virtual std::optional<RegionError> ObstacleToMerge() const { return std::nullopt; }
  // Takes over what `source` has outside of its ranges of keys. Load() follows.
  virtual Status Absorb(const Region& /*source*/, ApplyBatch& /*batch*/) { return {}; }
};

}  // namespace rutile::store
