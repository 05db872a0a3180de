#include <utility>

#include "backup/repository/storage.h"
#include "env/posix/posix_files.h"

namespace rutile::backup {
namespace {

class FolderStorage final : public Storage {
 public:
  explicit FolderStorage(const std::string& path)
      : files_(path, posix::PosixFileSystem::Access::kRead) {}

  const std::string& location() const override { return files_.root(); }

  Status Put(const std::string& name, std::string_view bytes) override {
    const std::size_t slash = name.find('/');
    const std::string folder = name.substr(0, slash);
    if (!files_.Exists(folder)) RUTILE_RETURN_IF_ERROR(files_.CreateDirectories(folder));
    Status status = WriteFileAtomically(files_, folder, name.substr(slash + 1), bytes);
    // A partly written temporary file would keep a full disk full.
    if (!status.ok()) static_cast<void>(files_.Remove(name + ".new"));
    return status;
  }
  Result<std::string> Get(const std::string& name) override { return files_.ReadAll(name); }
  Result<std::vector<std::string>> List(const std::string& folder) override {
    Result<std::vector<std::string>> names = files_.List(folder);
    if (names.status().code() == Code::kNotFound) return std::vector<std::string>();
    return names;
  }
  Status Remove(const std::string& name) override {
    Status status = files_.Remove(name);
    return status.code() == Code::kNotFound ? Status() : std::move(status);
  }

 private:
  posix::PosixFileSystem files_;  // What is there is only read, so it may be write-protected.
};

}  // namespace

std::unique_ptr<Storage> NewFolderStorage(const std::string& path) {
  return std::make_unique<FolderStorage>(path);
}

}  // namespace rutile::backup
