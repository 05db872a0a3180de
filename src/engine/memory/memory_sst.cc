#include "engine/memory/memory_sst.h"

#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "engine/memory/image.h"

namespace rutile::engine {
namespace {

// Collects the records in memory and encodes all of them in Finish().
class MemorySstEncoder final : public SstEncoder {
 public:
  explicit MemorySstEncoder(ColumnFamily family) : records_(contents_.of(family)) {}

  Status Put(std::string_view key, std::string_view value) {
    if (records_.size() > 0 && records_.Last()->key >= key) {
      return Status(Code::kInvalidArgument, "the keys of an SST must be strictly increasing");
    }
    records_.Put(std::string(key), std::string(value));
    return {};
  }

  Status Consume(Cursor& cursor) override {
    RUTILE_RETURN_IF_ERROR(Put(cursor.key(), cursor.value()));
    cursor.Next();
    return {};
  }

  Status Finish() override {
    RUTILE_CHECK(records_.size() > 0, "an SST must have at least one record");
    bytes_ = EncodeImage(contents_);
    return {};
  }

  std::string TakeBytes() override { return std::exchange(bytes_, {}); }

 private:
  Contents contents_;
  SortedMap& records_;  // The column family of contents_ that the SST belongs to.
  std::string bytes_;
};

class MemorySstWriter final : public SstWriter {
 public:
  MemorySstWriter(std::unique_ptr<File> file, ColumnFamily family)
      : file_(std::move(file)), encoder_(family) {}

  Status Put(std::string_view key, std::string_view value) override {
    return encoder_.Put(key, value);
  }

  Status Finish() override {
    RUTILE_RETURN_IF_ERROR(encoder_.Finish());
    RUTILE_RETURN_IF_ERROR(file_->WriteAt(0, encoder_.TakeBytes()));
    return file_->Sync();
  }

 private:
  const std::unique_ptr<File> file_;
  MemorySstEncoder encoder_;
};

class MemorySstReceiver final : public SstReceiver {
 public:
  explicit MemorySstReceiver(std::unique_ptr<File> file) : file_(std::move(file)) {}

  Status Append(std::string_view bytes) override {
    bytes_.append(bytes);
    return {};
  }

  Status Finish() override {
    RUTILE_RETURN_IF_ERROR(DecodeImage(bytes_).status());
    RUTILE_RETURN_IF_ERROR(file_->WriteAt(0, bytes_));
    return file_->Sync();
  }

 private:
  const std::unique_ptr<File> file_;
  std::string bytes_;
};

}  // namespace

Result<std::unique_ptr<SstWriter>> NewMemorySstWriter(FileSystem& files, const SstFile& sst) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files.Create(sst.path));
  return std::unique_ptr<SstWriter>(std::make_unique<MemorySstWriter>(std::move(file), sst.family));
}

std::unique_ptr<SstEncoder> NewMemorySstEncoder(ColumnFamily family) {
  return std::make_unique<MemorySstEncoder>(family);
}

Result<std::unique_ptr<SstReceiver>> NewMemorySstReceiver(FileSystem& files, const SstFile& sst) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files.Create(sst.path));
  return std::unique_ptr<SstReceiver>(std::make_unique<MemorySstReceiver>(std::move(file)));
}

Result<SortedMap> ReadMemorySst(FileSystem& files, const SstFile& sst) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(sst.path));
  Result<Contents> contents = DecodeImage(bytes);
  if (!contents.ok()) return contents.status().WithContext(sst.path);
  return contents.value().of(sst.family);
}

}  // namespace rutile::engine
