#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/random.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"

namespace rutile {

// The node's source of time. Code outside env/posix reads clocks only through this interface.
//
// Thread-safe.
class Clock {
 public:
  virtual ~Clock() = default;
  // Returns monotonic time. A node's clock keeps running while its machine is suspended.
  virtual Instant Now() const = 0;
  // Returns milliseconds since the Unix epoch. The value may jump in either direction. Use it for
  // the physical part of TSO timestamps, for key TTLs and for display, but never for a timeout.
  virtual std::uint64_t WallMillis() const = 0;
  // Returns false while WallMillis() is only fit for display, because the node has not learned
  // the cluster time since it started or resumed.
  virtual bool IsWallTimeKnown() const { return true; }
  // Returns the Unix time up to which keys have expired. It is zero while the time is unknown.
  std::uint64_t ExpirySeconds() const { return IsWallTimeKnown() ? WallMillis() / 1000 : 0; }
};

// The error of a request that must wait for Clock::IsWallTimeKnown().
inline Status UnknownTimeError() {
  return Status(Code::kUnavailable, "this node has not learned the cluster time yet; try again");
}

// Runs tasks, possibly several at a time. They start in the order in which they were posted.
//
// All methods are thread-safe. Post() and PostAfter() never block or run the task inline. After a
// pool has been shut down, tasks that are posted to it are destroyed without being run.
class TaskPool {
 public:
  virtual ~TaskPool() = default;
  virtual void Post(Task task) = 0;
  // Runs `task` no earlier than `delay` from now. Delayed tasks start in the order of their due
  // times.
  virtual void PostAfter(Duration delay, Task task) = 0;
};

// A TaskPool that runs its tasks one at a time. An Executor is one logical thread, so its tasks
// need no locks against each other.
class Executor : public TaskPool {
 public:
  // Like Post(), but an idle executor may run the task on the calling thread before returning,
  // which saves a thread switch. The caller must hold no lock that the task might acquire.
  virtual void Dispatch(Task task) { Post(std::move(task)); }
};

// File and FileSystem return kResourceExhausted when space, quota, descriptors or memory run out.
// The condition may be temporary, so the call may be retried later unless its comment forbids that.

// A file that is open for positional reads and writes. One executor at a time may use it, except
// that reads are safe concurrently with any other call.
class File {
 public:
  virtual ~File() = default;
  // Writes all of `data` at `offset`, growing the file as needed. After an error, the contents of
  // this range are unknown.
  virtual Status WriteAt(std::uint64_t offset, std::string_view data) = 0;
  // Reads `size` bytes into `*out`, or fewer at the end of the file. It reuses the capacity of
  // `*out`, which for megabytes is much cheaper than allocating. After an error, the contents of
  // `*out` are unspecified.
  virtual Status ReadInto(std::uint64_t offset, std::size_t size, std::string* out) const = 0;
  Result<std::string> ReadAt(std::uint64_t offset, std::size_t size) const {
    std::string out;
    RUTILE_RETURN_IF_ERROR(ReadInto(offset, size, &out));
    return out;
  }
  virtual Result<std::uint64_t> Size() const = 0;
  virtual Status Truncate(std::uint64_t size) = 0;
  // Preallocates disk space for the first `size` bytes without changing the file's size or
  // contents. This detects a full disk before writing. After an error, some of the space may be
  // allocated. Returns kUnimplemented if the file system does not support preallocation.
  virtual Status Reserve(std::uint64_t size) = 0;
  // Makes all earlier writes survive a power failure (fdatasync). After an error, the state of
  // every byte written since the last successful Sync() is unknown: the caller must stop using the
  // file and must never retry the call.
  virtual Status Sync() = 0;
  // Advises the operating system to remove the file's synced pages from the page cache.
  virtual void DropCache() {}
};

// Gives one process exclusive use of a directory. It is released on destruction or when the process
// dies.
class DirectoryLock {
 public:
  virtual ~DirectoryLock() = default;
};

// The files of one node. Paths are relative to the data directory that the implementation was
// given. All calls block, so use it only on executors meant for blocking work, never on a region's
// executor.
class FileSystem {
 public:
  virtual ~FileSystem() = default;
  // Opens an existing file. Returns kNotFound if it does not exist.
  virtual Result<std::unique_ptr<File>> Open(const std::string& path) = 0;
  // Creates an empty file, or truncates an existing one.
  virtual Result<std::unique_ptr<File>> Create(const std::string& path) = 0;
  virtual Result<std::string> ReadAll(const std::string& path) = 0;
  virtual Status Rename(const std::string& from, const std::string& to) = 0;
  virtual Status Remove(const std::string& path) = 0;
  virtual bool Exists(const std::string& path) = 0;
  // Returns the sorted names (not paths) in `directory`. It never returns a partial listing.
  virtual Result<std::vector<std::string>> List(const std::string& directory) = 0;
  // Creates the directory and its parents, and succeeds if it already exists. Afterwards the
  // directory survives a power failure, even if an earlier process created it and died before
  // syncing it.
  virtual Status CreateDirectories(const std::string& path) = 0;
  // Makes creations, renames and removals in `directory` survive a power failure.
  // kResourceExhausted means that no descriptor was available and nothing was attempted. After any
  // other error it is unknown which changes survive, and as with File::Sync(), the call must not be
  // retried.
  virtual Status SyncDirectory(const std::string& directory) = 0;
  // Locks the file at `path`. If another process holds the lock, returns kAlreadyExists with that
  // process's id in the message.
  virtual Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) = 0;
  // Returns the free bytes on the disk that holds `directory`, ignoring quotas. Directories may be
  // on different disks because of symbolic links and mount points.
  virtual Result<std::uint64_t> FreeBytesIn(const std::string& directory) = 0;
  Result<std::uint64_t> FreeBytes() { return FreeBytesIn("."); }
};

// Atomically replaces the file `name` in `directory` with `contents`. After a power failure at any
// point, the file has either its old or its new contents.
Status WriteFileAtomically(FileSystem& files, const std::string& directory, const std::string& name,
                           std::string_view contents);

// Carries messages between stores. It may drop, delay, duplicate and reorder them, but never
// corrupts one or delivers it to the wrong store. It reports no errors: a failure is a lost
// message.
class Transport {
 public:
  // The receiver runs on a thread of the transport. It must not block, but may send messages.
  // `message` is valid only during the call.
  using Receiver = UniqueFunction<void(StoreId from, std::string_view message)>;

  virtual ~Transport() = default;
  // Starts delivering messages to `receiver`. It must be called only once.
  virtual void Start(Receiver receiver) = 0;
  // Sends `message` without blocking, or drops it if the queue is full. Thread-safe.
  virtual void Send(StoreId to, std::string message) = 0;
  // Like Send(), but for a chunk of a large transfer. Messages from Send() do not queue behind it.
  virtual void SendBulk(StoreId to, std::string message) { Send(to, std::move(message)); }
  // Returns the total time in which bulk messages have been seen crossing the link to `to`. While
  // it grows, a message that has not arrived is more likely queued than lost. Thread-safe.
  virtual Duration BulkTransferTime(StoreId /*to*/) const { return {}; }
};

}  // namespace rutile
