#include "transfer/repository/location_lock.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <sstream>
#include <utility>
#include <vector>

#include "base/backoff.h"

namespace rutile::backup {
namespace {

using Purpose = LocationLock::Purpose;

// The name of a lock file is command_host_machine_pid_starttime_nonce_renewal.
struct LockFile {
  std::string path = {};
  std::string command = {};
  job::ProcessId process = {};
  std::string nonce = {};
};

std::string CommandOf(Purpose purpose) {
  if (purpose == Purpose::kLogBackup) return "archive";
  return purpose == Purpose::kCreate ? "create" : "prune";
}

// Tracks the locks that exist in this process. A long-running process must not mistake a file that
// it once failed to remove for a lock that it still holds. Thread-safe.
class LiveNonces {
 public:
  static LiveNonces& Get() {
    static LiveNonces instance;
    return instance;
  }
  void Add(const std::string& nonce) {
    MutexLock lock(mutex_);
    nonces_.insert(nonce);
  }
  void Remove(const std::string& nonce) {
    MutexLock lock(mutex_);
    nonces_.erase(nonce);
  }
  bool Contains(const std::string& nonce) {
    MutexLock lock(mutex_);
    return nonces_.contains(nonce);
  }

 private:
  Mutex mutex_;
  std::set<std::string> nonces_;
};

job::ProcessId::State StateOf(const LockFile& file, const LockOptions& options) {
  if (options.process.Supersedes(file.process)) return job::ProcessId::State::kExited;
  if (file.process.machine.empty() || file.process != options.process) {
    const job::ProcessId::State state = file.process.GetState();
    // A log backup outlives its locks, and may have left this file during an outage.
    const bool is_log_backup = file.command == CommandOf(Purpose::kLogBackup);
    return is_log_backup && state == job::ProcessId::State::kRunning
               ? job::ProcessId::State::kUnknown
               : state;
  }
  return LiveNonces::Get().Contains(file.nonce) ? job::ProcessId::State::kRunning
                                                : job::ProcessId::State::kExited;
}

std::string HolderOf(const LockFile& file) {
  return "`rutile backup " + file.command + "` (process " + file.process.pid + " on " +
         file.process.host + ")";
}

Status LockedBy(const external::Storage& storage, const LockFile& file) {
  return Status(Code::kFailedPrecondition, storage.location() + " is locked by " + HolderOf(file) +
                                               "; try again when that command has finished");
}

std::string ReleaseNameOf(const std::string& nonce) { return "released_" + nonce; }

Status MarkReleased(external::Storage& storage, const std::string& nonce) {
  return storage.Put(LocationLock::kDirectory + ("/" + ReleaseNameOf(nonce)), "");
}

std::vector<std::string> PartsOfLockName(const std::string& name) {
  std::vector<std::string> parts;
  std::istringstream stream(name);
  for (std::string part; std::getline(stream, part, '_');) parts.push_back(part);
  return parts;
}

// Lists the locks of log backups for kLogBackup, and the exclusive locks otherwise.
Result<std::vector<LockFile>> ListLocks(external::Storage& storage, Purpose purpose) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                          storage.List(LocationLock::kDirectory));
  std::vector<LockFile> files;
  for (const std::string& name : names) {
    const std::vector<std::string> parts = PartsOfLockName(name);
    if (parts.size() != 7 || std::ranges::binary_search(names, ReleaseNameOf(parts[5]))) continue;
    if ((parts[0] == CommandOf(Purpose::kLogBackup)) != (purpose == Purpose::kLogBackup)) continue;
    files.push_back({.path = LocationLock::kDirectory + ("/" + name),
                     .command = parts[0],
                     .process = {.host = parts[1],
                                 .machine = parts[2],
                                 .pid = parts[3],
                                 .start_time = parts[4]},
                     .nonce = parts[5]});
  }
  return files;
}

// Returns a lock whose holder is alive. If there is none, it removes the stale ones.
Result<std::optional<LockFile>> FindHolderOrRemoveStale(external::Storage& storage, Purpose purpose,
                                                        const LockOptions& options) {
  job::Process& process = *options.work.process;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<LockFile> first, ListLocks(storage, purpose));
  const Instant deadline = process.Now() + options.expiry;
  std::vector<LockFile> files = first;
  for (bool is_first = true, has_expired = false;; is_first = false) {
    const LockFile* undecided = nullptr;
    for (const LockFile& file : files) {
      const job::ProcessId::State state = StateOf(file, options);
      if (state == job::ProcessId::State::kExited) continue;
      const bool is_renewed = std::ranges::find(first, file.path, &LockFile::path) == first.end();
      if (state == job::ProcessId::State::kRunning || is_renewed) return std::optional(file);
      undecided = &file;
    }
    if (undecided == nullptr || has_expired) break;
    if (is_first) {
      options.work.on_note(fmt::format("waiting up to {} s to see whether {} is still running",
                                       ToMilliseconds(options.expiry) / 1000,
                                       HolderOf(*undecided)));
    }
    RUTILE_RETURN_IF_ERROR(process.Sleep(options.renew_every / 10));
    has_expired = process.Now() >= deadline;
    RUTILE_ASSIGN_OR_RETURN(files, ListLocks(storage, purpose));
  }
  std::set<std::string> released;
  for (const LockFile& file : files) {
    if (released.contains(file.nonce)) continue;
    Status removed = storage.Remove(file.path);
    if (external::IsRefusal(removed)) {
      removed = MarkReleased(storage, file.nonce);
      released.insert(file.nonce);
    }
    RUTILE_RETURN_IF_ERROR(removed);
  }
  return std::optional<LockFile>();
}

// Returns whether a lock for `purpose` is held, and removes stale ones.
Result<bool> IsHeldFor(external::Storage& storage, Purpose purpose, const LockOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<LockFile> holder,
                          FindHolderOrRemoveStale(storage, purpose, options));
  if (holder) return holder->command == CommandOf(purpose);
  // A holder may have renewed its lock just before the old file was removed.
  RUTILE_ASSIGN_OR_RETURN(const std::vector<LockFile> files, ListLocks(storage, purpose));
  return std::ranges::find(files, CommandOf(purpose), &LockFile::command) != files.end();
}

}  // namespace

LocationLock::LocationLock(external::Storage& storage, Purpose purpose, LockOptions options)
    : storage_(storage),
      purpose_(purpose),
      options_(std::move(options)),
      nonce_(std::to_string(options_.work.process->NewSeed())) {
  LiveNonces::Get().Add(nonce_);
}

LocationLock::~LocationLock() {
  renewer_ = {};
  if (external::IsRefusal(RemoveFilesExcept("")) && has_written_)
    static_cast<void>(MarkReleased(storage_, nonce_));
  LiveNonces::Get().Remove(nonce_);
}

Result<std::unique_ptr<LocationLock>> LocationLock::Acquire(external::Storage& storage,
                                                            Purpose purpose,
                                                            const LockOptions& options) {
  // Two contenders may both back off, and a process that was just killed may not have exited yet.
  constexpr int kAttempts = 4;
  for (int attempt = 1;; ++attempt) {
    std::optional<LockFile> holder;
    if (purpose != Purpose::kLogBackup) {
      RUTILE_ASSIGN_OR_RETURN(holder, FindHolderOrRemoveStale(storage, purpose, options));
    }
    if (holder) {
      const bool is_remote = StateOf(*holder, options) == job::ProcessId::State::kUnknown;
      if (is_remote || attempt == kAttempts) return LockedBy(storage, *holder);
    } else {
      std::unique_ptr<LocationLock> lock(new LocationLock(storage, purpose, options));
      const Status status = lock->Renew();  // No other thread knows the lock yet.
      if (status.ok()) {
        lock->StartRenewing();
        return lock;
      }
      if (lock->lost_.ok() || attempt == kAttempts) return status;
    }
    SeededRandom random(options.work.process->NewSeed());
    RUTILE_RETURN_IF_ERROR(
        options.work.process->Sleep(Backoff::WithJitter(Milliseconds(200), random)));
  }
}

Result<bool> LocationLock::IsLogBackupWriting(external::Storage& storage,
                                              const LockOptions& options) {
  return IsHeldFor(storage, Purpose::kLogBackup, options);
}

Result<bool> LocationLock::IsBackupRunning(external::Storage& storage, const LockOptions& options) {
  return IsHeldFor(storage, Purpose::kCreate, options);
}

Status LocationLock::Check() {
  MutexLock lock(mutex_);
  const auto is_fresh = [this] { return clock_.Now() - renewed_at_ < options_.expiry / 2; };
  if (!lost_.ok() || is_fresh()) return lost_;
  RUTILE_RETURN_IF_ERROR(Renew());
  if (is_fresh()) return {};
  return Status(Code::kUnavailable,
                storage_.location() + " responds too slowly to keep its lock; try again");
}

Status LocationLock::Renew() {
  if (!lost_.ok()) return lost_;
  const Instant began = clock_.Now();
  const job::ProcessId& process = options_.process;
  const std::string path =
      fmt::format("{}/{}_{}_{}_{}_{}_{}_{}", kDirectory, CommandOf(purpose_), process.host,
                  process.machine, process.pid, process.start_time, nonce_, ++renewals_);
  written_.insert(path);
  const Status put = storage_.Put(path, "");
  const bool is_full = put.code() == Code::kResourceExhausted && purpose_ == Purpose::kPrune;
  if (!is_full) RUTILE_RETURN_IF_ERROR(put);
  has_written_ |= put.ok();
  if (!current_.empty() || purpose_ != Purpose::kLogBackup) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<LockFile> files, ListLocks(storage_, purpose_));
    const auto exists = [&](const std::string& wanted) {
      return std::ranges::find(files, wanted, &LockFile::path) != files.end();
    };
    const auto other =
        std::ranges::find_if(files, [&](const LockFile& file) { return file.nonce != nonce_; });
    if (current_.empty() && other != files.end()) lost_ = LockedBy(storage_, *other);
    if (!current_.empty() && !(exists(current_) && (is_full || exists(path)))) {
      // A log backup retries with its next segment.
      lost_ = Status(
          purpose_ == Purpose::kLogBackup ? Code::kUnavailable : Code::kFailedPrecondition,
          "the lock on " + storage_.location() +
              " was removed, probably because this command had stalled; run the command again");
    }
    if (!lost_.ok()) return lost_;
  }
  if (!is_full) current_ = path;
  renewed_at_ = began;
  static_cast<void>(RemoveFilesExcept(current_));  // The next renewal tries again.
  return {};
}

Status LocationLock::RemoveFilesExcept(const std::string& kept) {
  for (auto path = written_.begin(); path != written_.end();) {
    if (*path == kept) {
      ++path;
      continue;
    }
    RUTILE_RETURN_IF_ERROR(storage_.Remove(*path));
    path = written_.erase(path);
  }
  return {};
}

void LocationLock::RemoveReleased(external::Storage& storage) {
  const Result<std::vector<std::string>> listed = storage.List(kDirectory);
  if (!listed.ok()) return;
  const auto remove = [&](const std::string& name) {
    return storage.Remove(kDirectory + ("/" + name)).ok();
  };
  // Marks are sorted after the files of locks, and must outlast them.
  std::set<std::string> needed;
  for (const std::string& name : listed.value()) {
    const std::vector<std::string> parts = PartsOfLockName(name);
    if (parts.size() == 7 && std::ranges::binary_search(listed.value(), ReleaseNameOf(parts[5]))) {
      if (needed.contains(parts[5]) || !remove(name)) needed.insert(parts[5]);
    } else if (parts.size() == 2 && name == ReleaseNameOf(parts[1]) && !needed.contains(parts[1])) {
      remove(name);
    }
  }
}

void LocationLock::StartRenewing() {
  renewer_ = options_.work.process->Every(options_.renew_every, [this] {
    MutexLock lock(mutex_);
    static_cast<void>(Renew());  // Check() reports a failure that lasts.
  });
}

}  // namespace rutile::backup
