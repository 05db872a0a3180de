#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>

#include "base/mutex.h"
#include "base/status.h"
#include "base/time.h"
#include "external_storage/storage.h"
#include "job/posix/process_id.h"
#include "job/work.h"

namespace rutile::backup {

struct LockOptions {
  Duration renew_every = Seconds(10);
  Duration expiry = Seconds(60);
  job::WorkOptions work = {};
  job::ProcessId process = work.process->id();
};

// A lease on a backup location, in a directory or a bucket.
//
// A holder writes an empty file under locks/ and then lists the directory. If two processes do so,
// at least one sees the other and backs off, so the storage needs no conditional put. A background
// thread renews the lease by replacing the file with one of a new name. A lock is stale if its
// process has exited, which can be seen on the same machine, or if its name stays the same while a
// contender watches it for `expiry`. No clocks are compared. A contender removes a stale file, and
// a holder that was only paused learns from the missing file that it has lost the lock.
//
// Where files cannot be removed, a file named after the lock's nonce marks all of its files as
// gone.
//
// Thread-safe.
class LocationLock {
 public:
  static constexpr const char* kDirectory = "locks";

  enum class Purpose : std::uint8_t {
    kCreate,  // Excludes kCreate and kPrune.
    kPrune,   // Excludes kCreate and kPrune. Needs no lock file if the storage is full.
    // Excludes no other lock. It tells prune that objects without a manifest may be about to get
    // one.
    kLogBackup,
  };

  // Returns kFailedPrecondition, naming the holder, if the location is locked. May block for
  // `expiry`. `storage` must outlive the lock.
  static Result<std::unique_ptr<LocationLock>> Acquire(external::Storage& storage, Purpose purpose,
                                                       const LockOptions& options);
  // Returns whether a kLogBackup lock is held, and removes stale ones. May block for `expiry`.
  static Result<bool> IsLogBackupWriting(external::Storage& storage, const LockOptions& options);
  // Returns whether a kCreate lock is held, and removes stale locks. May block for `expiry`.
  static Result<bool> IsBackupRunning(external::Storage& storage, const LockOptions& options);

  // Removes the files of released locks, as far as the storage allows that by now.
  static void RemoveReleased(external::Storage& storage);

  // Releases the lock. A file that cannot be removed becomes stale.
  ~LocationLock();
  LocationLock(const LocationLock&) = delete;
  LocationLock& operator=(const LocationLock&) = delete;

  // Returns OK if the lock is held and cannot expire within half of `expiry`. Call it before each
  // step that needs the lock. It does no I/O while renewals succeed.
  Status Check();

 private:
  LocationLock(external::Storage& storage, Purpose purpose, LockOptions options);
  Status Renew();  // REQUIRES: mutex_ is held.
  Status RemoveFilesExcept(const std::string& kept);
  void StartRenewing();

  external::Storage& storage_;
  const Purpose purpose_;
  const LockOptions options_;
  const std::string nonce_;  // Tells apart the locks of one process.
  const Clock& clock_ = *options_.work.process;
  Mutex mutex_;  // Guards the next six fields.
  std::uint64_t renewals_ = 0;
  std::string current_;            // The file that holds the lock. Empty if there is none yet.
  std::set<std::string> written_;  // All files that may exist, including failed puts.
  bool has_written_ = false;       // A put has succeeded.
  Instant renewed_at_ = {};        // When the last successful renewal began.
  Status lost_;                    // Not OK once the lock is permanently lost.
  job::Process::Thread renewer_;
};

}  // namespace rutile::backup
