#include "engine/testing/rocks_disk.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/system_clock.h>

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "engine/forwarding_engine.h"
#include "engine/rocks/rocks_encryption.h"

namespace rutile::engine::testing {
namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

// Runs a call of the disk with exclusive access, or fails if the process has crashed.
using DiskAccess = std::function<IOStatus(const std::function<Status()>&)>;

// The disk's messages end with the text of an errno, like those of RocksDB's own file system.
IOStatus ToIoStatus(const Status& status) {
  if (status.ok()) return {};
  const std::string message(status.message());
  if (status.code() == Code::kNotFound) return IOStatus::PathNotFound(message);
  if (message.ends_with("No space left on device")) return IOStatus::NoSpace(message);
  return IOStatus::IOError(message);
}

RocksDisk::Sync SyncKindOf(const std::string& path) {
  if (path.ends_with(".sst")) return RocksDisk::Sync::kSst;
  if (path.ends_with(".blob")) return RocksDisk::Sync::kBlob;
  const bool is_manifest = path.find("/MANIFEST-") != std::string::npos;
  return is_manifest ? RocksDisk::Sync::kManifest : RocksDisk::Sync::kOther;
}

// An assertion in RocksDB's CompactFiles() fails if another thread's write of the MANIFEST fails
// before it has woken up from its own, successful one. A real disk is rarely that fast.
IOStatus DelayError(IOStatus status) {
  if (!status.ok()) rocksdb::SystemClock::Default()->SleepForMicroseconds(5000);
  return status;
}

// An open file of the disk. The following four classes adapt it to RocksDB's kinds of files.
struct DiskFile {
  IOStatus Read(std::uint64_t offset, std::size_t size, Slice* result, char* scratch) const {
    std::string bytes;
    IOStatus status = access([&] { return file->ReadInto(offset, size, &bytes); });
    *result = {scratch, status.ok() ? bytes.copy(scratch, size) : 0};
    return status;
  }
  IOStatus Write(std::uint64_t offset, const Slice& data) const {
    return DelayError(access([&] { return file->WriteAt(offset, data.ToStringView()); }));
  }
  IOStatus Sync() const {
    return DelayError(access([&] { return ignores_syncs ? Status() : file->Sync(); }));
  }

  DiskAccess access;
  bool ignores_syncs = false;
  std::unique_ptr<File> file = {};
  std::uint64_t initial_size = 0;
};

class SequentialDiskFile final : public rocksdb::FSSequentialFile {
 public:
  explicit SequentialDiskFile(DiskFile file) : file_(std::move(file)) {}

  IOStatus Read(std::size_t size, const IOOptions&, Slice* result, char* scratch,
                IODebugContext*) override {
    IOStatus status = file_.Read(offset_, size, result, scratch);
    offset_ += result->size();
    return status;
  }
  IOStatus Skip(std::uint64_t bytes) override {
    offset_ += bytes;
    return {};
  }

 private:
  const DiskFile file_;
  std::uint64_t offset_ = 0;
};

class RandomAccessDiskFile final : public rocksdb::FSRandomAccessFile {
 public:
  explicit RandomAccessDiskFile(DiskFile file) : file_(std::move(file)) {}

  IOStatus Read(std::uint64_t offset, std::size_t size, const IOOptions&, Slice* result,
                char* scratch, IODebugContext*) const override {
    return file_.Read(offset, size, result, scratch);
  }

 private:
  const DiskFile file_;
};

// An external SST, which is read completely when it is opened. An ingestion of RocksDB 7 aborts the
// process if its read of the last block fails, which a node survives like any crash, but no test.
class PreloadedDiskFile final : public rocksdb::FSRandomAccessFile {
 public:
  explicit PreloadedDiskFile(std::string bytes) : bytes_(std::move(bytes)) {}

  IOStatus Read(std::uint64_t offset, std::size_t size, const IOOptions&, Slice* result,
                char* scratch, IODebugContext*) const override {
    *result = {scratch, offset < bytes_.size() ? bytes_.copy(scratch, size, offset) : 0};
    return {};
  }

 private:
  const std::string bytes_;
};

// It inherits a RangeSync() that does nothing, because sync_file_range() guarantees nothing.
class WritableDiskFile final : public rocksdb::FSWritableFile {
 public:
  explicit WritableDiskFile(DiskFile file) : file_(std::move(file)), size_(file_.initial_size) {}

  using FSWritableFile::Append;
  using FSWritableFile::PositionedAppend;
  IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* debug) override {
    return PositionedAppend(data, size_, options, debug);
  }
  IOStatus PositionedAppend(const Slice& data, std::uint64_t offset, const IOOptions&,
                            IODebugContext*) override {
    IOStatus status = file_.Write(offset, data);
    if (status.ok()) size_ = offset + data.size();
    return status;
  }
  IOStatus Sync(const IOOptions&, IODebugContext*) override { return file_.Sync(); }
  IOStatus Flush(const IOOptions&, IODebugContext*) override { return {}; }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return {}; }
  std::uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return size_; }

 private:
  const DiskFile file_;
  std::uint64_t size_;
};

class ReadWriteDiskFile final : public rocksdb::FSRandomRWFile {
 public:
  explicit ReadWriteDiskFile(DiskFile file) : file_(std::move(file)) {}

  IOStatus Write(std::uint64_t offset, const Slice& data, const IOOptions&,
                 IODebugContext*) override {
    return file_.Write(offset, data);
  }
  IOStatus Read(std::uint64_t offset, std::size_t size, const IOOptions&, Slice* result,
                char* scratch, IODebugContext*) const override {
    return file_.Read(offset, size, result, scratch);
  }
  IOStatus Sync(const IOOptions&, IODebugContext*) override { return file_.Sync(); }
  IOStatus Flush(const IOOptions&, IODebugContext*) override { return {}; }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return {}; }

 private:
  const DiskFile file_;
};

class DiskDirectory final : public rocksdb::FSDirectory {
 public:
  explicit DiskDirectory(std::function<IOStatus()> sync) : sync_(std::move(sync)) {}

  IOStatus Fsync(const IOOptions&, IODebugContext*) override { return sync_(); }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return {}; }

 private:
  const std::function<IOStatus()> sync_;
};

// RocksDB sleeps for a second after a failed flush or compaction, and closing it waits for that.
// While this object lives, every Env that is derived from the default one gets a clock that sleeps
// much less. RocksDB has no public way to give such an Env another clock.
class ShortPauses {
 public:
  ShortPauses() { DefaultEnv::clock() = std::make_shared<Clock>(usual_); }
  ~ShortPauses() { DefaultEnv::clock() = usual_; }
  ShortPauses(const ShortPauses&) = delete;
  ShortPauses& operator=(const ShortPauses&) = delete;

 private:
  struct Clock final : rocksdb::SystemClockWrapper {
    using SystemClockWrapper::SystemClockWrapper;
    const char* Name() const override { return "ShortPauses"; }
    void SleepForMicroseconds(int micros) override { target_->SleepForMicroseconds(micros / 500); }
  };
  struct DefaultEnv : rocksdb::Env {
    static std::shared_ptr<rocksdb::SystemClock>& clock() {
      return Default()->*(&DefaultEnv::system_clock_);
    }
  };

  const std::shared_ptr<rocksdb::SystemClock> usual_ = DefaultEnv::clock();
};

// Calls `on_close` before the engine is closed.
class CrashingEngine final : public ForwardingEngine {
 public:
  CrashingEngine(std::unique_ptr<KvEngine> engine, std::function<void()> on_close)
      : ForwardingEngine(std::move(engine)), on_close_(std::move(on_close)) {}
  ~CrashingEngine() override { on_close_(); }
  CrashingEngine(const CrashingEngine&) = delete;
  CrashingEngine& operator=(const CrashingEngine&) = delete;

 private:
  const std::function<void()> on_close_;
};

}  // namespace

class RocksDisk::Adapter final : public rocksdb::FileSystem {
 public:
  explicit Adapter(RocksDisk& owner) : owner_(owner) {}

  const char* Name() const override { return "RocksDisk"; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions&,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file,
                             IODebugContext*) override {
    return Open<SequentialDiskFile>(path, file);
  }
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions&,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext*) override {
    const bool is_preloaded = owner_.options_.outside == nullptr && !path.starts_with(kDirectory);
    if (!is_preloaded) return Open<RandomAccessDiskFile>(path, file);
    return Call([&]() -> Status {
      RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> external, FilesOf(path).Open(path));
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, external->Size());
      std::string bytes;
      RUTILE_RETURN_IF_ERROR(external->ReadInto(0, size, &bytes));
      *file = std::make_unique<PreloadedDiskFile>(std::move(bytes));
      return {};
    });
  }
  IOStatus NewWritableFile(const std::string& path, const FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext*) override {
    if (options.use_direct_writes) return IOStatus::NotSupported("direct I/O");
    return Open<WritableDiskFile>(path, file, /*creates=*/true);
  }
  IOStatus ReopenWritableFile(const std::string& path, const FileOptions&,
                              std::unique_ptr<rocksdb::FSWritableFile>* file,
                              IODebugContext*) override {
    return Open<WritableDiskFile>(path, file);
  }
  IOStatus NewRandomRWFile(const std::string& path, const FileOptions&,
                           std::unique_ptr<rocksdb::FSRandomRWFile>* file,
                           IODebugContext*) override {
    return Open<ReadWriteDiskFile>(path, file);
  }
  IOStatus NewDirectory(const std::string& path, const IOOptions&,
                        std::unique_ptr<rocksdb::FSDirectory>* directory,
                        IODebugContext*) override {
    const bool is_ignored = owner_.options_.ignored_sync == Sync::kDirectory;
    *directory = std::make_unique<DiskDirectory>([this, path, is_ignored] {
      return Call([&] { return is_ignored ? Status() : FilesOf(path).SyncDirectory(path); });
    });
    return {};
  }

  IOStatus FileExists(const std::string& path, const IOOptions&, IODebugContext*) override {
    return AsNotFound(Call(
        [&] { return FilesOf(path).Exists(path) ? Status() : Status(Code::kNotFound, path); }));
  }
  IOStatus GetChildren(const std::string& path, const IOOptions&, std::vector<std::string>* names,
                       IODebugContext*) override {
    return AsNotFound(Call([&]() -> Status {
      RUTILE_ASSIGN_OR_RETURN(*names, FilesOf(path).List(path));
      return {};
    }));
  }
  IOStatus GetFileSize(const std::string& path, const IOOptions&, std::uint64_t* size,
                       IODebugContext*) override {
    return Call([&]() -> Status {
      RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, FilesOf(path).Open(path));
      RUTILE_ASSIGN_OR_RETURN(*size, file->Size());
      return {};
    });
  }
  IOStatus GetFreeSpace(const std::string& path, const IOOptions&, std::uint64_t* free,
                        IODebugContext*) override {
    return Call([&]() -> Status {
      RUTILE_ASSIGN_OR_RETURN(*free, FilesOf(path).FreeBytes());
      return {};
    });
  }
  IOStatus GetAbsolutePath(const std::string& path, const IOOptions&, std::string* absolute,
                           IODebugContext*) override {
    *absolute = path;
    return {};
  }

  IOStatus DeleteFile(const std::string& path, const IOOptions&, IODebugContext*) override {
    return Call([&] { return FilesOf(path).Remove(path); });
  }
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions&,
                      IODebugContext*) override {
    return Call([&] { return FilesOf(from).Rename(from, to); });
  }
  IOStatus LinkFile(const std::string& from, const std::string& to, const IOOptions&,
                    IODebugContext*) override {
    if (&FilesOf(from) != &owner_.disk_) return IOStatus::NotSupported("a link between two disks");
    return Call([&] { return owner_.disk_.Link(from, to); });
  }
  IOStatus CreateDir(const std::string& path, const IOOptions&, IODebugContext*) override {
    return Call([&] { return FilesOf(path).CreateDirectories(path); });
  }
  IOStatus CreateDirIfMissing(const std::string& path, const IOOptions& options,
                              IODebugContext* debug) override {
    return CreateDir(path, options, debug);
  }

  // Only one process uses the disk at a time, so a lock has no effect.
  IOStatus LockFile(const std::string&, const IOOptions&, rocksdb::FileLock** lock,
                    IODebugContext*) override {
    *lock = &lock_;
    return {};
  }
  IOStatus UnlockFile(rocksdb::FileLock*, const IOOptions&, IODebugContext*) override { return {}; }

  // The engine works without the following calls.
  IOStatus DeleteDir(const std::string&, const IOOptions&, IODebugContext*) override {
    return IOStatus::NotSupported();
  }
  IOStatus GetFileModificationTime(const std::string&, const IOOptions&, std::uint64_t*,
                                   IODebugContext*) override {
    return IOStatus::NotSupported();
  }
  IOStatus GetTestDirectory(const IOOptions&, std::string*, IODebugContext*) override {
    return IOStatus::NotSupported();
  }
  IOStatus IsDirectory(const std::string&, const IOOptions&, bool*, IODebugContext*) override {
    return IOStatus::NotSupported();
  }

 private:
  static IOStatus AsNotFound(const IOStatus& status) {
    return status.IsPathNotFound() ? IOStatus::NotFound() : status;
  }

  rutile::FileSystem& FilesOf(const std::string& path) const {
    const bool is_outside = owner_.options_.outside != nullptr && !path.starts_with(kDirectory);
    return is_outside ? *owner_.options_.outside : owner_.disk_;
  }

  IOStatus Call(const std::function<Status()>& call) const {
    MutexLock lock(owner_.mutex_);
    if (owner_.has_crashed_ || !owner_.disk_.has_power()) return IOStatus::IOError("crashed");
    return ToIoStatus(call());
  }

  template <class Adapted, class Interface>
  IOStatus Open(const std::string& path, std::unique_ptr<Interface>* out, bool creates = false) {
    DiskFile opened{.access = [this](const auto& call) { return Call(call); },
                    .ignores_syncs = owner_.options_.ignored_sync == SyncKindOf(path)};
    return Call([&]() -> Status {
      rutile::FileSystem& files = FilesOf(path);
      RUTILE_ASSIGN_OR_RETURN(opened.file, creates ? files.Create(path) : files.Open(path));
      RUTILE_ASSIGN_OR_RETURN(opened.initial_size, opened.file->Size());
      *out = std::make_unique<Adapted>(std::move(opened));
      return {};
    });
  }

  RocksDisk& owner_;
  rocksdb::FileLock lock_;
};

RocksDisk::RocksDisk(const Options& options)
    : options_(options),
      world_(options.seed),
      raw_env_(rocksdb::NewCompositeEnv(std::make_shared<Adapter>(*this))) {
  disk_.SetObserver([this](std::string_view line) { OnChange(line); });
  if (!options.is_encrypted) return;
  keyring_ = crypto::Keyring::Create(disk_, {std::string(32, 'k')}).value();
  encrypted_env_ = NewEncryptedRocksEnv(*keyring_, raw_env_.get());
}

RocksDisk::~RocksDisk() = default;

Result<std::unique_ptr<KvEngine>> RocksDisk::OpenEngine(RocksOptions options) {
  {
    MutexLock lock(mutex_);
    old_files_ = disk_.Paths();
  }
  options.directory = kDirectory;
  options.raw_env = raw_env_.get();
  options.env = encrypted_env_ != nullptr ? encrypted_env_.get() : raw_env_.get();
  const ShortPauses pauses;
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<KvEngine> engine, OpenRocksEngine(options));
  return std::unique_ptr<KvEngine>(std::make_unique<CrashingEngine>(std::move(engine), [this] {
    MutexLock lock(mutex_);
    has_crashed_ = true;
  }));
}

void RocksDisk::Restart(bool cuts_power) {
  EndFault();
  MutexLock lock(mutex_);
  has_crashed_ = false;
  if (!cuts_power && disk_.has_power()) return disk_.KillProcess();
  std::map<std::string, std::string> manifests;
  for (const std::string& path : disk_.Paths()) {
    if (SyncKindOf(path) == Sync::kManifest) manifests[path] = disk_.ContentsOf(path);
  }
  disk_.CutPower();
  for (const auto& [path, written] : manifests) {
    if (!disk_.Exists(path)) continue;
    const auto intact =
        std::ranges::mismatch(written, disk_.ContentsOf(path)).in1 - written.begin();
    const std::unique_ptr<File> file = disk_.Open(path).value();
    RUTILE_CHECK(file->Truncate(static_cast<std::uint64_t>(intact)).ok() && file->Sync().ok());
  }
}

void RocksDisk::Inject(Fault fault, std::uint64_t change, std::string text) {
  RUTILE_CHECK(change > 0);
  MutexLock lock(mutex_);
  injection_ = Injection{.fault = fault, .changes_left = change, .text = std::move(text)};
}

void RocksDisk::OnChange(std::string_view line) {
  if (!injection_ || injection_->changes_left == 0) return;
  if (line.find(injection_->text) == std::string_view::npos) return;
  if (--injection_->changes_left > 0) return;
  switch (injection_->fault) {
    case Fault::kPowerFailure: return disk_.FailPowerAfter(1);
    case Fault::kFailedWrite: return disk_.FailNext(sim::DiskOperation::kWrite);
    case Fault::kFailedSync: return disk_.FailNext(sim::DiskOperation::kSync);
    case Fault::kFailedRead: return disk_.FailNext(sim::DiskOperation::kRead);
    case Fault::kFull:
      // The engine cannot foresee a quota, so only then do its writes to SSTs fail halfway.
      disk_.SetSpaceModel(/*has_quota=*/random_.OneIn(2), /*copies_on_write=*/false);
      return disk_.SetCapacity(disk_.used_bytes() + (std::uint64_t{1} << random_.Below(22)));
  }
}

std::optional<RocksDisk::Fault> RocksDisk::struck() const {
  MutexLock lock(mutex_);
  if (!injection_ || injection_->changes_left > 0) return std::nullopt;
  return injection_->fault;
}

bool RocksDisk::EndFault() {
  MutexLock lock(mutex_);
  for (const sim::DiskOperation operation :
       {sim::DiskOperation::kRead, sim::DiskOperation::kWrite, sim::DiskOperation::kSync}) {
    disk_.FailNext(operation, 0);
  }
  disk_.SetCapacity(sim::SimFileSystem::Options().capacity_bytes);
  const std::optional<Injection> ended = std::exchange(injection_, std::nullopt);
  return ended && ended->changes_left == 0;
}

bool RocksDisk::FlipBit() {
  MutexLock lock(mutex_);
  std::erase_if(old_files_, [this](const std::string& path) {
    const bool is_data = path.ends_with(".sst") || path.ends_with(".blob");
    return !is_data || !path.starts_with(kDirectory) || disk_.SizeOf(path) == 0;
  });
  if (old_files_.empty() || injection_ || !disk_.has_power()) return false;
  // Bits rot long after the names of the meta SSTs' copies have become durable.
  RUTILE_CHECK(disk_.SyncDirectory(kDirectory).ok());
  const std::string& path = old_files_[random_.Below(old_files_.size())];
  disk_.FlipBit(path, random_.Below(8 * disk_.SizeOf(path)));
  return true;
}

std::uint64_t RocksDisk::BytesOf(std::string_view suffix) const {
  MutexLock lock(mutex_);
  std::uint64_t bytes = 0;
  for (const std::string& path : disk_.Paths()) {
    if (path.ends_with(suffix)) bytes += disk_.SizeOf(path);
  }
  return bytes;
}

}  // namespace rutile::engine::testing
