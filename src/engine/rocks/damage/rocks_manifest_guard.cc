#include "engine/rocks/damage/rocks_manifest_guard.h"

#include <rocksdb/file_system.h>

#include <atomic>
#include <utility>

#include "engine/rocks/damage/rocks_health.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

// Implements NewManifestGuard(). Thread-safe.
class ManifestGuard final : public rocksdb::FileSystemWrapper {
 public:
  using IOStatus = rocksdb::IOStatus;
  using IOOptions = rocksdb::IOOptions;
  using IODebugContext = rocksdb::IODebugContext;

  ManifestGuard(const std::shared_ptr<rocksdb::FileSystem>& base,
                std::shared_ptr<RocksHealth> health, std::string directory)
      : FileSystemWrapper(base), health_(std::move(health)), directory_(std::move(directory)) {}

  const char* Name() const override { return "ManifestGuard"; }

  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext* debug) override {
    IOStatus status = target()->NewWritableFile(path, options, file, debug);
    if (status.ok() && path.substr(path.rfind('/') + 1).starts_with("MANIFEST-")) {
      *file = std::make_unique<Manifest>(std::move(*file), *this);
    }
    return status;
  }

  IOStatus DeleteFile(const std::string& path, const IOOptions& options,
                      IODebugContext* debug) override {
    if (has_failed_) return IOStatus::IOError("kept after a failed write of the MANIFEST", path);
    return target()->DeleteFile(path, options, debug);
  }

  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions& options,
                      IODebugContext* debug) override {
    IOStatus status;
    if (to.ends_with("/CURRENT")) {
      std::unique_ptr<rocksdb::FSDirectory> directory;
      status = target()->NewDirectory(directory_, options, &directory, debug);
      if (status.ok()) status = directory->Fsync(options, debug);
    }
    return status.ok() ? target()->RenameFile(from, to, options, debug) : status;
  }

 private:
  class Manifest final : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    Manifest(std::unique_ptr<rocksdb::FSWritableFile>&& file, ManifestGuard& owner)
        : FSWritableFileOwnerWrapper(std::move(file)), owner_(owner) {}

    IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                    IODebugContext* debug) override {
      return owner_.Record(target()->Append(data, options, debug));
    }
    IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                    const rocksdb::DataVerificationInfo& /*info*/, IODebugContext* debug) override {
      return Append(data, options, debug);
    }
    IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
      return owner_.Record(target()->Sync(options, debug));
    }
    IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
      return owner_.Record(target()->Fsync(options, debug));
    }

   private:
    ManifestGuard& owner_;
  };

  IOStatus Record(IOStatus status) {
    if (status.ok()) return status;
    has_failed_ = true;
    static_cast<void>(health_->Fail(FromRocks(status, directory_)));
    return status;
  }

  const std::shared_ptr<RocksHealth> health_;
  const std::string directory_;
  std::atomic<bool> has_failed_ = false;
};

}  // namespace

std::shared_ptr<rocksdb::FileSystem> NewManifestGuard(
    const std::shared_ptr<rocksdb::FileSystem>& base, std::shared_ptr<RocksHealth> health,
    std::string directory) {
  return std::make_shared<ManifestGuard>(base, std::move(health), std::move(directory));
}

}  // namespace rutile::engine
