#include "engine/memory/memory_sst.h"

#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "engine/memory/image.h"

namespace rutile::engine {
namespace {

// Collects the records in memory and writes the whole file in Finish().
class MemorySstWriter final : public SstWriter {
 public:
  MemorySstWriter(std::unique_ptr<File> file, ColumnFamily family)
      : file_(std::move(file)), records_(contents_.of(family)) {}

  Status Put(std::string_view key, std::string_view value) override {
    if (records_.size() > 0 && records_.Last()->key >= key) {
      return Status(Code::kInvalidArgument, "the keys of an SST must be strictly increasing");
    }
    records_.Put(std::string(key), std::string(value));
    return {};
  }

  Status Finish() override {
    RUTILE_CHECK(records_.size() > 0, "an SST must have at least one record");
    RUTILE_RETURN_IF_ERROR(file_->WriteAt(0, EncodeImage(contents_)));
    return file_->Sync();
  }

 private:
  const std::unique_ptr<File> file_;
  Contents contents_;
  SortedMap& records_;  // The column family of contents_ that the SST belongs to.
};

}  // namespace

Result<std::unique_ptr<SstWriter>> NewMemorySstWriter(FileSystem& files, const SstFile& sst) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files.Create(sst.path));
  return std::unique_ptr<SstWriter>(std::make_unique<MemorySstWriter>(std::move(file), sst.family));
}

Result<SortedMap> ReadMemorySst(FileSystem& files, const SstFile& sst) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(sst.path));
  Result<Contents> contents = DecodeImage(bytes);
  if (!contents.ok()) return contents.status().WithContext(sst.path);
  return contents.value().of(sst.family);
}

}  // namespace rutile::engine
