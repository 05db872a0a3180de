#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "env/env.h"
#include "env/sim/disk_faults.h"
#include "env/sim/sim_inode.h"
#include "env/sim/world.h"

namespace rutile::sim {

// The simulated disk of one machine. It outlives the machine's processes: after KillProcess() or
// CutPower(), the next process uses the same object.
//
// It models exactly these faults:
//   - A power failure loses any subset of the sectors written since a file's last Sync(), and of
//     the creations, renames and removals since their directory's last SyncDirectory().
//   - A write, read, directory listing or sync fails on request. After a failed sync, each unsynced
//     write is either on disk or permanently lost, and no later sync reports the loss.
//   - The disk is full, or a quota is exceeded, which FreeBytes() does not show. A write that does
//     not fit is applied partially. On a copy-on-write disk, overwriting needs free space too. With
//     a quota, a failed sync reports an exceeded quota, as a network file system may.
//   - No file descriptor is available, so nothing can be opened.
//   - The disk is slow or stalls.
//   - A bit flips.
//
// A sector is never torn, synced data is never lost, and a rename is atomic. A new directory is
// durable immediately.
//
// An operation consumes time (World::ConsumeTime) but takes effect instantly, so a power failure
// from another event never interrupts one. Use FailPowerAfter() for that.
//
// Not thread-safe: it is used on the thread that runs the world.
class SimFileSystem final : public FileSystem {
 public:
  // Each operation's latency is drawn uniformly from [min, max].
  struct Latency {
    Duration min = {};
    Duration max = {};
  };
  struct Options {
    std::size_t sector_bytes = 512;
    std::uint64_t capacity_bytes = std::uint64_t{1} << 40;
    // If true, `capacity_bytes` is a quota on a larger disk.
    bool has_quota = false;
    // If true, old blocks are freed only after the new ones are written, as on btrfs and ZFS.
    bool copies_on_write = false;
    Latency read = {};
    Latency write = {};
    Latency sync = {};  // It applies to both files and directories.
  };
  using Operation = DiskOperation;

  explicit SimFileSystem(World& world) : SimFileSystem(world, Options()) {}
  SimFileSystem(World& world, const Options& options);
  ~SimFileSystem() override;
  SimFileSystem(const SimFileSystem&) = delete;
  SimFileSystem& operator=(const SimFileSystem&) = delete;

  Result<std::unique_ptr<File>> Open(const std::string& path) override;
  Result<std::unique_ptr<File>> Create(const std::string& path) override;
  Result<std::string> ReadAll(const std::string& path) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Remove(const std::string& path) override;
  bool Exists(const std::string& path) override;
  Result<std::vector<std::string>> List(const std::string& directory) override;
  Status CreateDirectories(const std::string& path) override;
  Status SyncDirectory(const std::string& directory) override;
  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) override;
  Result<std::uint64_t> FreeBytesIn(const std::string& directory) override;

  // Gives a file a second name, under which it counts toward the used space again.
  Status Link(const std::string& from, const std::string& to);

  // --- Fault injection.

  // Simulates the death of the process but not of the machine. Its locks are released and its open
  // files fail, but everything that it wrote remains, whether synced or not.
  void KillProcess();
  // Simulates a power failure and a reboot. This includes KillProcess().
  void CutPower(Loss loss = Loss::kAny);
  // Makes the power fail during the `changes`-th change from now (a write, truncation, creation,
  // rename, removal or sync). That operation and all later ones fail until CutPower() is called.
  // `notify` runs inside the interrupted operation.
  void FailPowerAfter(std::uint64_t changes, std::function<void()> notify = nullptr);
  bool has_power() const { return has_power_; }
  // Returns the number of changes so far.
  std::uint64_t changes() const { return changes_; }

  // Makes the next `count` operations of this kind fail. The count is reset when the process dies.
  void FailNext(Operation operation, std::uint64_t count = 1);
  // Makes each operation of this kind fail with the given probability.
  void SetFailureRate(Operation operation, std::uint32_t per_million);
  void SetCapacity(std::uint64_t bytes) { options_.capacity_bytes = bytes; }
  std::uint64_t capacity_bytes() const { return options_.capacity_bytes; }
  // Returns the capacity at the time a write last ran out of space, or zero if none has. The writer
  // may see the error much later, when the capacity has changed.
  std::uint64_t exceeded_capacity_bytes() const { return exceeded_capacity_; }
  // Changes the two Options fields with these names.
  void SetSpaceModel(bool has_quota, bool copies_on_write) {
    options_.has_quota = has_quota;
    options_.copies_on_write = copies_on_write;
  }
  // Makes every operation that needs a file descriptor fail for the next `span`.
  void ExhaustDescriptorsFor(Duration span);
  void RestoreDescriptors() { faults_.RestoreDescriptors(); }
  // Returns whether an operation has ever failed for lack of a descriptor.
  bool has_lacked_descriptors() const { return faults_.has_lacked_descriptors(); }
  void SetLatency(Operation operation, const Latency& latency);
  // Makes later file syncs report success without persisting anything, like a disk with a hidden
  // volatile cache. No software can survive this; it is for testing that the checkers notice.
  void IgnoreSyncs() { faults_.IgnoreSyncs(); }
  // Blocks every operation that starts within the next `span` until the end of that span.
  void StallFor(Duration span);
  void EndStall() { faults_.EndStall(); }
  // Multiplies the latency of this kind of operation by `factor` for the next `span`, replacing any
  // earlier slowdown. An operation that starts later has normal latency, even if its task started
  // during the slowdown.
  void SlowFor(Operation operation, std::int64_t factor, Duration span);
  void EndSlowdowns() { faults_.EndSlowdowns(); }
  // Replaces the disk with an empty one. No process may be running.
  void Wipe();
  // Returns the paths of all files in sorted order.
  std::vector<std::string> Paths() const;
  std::uint64_t SizeOf(const std::string& path) const;
  // Returns the contents that a process would read. The file must exist, and the view is valid
  // until it changes.
  std::string_view ContentsOf(const std::string& path) const;
  // Flips a bit both on disk and in the page cache. The bit must be within the file.
  void FlipBit(const std::string& path, std::uint64_t bit);

  // Sets a callback that receives a line for each change, such as "write wal/1.log 0+512",
  // "sync-directory wal" or "sync wal/1.log failed". Tests use these lines to check the order of
  // writes and syncs.
  void SetObserver(std::function<void(std::string_view)> observer);
  std::uint64_t used_bytes() const;
  std::uint64_t free_bytes() const;

 private:
  class SimFile;
  class SimLock;
  using Names = std::map<std::string, std::shared_ptr<SimInode>>;
  // Directory entries that change atomically. A null inode removes the entry.
  using NameChange = Names;

  Latency& LatencyOf(Operation operation);
  // Consumes the operation's latency, and returns an error if the operation must fail.
  Status BeginOperation(Operation operation, std::string_view what, const std::string& path);
  // Like BeginOperation(), but also counts the change and reports it to the observer, with `detail`
  // after the path.
  Status BeginChange(Operation operation, std::string_view what, const std::string& path,
                     std::string_view detail = {});
  Status WriteInode(SimInode& inode, const std::string& path, std::uint64_t offset,
                    std::string_view data);
  Status SyncInode(SimInode& inode, const std::string& path);
  Status ReserveSpace(const SimInode& inode, const std::string& path, std::uint64_t size);
  Status FailWithNoSpace(std::string_view what, const std::string& path);
  // Fails if no descriptor is available. `what` names the operation in the error.
  Status CheckDescriptorAvailable(std::string_view what, const std::string& path);
  Status CheckParent(std::string_view what, const std::string& path) const;
  static void Apply(const NameChange& change, Names* names);
  void ChangeNames(NameChange change);

  World& world_;
  SeededRandom random_;
  Options options_;
  std::function<void(std::string_view)> observer_;

  Names names_;  // The files that processes see, by path.
  // Caches the total size of all files in names_. If it is unset, used_bytes() recomputes it.
  mutable std::optional<std::uint64_t> used_;
  std::uint64_t exceeded_capacity_ = 0;
  Names durable_names_;  // The directory entries that are certain to survive a power failure.
  // The unsynced changes. Applying them to durable_names_ in order gives names_.
  std::vector<NameChange> name_changes_;
  std::set<std::string> directories_;  // It does not include the root.
  std::set<std::string> locks_;

  // Identifies the current process. The files and locks of earlier processes are invalid.
  std::uint64_t process_ = 1;
  std::uint64_t changes_ = 0;
  bool has_power_ = true;
  bool interrupted_ = false;                     // The power failed during the latest change.
  std::optional<std::uint64_t> power_fails_at_;  // The value of changes_ at which the power fails.
  std::function<void()> on_power_failure_;
  DiskFaults faults_;
};

}  // namespace rutile::sim
