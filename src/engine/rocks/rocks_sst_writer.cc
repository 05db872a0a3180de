#include "engine/rocks/rocks_sst_writer.h"

#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/sst_file_writer.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

constexpr char kGiven[] = ".given";

std::string AbsolutePath(const std::string& directory, const std::string& path) {
  return std::filesystem::path(directory).parent_path() / path;
}

// Whether the values look compressed or encrypted: all bytes are about equally frequent.
bool IsNoise(const std::vector<std::pair<std::string, std::string>>& records) {
  constexpr double kBitsOfNoise = 7.8;
  std::array<double, 256> counts = {};
  double all = 0;
  for (const auto& [key, value] : records) {
    for (const char byte : key + value) ++counts[static_cast<unsigned char>(byte)];
    all += static_cast<double>(key.size() + value.size());
  }
  double bits = 0;
  for (const double count : counts) {
    if (count > 0) bits -= count / all * std::log2(count / all);
  }
  return bits >= kBitsOfNoise;
}

// Begins its file when it has seen enough records to choose a compression.
class RocksTableWriter final : public TableWriter {
 public:
  RocksTableWriter(rocksdb::Options options, const RocksFamily& family, std::string path)
      : options_(std::move(options)), family_(family), path_(std::move(path)) {}

  Status Put(std::string_view key, std::string_view value) override {
    if (writer_) return FromRocks(writer_->Put(key, value), family_.directory);
    sample_.emplace_back(key, value);
    sample_bytes_ += key.size() + value.size();
    return sample_bytes_ < kSampleBytes ? Status() : Begin();
  }
  Status Finish() override {
    if (!writer_) RUTILE_RETURN_IF_ERROR(Begin());
    return FromRocks(writer_->Finish(), family_.directory);
  }

 private:
  static constexpr std::size_t kSampleBytes = std::size_t{32} << 10;
  // A sync of the log may have to wait for one of these.
  static constexpr std::size_t kWriteBytes = std::size_t{256} << 10;

  Status Begin() {
    // The lowest level's compression would take a fifth of a snapshot's time and gain nothing.
    if (IsNoise(sample_)) options_.bottommost_compression = rocksdb::kDisableCompressionOption;
    // Past the system's cache where the file system allows it: there these bytes would take the
    // place of what clients read, and cost more than writing them does.
    if (!Open(/*is_direct=*/true).ok()) RUTILE_RETURN_IF_ERROR(Open(/*is_direct=*/false));
    for (const auto& [key, value] : std::exchange(sample_, {})) {
      RUTILE_RETURN_IF_ERROR(Put(key, value));
    }
    return {};
  }

  Status Open(bool is_direct) {
    rocksdb::EnvOptions file(options_);
    file.use_direct_writes = is_direct;
    file.writable_file_max_buffer_size = kWriteBytes;
    writer_.emplace(file, options_, family_.handle, /*invalidate_page_cache=*/false);
    return FromRocks(writer_->Open(path_), family_.directory);
  }

  rocksdb::Options options_;
  const RocksFamily family_;
  const std::string path_;
  std::vector<std::pair<std::string, std::string>> sample_;
  std::size_t sample_bytes_ = 0;
  std::optional<rocksdb::SstFileWriter> writer_;
};

}  // namespace

Result<std::unique_ptr<TableWriter>> NewRocksTable(const RocksFamily& family, rocksdb::Env& env,
                                                   const std::string& path) {
  rocksdb::Options options = family.db.GetOptions(family.handle);
  options.env = &env;
  return std::unique_ptr<TableWriter>(std::make_unique<RocksTableWriter>(
      std::move(options), family, AbsolutePath(family.directory, path)));
}

// RocksDB takes what it is given away. Another name of the same bytes spares copying them.
Status IngestIntoRocks(const RocksFamilies& families, const std::vector<Table>& tables) {
  const auto path_of = [&](const Table& table) {
    return AbsolutePath(families.directory, table.path);
  };
  rocksdb::Env& env = *families.db.GetEnv();
  const bool have_names = std::ranges::all_of(tables, [&](const Table& table) {
    const std::string name = path_of(table) + kGiven;
    // Perhaps there is one since a crash.
    if (env.FileExists(name).ok()) env.DeleteFile(name).PermitUncheckedError();
    return env.LinkFile(path_of(table), name).ok();
  });
  std::map<Family, rocksdb::IngestExternalFileArg> arguments;
  for (const Table& table : tables) {
    rocksdb::IngestExternalFileArg& argument = arguments[table.family];
    argument.column_family = families.Of(table.family).handle;
    argument.external_files.push_back(path_of(table) + (have_names ? kGiven : ""));
    argument.options.move_files = have_names;
    argument.options.write_global_seqno = false;
  }
  std::vector<rocksdb::IngestExternalFileArg> all;
  all.reserve(arguments.size());
  for (auto& [_, argument] : arguments) all.push_back(std::move(argument));
  return FromRocks(families.db.IngestExternalFiles(all), families.directory);
}

}  // namespace rutile::engine
