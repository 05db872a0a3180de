#include "engine/rocks/rocks_string_env.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <cstdint>

namespace rutile::engine {
namespace {

class StringFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  explicit StringFileSystem(std::string* bytes)
      : FileSystemWrapper(rocksdb::FileSystem::Default()), bytes_(bytes) {}

  const char* Name() const override { return "StringFileSystem"; }
  rocksdb::IOStatus NewWritableFile(const std::string&, const rocksdb::FileOptions&,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext*) override {
    *file = std::make_unique<File>(bytes_);
    return {};
  }
  // RocksDB deletes a file that it could not finish. That call must not reach the disk.
  rocksdb::IOStatus DeleteFile(const std::string&, const rocksdb::IOOptions&,
                               rocksdb::IODebugContext*) override {
    bytes_->clear();
    return {};
  }

 private:
  class File final : public rocksdb::FSWritableFile {
   public:
    explicit File(std::string* bytes) : bytes_(bytes) {}

    using FSWritableFile::Append;
    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions&,
                             rocksdb::IODebugContext*) override {
      bytes_->append(data.data(), data.size());
      size_ += data.size();
      return {};
    }
    rocksdb::IOStatus Close(const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
      return {};
    }
    rocksdb::IOStatus Flush(const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
      return {};
    }
    rocksdb::IOStatus Sync(const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
      return {};
    }
    std::uint64_t GetFileSize(const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
      return size_;
    }

   private:
    std::string* bytes_;
    std::uint64_t size_ = 0;
  };

  std::string* bytes_;
};

}  // namespace

std::unique_ptr<rocksdb::Env> NewStringEnv(std::string* bytes) {
  return rocksdb::NewCompositeEnv(std::make_shared<StringFileSystem>(bytes));
}

}  // namespace rutile::engine
