#include "engine/memory/memory_sst.h"

#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "engine/memory/image.h"

namespace rutile::engine {
namespace {

class MemoryTableWriter final : public TableWriter {
 public:
  MemoryTableWriter(std::unique_ptr<File> file, Family family)
      : file_(std::move(file)), records_(contents_.of(family)) {}

  Status Put(std::string_view key, std::string_view value) override {
    if (records_.size() > 0 && records_.Last()->key >= key) {
      return Status(Code::kInvalidArgument, "keys of a table have to ascend");
    }
    records_ = records_.Put(std::string(key), std::string(value));
    return {};
  }

  Status Finish() override {
    RUTILE_CHECK(records_.size() > 0, "a table without a record");
    RUTILE_RETURN_IF_ERROR(file_->WriteAt(0, EncodeImage(contents_)));
    return file_->Sync();
  }

 private:
  const std::unique_ptr<File> file_;
  Contents contents_;
  SortedMap& records_;  // The one family.
};

}  // namespace

Result<std::unique_ptr<TableWriter>> NewMemoryTable(FileSystem& files, const Table& table) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files.Create(table.path));
  return std::unique_ptr<TableWriter>(
      std::make_unique<MemoryTableWriter>(std::move(file), table.family));
}

Result<SortedMap> ReadMemoryTable(FileSystem& files, const Table& table) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(table.path));
  Result<Contents> contents = DecodeImage(bytes);
  if (!contents.ok()) return contents.status().WithContext(table.path);
  return contents.value().of(table.family);
}

}  // namespace rutile::engine
