#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/state_machine.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {

// Puts a received snapshot in the place of what the engine has of the region, in steps, so that
// others have their turn in between.
//
// Until Finish() the engine holds a mixture under the old applied position. A crash in between is
// repaired at start: the log says that it begins after the snapshot, the engine is behind that, so
// the install is repeated from the file, which stays until the result is durable.
class SnapshotInstall {
 public:
  // `held` is what the region may have in the engine. The references must outlive the install.
  static Result<std::unique_ptr<SnapshotInstall>> Begin(engine::KvEngine& engine, FileSystem& files,
                                                        RegionId region, LogId id,
                                                        const std::vector<DataRange>& held);

  // Writes the next records, up to about `bytes`. True: there are more.
  Result<bool> WriteSome(std::size_t bytes);
  // What is left after that is in tables. Blocking: first all that was written before becomes
  // durable. Else a crash could leave their records among data from when the keys still belonged to
  // another region, which would apply its log to that once more.
  bool has_tables() const { return !reader_.tables().empty(); }
  Status TakeTables();
  // Then all is in the engine, and the snapshot's position with it.
  Status Finish();

  LogId id() const { return id_; }
  const SnapshotFile& file() const { return file_; }
  // Versions of keys that were written so far; what was deleted for them counts as one.
  std::uint64_t records_changed() const { return records_changed_; }

 private:
  SnapshotInstall(engine::KvEngine& engine, RegionId region, LogId id, SnapshotFile file,
                  SnapshotReader reader);
  Status Write();

  engine::KvEngine& engine_;
  const RegionId region_;
  const LogId id_;
  const SnapshotFile file_;
  SnapshotReader reader_;
  engine::WriteBatch changes_;
  std::uint64_t records_changed_ = 1;
};

}  // namespace rutile::store
