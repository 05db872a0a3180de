#include "engine/rocks/rocks_sst_writer.h"

#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/snapshot.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table.h>
#include <rocksdb/table_properties.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "engine/rocks/rocks_block_reuse.h"
#include "engine/rocks/rocks_status.h"
#include "engine/rocks/rocks_string_env.h"

namespace rutile::engine {
namespace {

constexpr char kLinkSuffix[] = ".given";
constexpr std::size_t kVerifyReadaheadBytes = std::size_t{1} << 20;

std::string AbsolutePath(const std::string& directory, const std::string& path) {
  return std::filesystem::path(directory).parent_path() / path;
}

// Returns whether the records look compressed or encrypted, that is, whether all byte values are
// about equally frequent.
bool LooksIncompressible(const std::vector<std::pair<std::string, std::string>>& records) {
  constexpr double kMinEntropyBits = 7.8;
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
  return bits >= kMinEntropyBits;
}

// Buffers the first records as a sample, and opens the file once it can choose a compression.
class RocksSstWriter final : public SstWriter {
 public:
  RocksSstWriter(rocksdb::Options options, const RocksColumnFamily& family, std::string path)
      : options_(std::move(options)), family_(family), path_(std::move(path)) {}

  Status Put(std::string_view key, std::string_view value) override {
    if (writer_) return FromRocks(writer_->Put(key, value), family_.directory);
    sample_.emplace_back(key, value);
    sample_bytes_ += key.size() + value.size();
    return sample_bytes_ < kSampleBytes ? Status() : OpenAndWriteSample();
  }
  Status Finish() override {
    if (!writer_) RUTILE_RETURN_IF_ERROR(OpenAndWriteSample());
    return FromRocks(writer_->Finish(), family_.directory);
  }

 private:
  static constexpr std::size_t kSampleBytes = std::size_t{32} << 10;
  // The size of one write. A sync of the Raft log may have to wait for one such write.
  static constexpr std::size_t kWriteBytes = std::size_t{256} << 10;

  Status OpenAndWriteSample() {
    // The bottommost level's compression would take a fifth of a snapshot's time and gain nothing.
    if (LooksIncompressible(sample_))
      options_.bottommost_compression = rocksdb::kDisableCompressionOption;
    // Use direct I/O if the file system supports it. In the page cache, these bytes would evict
    // data that clients read, and caching them costs more than writing them.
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
  const RocksColumnFamily family_;
  const std::string path_;
  std::vector<std::pair<std::string, std::string>> sample_;
  std::size_t sample_bytes_ = 0;
  std::optional<rocksdb::SstFileWriter> writer_;
};

class RocksSstEncoder final : public SstEncoder {
 public:
  explicit RocksSstEncoder(const RocksColumnFamily& family)
      : writer_(OptionsFor(family), family, "encoded.sst") {}

  Status Consume(Cursor& cursor) override {
    const BlockReuse::Scope scope(reuse_);
    RUTILE_RETURN_IF_ERROR(writer_.Put(cursor.key(), cursor.value()));
    cursor.Next();
    return {};
  }
  Status Finish() override {
    const BlockReuse::Scope scope(reuse_);
    return writer_.Finish();
  }
  std::string TakeBytes() override { return std::exchange(bytes_, {}); }

 private:
  rocksdb::Options OptionsFor(const RocksColumnFamily& family) const {
    rocksdb::Options options = family.db.GetOptions(family.handle);
    options.env = env_.get();
    // A reused block was compressed without a dictionary.
    options.compression_opts.max_dict_bytes = 0;
    options.bottommost_compression_opts.max_dict_bytes = 0;
    auto table = *options.table_factory->GetOptions<rocksdb::BlockBasedTableOptions>();
    table.flush_block_policy_factory = reuse_.NewFlushPolicyFactory();
    options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
    return options;
  }

  std::string bytes_;
  const std::unique_ptr<rocksdb::Env> env_ = NewStringEnv(&bytes_);
  BlockReuse reuse_;
  RocksSstWriter writer_;
};

class RocksSstReceiver final : public SstReceiver {
 public:
  RocksSstReceiver(const RocksColumnFamily& family, std::string path,
                   std::unique_ptr<rocksdb::WritableFile> file)
      : family_(family), path_(std::move(path)), file_(std::move(file)) {}

  // Each part starts its way to the disk, so that a sync of the Raft log never waits for all of it.
  Status Append(std::string_view bytes) override {
    RUTILE_RETURN_IF_ERROR(FromRocks(file_->Append(bytes), family_.directory));
    const std::uint64_t offset = std::exchange(size_, size_ + bytes.size());
    return FromRocks(file_->RangeSync(offset, bytes.size()), family_.directory);
  }

  // The ingestion verifies all checksums, and finds the file in the page cache.
  Status Finish() override {
    RUTILE_RETURN_IF_ERROR(FromRocks(file_->Sync(), family_.directory));
    RUTILE_RETURN_IF_ERROR(FromRocks(file_->Close(), family_.directory));
    return ExtentOfRocksSst(family_, path_).status();
  }

 private:
  const RocksColumnFamily family_;
  const std::string path_;
  const std::unique_ptr<rocksdb::WritableFile> file_;
  std::uint64_t size_ = 0;
};

}  // namespace

Result<std::unique_ptr<SstWriter>> NewRocksSstWriter(const RocksColumnFamily& family,
                                                     rocksdb::Env& env, const std::string& path) {
  rocksdb::Options options = family.db.GetOptions(family.handle);
  options.env = &env;
  return std::unique_ptr<SstWriter>(std::make_unique<RocksSstWriter>(
      std::move(options), family, AbsolutePath(family.directory, path)));
}

std::unique_ptr<SstEncoder> NewRocksSstEncoder(const RocksColumnFamily& family) {
  return std::make_unique<RocksSstEncoder>(family);
}

Result<std::unique_ptr<SstReceiver>> NewRocksSstReceiver(const RocksColumnFamily& family,
                                                         rocksdb::Env& env,
                                                         const std::string& path) {
  const rocksdb::EnvOptions options(family.db.GetDBOptions());
  std::unique_ptr<rocksdb::WritableFile> file;
  RUTILE_RETURN_IF_ERROR(FromRocks(
      env.NewWritableFile(AbsolutePath(family.directory, path), &file, options), family.directory));
  return std::unique_ptr<SstReceiver>(
      std::make_unique<RocksSstReceiver>(family, path, std::move(file)));
}

Result<SstExtent> ExtentOfRocksSst(const RocksColumnFamily& family, const std::string& path) {
  rocksdb::SstFileReader reader(family.db.GetOptions(family.handle));
  RUTILE_RETURN_IF_ERROR(
      FromRocks(reader.Open(AbsolutePath(family.directory, path)), family.directory));
  rocksdb::ReadOptions options;
  options.fill_cache = false;
  options.total_order_seek = true;
  const std::unique_ptr<rocksdb::Iterator> iterator(reader.NewIterator(options));
  SstExtent extent{.bytes = reader.GetTableProperties()->data_size};
  iterator->SeekToFirst();
  if (iterator->Valid()) {
    extent.begin = iterator->key().ToString();
    iterator->SeekToLast();
  }
  if (!iterator->Valid()) return Status(Code::kCorruption, "cannot read the keys of " + path);
  extent.end = iterator->key().ToString() + '\0';
  return extent;
}

// RocksDB deletes the files that it ingests by moving. Giving it hard links keeps the originals
// without copying them. If a link cannot be created, RocksDB copies the files.
Status IngestIntoRocks(const RocksColumnFamilies& families, const std::vector<SstFile>& ssts,
                       bool is_isolated) {
  const auto path_of = [&](const SstFile& sst) {
    return AbsolutePath(families.directory, sst.path);
  };
  rocksdb::Env& env = *families.db.GetEnv();
  const bool are_linked = std::ranges::all_of(ssts, [&](const SstFile& sst) {
    const std::string link_path = path_of(sst) + kLinkSuffix;
    // A crash may have left the link behind.
    if (env.FileExists(link_path).ok()) env.DeleteFile(link_path).PermitUncheckedError();
    return env.LinkFile(path_of(sst), link_path).ok();
  });
  std::map<ColumnFamily, rocksdb::IngestExternalFileArg> arguments;
  for (const SstFile& sst : ssts) {
    rocksdb::IngestExternalFileArg& argument = arguments[sst.family];
    argument.column_family = families.Of(sst.family).handle;
    argument.external_files.push_back(path_of(sst) + (are_linked ? kLinkSuffix : ""));
    argument.options.move_files = are_linked;
    argument.options.write_global_seqno = false;
    argument.options.snapshot_consistency = is_isolated || sst.family == ColumnFamily::kMeta;
    argument.options.verify_checksums_before_ingest = true;
    argument.options.verify_checksums_readahead_size = kVerifyReadaheadBytes;
  }
  std::vector<rocksdb::IngestExternalFileArg> all;
  all.reserve(arguments.size());
  for (auto& [_, argument] : arguments) all.push_back(std::move(argument));
  // If no snapshot is open, RocksDB may give the records sequence number zero. A snapshot that is
  // taken during the call would then see them appear later.
  const rocksdb::ManagedSnapshot snapshot(&families.db);
  const rocksdb::Status ingested = families.db.IngestExternalFiles(all);
  if (ingested.ok() && are_linked) return {};
  for (const SstFile& sst : ssts) env.DeleteFile(path_of(sst) + kLinkSuffix).PermitUncheckedError();
  Status status = FromRocks(ingested, families.directory);
  return IsDamage(ingested) ? Status(Code::kCorruption, status.message()) : std::move(status);
}

}  // namespace rutile::engine
