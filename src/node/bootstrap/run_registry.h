#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "env/env.h"
#include "node/bootstrap/identity.h"
#include "node/bootstrap/run_history.h"

namespace rutile::node {

// The file RUNS. It is first written after the store has been opened.
struct RunRecord {
  // These repeat IDENTITY, so that a lost one can be restored.
  ClusterId cluster = {};
  StoreId store = {};
  std::string name = {};
  // The cluster id is random, so no other founding can have the same one.
  bool has_random_id = false;
  RunHistory history = {};
  std::map<StoreId, RunMark> peers = {};  // The latest mark of each other store.

  friend bool operator==(const RunRecord&, const RunRecord&) = default;
};

// Load and Save fail with the errors of CheckedFile.
Result<RunRecord> LoadRunRecord(FileSystem& files);
Status SaveRunRecord(FileSystem& files, const RunRecord& record);
bool HasRunRecord(FileSystem& files);
Status RemoveRunRecord(FileSystem& files);

// Returns the record that a node continues with: the saved one, or else a new one that includes
// what FOUNDING says. A damaged file is not evidence of a stale copy, so its replacement covers all
// marks from before the wall time `now_ms`.
Result<RunRecord> LoadOrBeginRunRecord(FileSystem& files, const Identity& identity,
                                       std::uint64_t now_ms);

// Keeps a running node's RunRecord, and recognizes stale copies of other nodes' directories.
//
// A node sends its history to other nodes in an "introduction", and only after that history is
// durable. So the original directory always covers every mark that any node has seen of it.
//
// Save() blocks, and only one thread at a time may call it. The other methods are thread-safe.
class RunRegistry {
 public:
  // `files` outlives the object. `run` is a random id of this process.
  RunRegistry(FileSystem& files, RunRecord record, std::uint64_t run);

  // Writes the file if anything has changed. The first call that succeeds begins the run. Later
  // ones advance its sequence number if `advance` is set.
  Status Save(bool advance);

  // Null until there is a durable history. The pointer changes whenever the contents do.
  std::shared_ptr<const std::string> introduction() const;
  // Checks and records the introduction of another store. Fails with kFailedPrecondition if that
  // store runs on a stale copy.
  Status Admit(StoreId store, std::string_view introduction);
  // Reserves a store id for a founder's directory, unless a mark of that store is known.
  void Reserve(StoreId store, std::uint64_t directory);

  // Returns the latest mark of another store, if one is known.
  std::optional<RunMark> LastSeen(StoreId store) const;
  // Returns whether this node's own history covers `mark`.
  bool Covers(const RunMark& mark) const;
  bool has_random_id() const;

 private:
  void UpdateIntroduction() REQUIRES(mutex_);

  FileSystem& files_;
  const std::uint64_t run_;
  mutable Mutex mutex_;
  RunRecord record_ GUARDED_BY(mutex_);       // Its history is durable.
  bool is_dirty_ GUARDED_BY(mutex_) = false;  // `record_` has unsaved changes.
  std::shared_ptr<const std::string> introduction_ GUARDED_BY(mutex_);
};

}  // namespace rutile::node
