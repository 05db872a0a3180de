#include "api/br/format/sst_writer.h"

#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table.h>
#include <rocksdb/table_properties.h>

#include <cstddef>
#include <utility>

#include "api/br/format/tikv_properties.h"
#include "engine/rocks/rocks_string_env.h"

namespace rutile::br {
namespace {

constexpr std::size_t kTikvBlockBytes = std::size_t{32} << 10;
// A file that outgrows the first size gets room for a whole piece of a backup at once. Doubling
// the buffer would copy it and fault in its pages again each time.
constexpr std::size_t kSmallFileBytes = std::size_t{1} << 20;
constexpr std::size_t kLargeFileBytes = std::size_t{40} << 20;

class TikvCollector final : public rocksdb::TablePropertiesCollector {
 public:
  explicit TikvCollector(SstContent content) : properties_(content) {}

  const char* Name() const override { return "rutile.tikv-properties"; }
  rocksdb::Status AddUserKey(const rocksdb::Slice& key, const rocksdb::Slice& value,
                             rocksdb::EntryType, rocksdb::SequenceNumber, std::uint64_t) override {
    properties_.Add({key.data(), key.size()}, {value.data(), value.size()});
    return {};
  }
  rocksdb::Status Finish(rocksdb::UserCollectedProperties* properties) override {
    properties->merge(properties_.Encode());
    return {};
  }
  rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

 private:
  TikvProperties properties_;
};

class TikvCollectorFactory final : public rocksdb::TablePropertiesCollectorFactory {
 public:
  explicit TikvCollectorFactory(SstContent content) : content_(content) {}

  const char* Name() const override { return "rutile.tikv-properties"; }
  rocksdb::TablePropertiesCollector* CreateTablePropertiesCollector(Context) override {
    return std::make_unique<TikvCollector>(content_).release();
  }

 private:
  SstContent content_;
};

rocksdb::CompressionType ToRocksCompression(SstCompression compression) {
  switch (compression) {
    case SstCompression::kLz4: return rocksdb::kLZ4Compression;
    case SstCompression::kSnappy: return rocksdb::kSnappyCompression;
    case SstCompression::kZstd: return rocksdb::kZSTD;
    case SstCompression::kNone: break;
  }
  return rocksdb::kNoCompression;
}

rocksdb::Options TikvSstOptions(const SstOptions& sst, rocksdb::Env* env) {
  rocksdb::BlockBasedTableOptions table;
  table.format_version = 2;
  table.checksum = rocksdb::kCRC32c;
  table.block_size = kTikvBlockBytes;
  table.no_block_cache = true;
  rocksdb::Options options;
  options.env = env;
  options.db_host_id.clear();
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  options.compression = ToRocksCompression(sst.compression);
  if (sst.compression_level != 0) options.compression_opts.level = sst.compression_level;
  options.table_properties_collector_factories = {
      std::make_shared<TikvCollectorFactory>(sst.content)};
  return options;
}

Status FromSstFileWriter(const rocksdb::Status& status) {
  if (status.ok()) return {};
  return Status(status.IsInvalidArgument() ? Code::kInvalidArgument : Code::kInternal,
                "cannot write an SST: " + status.ToString());
}

class MemorySstWriter final : public SstWriter {
 public:
  // Like TiKV, it names no column family, so the file can be ingested into any.
  explicit MemorySstWriter(const SstOptions& options)
      : env_(engine::NewStringEnv(&bytes_)),
        writer_(rocksdb::EnvOptions(), TikvSstOptions(options, env_.get()),
                /*column_family=*/nullptr, /*invalidate_page_cache=*/false) {}

  Status Open() { return FromSstFileWriter(writer_.Open("memory.sst")); }

  Status Put(std::string_view key, std::string_view value) override {
    RUTILE_RETURN_IF_ERROR(FromSstFileWriter(writer_.Put(key, value)));
    if (bytes_.size() > kSmallFileBytes) bytes_.reserve(kLargeFileBytes);
    ++count_;
    return {};
  }
  Result<std::string> Finish() override {
    RUTILE_RETURN_IF_ERROR(FromSstFileWriter(writer_.Finish()));
    return std::move(bytes_);
  }

  std::uint64_t count() const override { return count_; }
  std::uint64_t file_bytes() const override { return writer_.FileSize(); }

 private:
  std::string bytes_;
  std::unique_ptr<rocksdb::Env> env_;
  mutable rocksdb::SstFileWriter writer_;  // Its FileSize() is not const.
  std::uint64_t count_ = 0;
};

}  // namespace

Result<std::unique_ptr<SstWriter>> SstWriter::Create(const SstOptions& options) {
  auto writer = std::make_unique<MemorySstWriter>(options);
  RUTILE_RETURN_IF_ERROR(writer->Open());
  return std::unique_ptr<SstWriter>(std::move(writer));
}

}  // namespace rutile::br
