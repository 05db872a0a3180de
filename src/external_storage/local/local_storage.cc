#include <utility>

#include "env/posix/posix_files.h"
#include "external_storage/storage.h"

namespace rutile::external {
namespace {

// Implements Storage in a local directory. Put() writes a temporary file and renames it.
class LocalStorage final : public Storage {
 public:
  explicit LocalStorage(const std::string& path)
      : files_(path, posix::PosixFileSystem::Access::kRead) {}

  const std::string& location() const override { return files_.root(); }

  Status Put(const std::string& name, std::string_view bytes) override {
    const std::size_t slash = name.find('/');
    const std::string directory = name.substr(0, slash);
    if (!files_.Exists(directory)) RUTILE_RETURN_IF_ERROR(files_.CreateDirectories(directory));
    Status status = WriteFileAtomically(files_, directory, name.substr(slash + 1), bytes);
    // A partly written temporary file would keep a full disk full.
    if (!status.ok()) static_cast<void>(files_.Remove(name + ".new"));
    return status;
  }
  Result<std::string> Get(const std::string& name) override { return files_.ReadAll(name); }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    Result<std::vector<std::string>> names = files_.List(directory);
    if (names.status().code() == Code::kNotFound) return std::vector<std::string>();
    return names;
  }
  Status Remove(const std::string& name) override {
    Status status = files_.Remove(name);
    return status.code() == Code::kNotFound ? Status() : std::move(status);
  }

 private:
  // Existing files are opened read-only, so they may be write-protected.
  posix::PosixFileSystem files_;
};

}  // namespace

std::unique_ptr<Storage> NewLocalStorage(const std::string& path) {
  return std::make_unique<LocalStorage>(path);
}

}  // namespace rutile::external
