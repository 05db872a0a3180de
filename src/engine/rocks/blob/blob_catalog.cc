#include "engine/rocks/blob/blob_catalog.h"

#include <fmt/core.h>
#include <rocksdb/db.h>
#include <rocksdb/metadata.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/table_properties.h>

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "codec/integers.h"
#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/rocks_versions.h"

namespace rutile::engine {
namespace {

constexpr char kBlobsProperty[] = "rutile.blobs";
// While the files stay the same, only one in this many calls tries an unreadable SST again.
constexpr std::uint64_t kCallsPerCatalogRetry = 64;

std::string EncodeBlobReferences(const BlobReferences& references) {
  std::string encoded;
  codec::PutVarint(&encoded, references.files.size());
  for (const auto& [number, share] : references.files) {
    codec::PutVarint(&encoded, number);
    codec::PutVarint(&encoded, share.bytes);
    codec::PutFixed8(&encoded, share.compression);
  }
  for (const BlobReferences::Sample& sample : references.samples) {
    codec::PutBytes(&encoded, sample.key);
    codec::PutVarint(&encoded, sample.bytes);
  }
  return encoded;
}

BlobReferences DecodeBlobReferences(std::string_view encoded) {
  BlobReferences references;
  codec::Reader reader(encoded);
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    const std::uint64_t number = reader.Varint();
    references.files[number] = {.bytes = reader.Varint(), .compression = reader.Fixed8()};
  }
  while (reader.ok() && !reader.Done()) {
    references.samples.push_back({.key = std::string(reader.Bytes()), .bytes = reader.Varint()});
  }
  if (!reader.ok()) return {};
  return references;
}

// Returns no references if the SST cannot be read.
BlobReferences ReadBlobReferences(const RocksColumnFamily& family, const std::string& path) {
  rocksdb::Options options;
  options.env = family.db.GetEnv();
  rocksdb::SstFileReader reader(options);
  if (const rocksdb::Status opened = reader.Open(path); !opened.ok()) {
    family.suspects.Record(opened);
    return {};
  }
  const auto properties = reader.GetTableProperties();
  const auto found = properties->user_collected_properties.find(kBlobsProperty);
  if (found == properties->user_collected_properties.end()) return {};
  return DecodeBlobReferences(found->second);
}

// Collects the references of one SST, on the thread that writes it.
class BlobReferenceCollector final : public rocksdb::TablePropertiesCollector {
 public:
  struct Factory final : rocksdb::TablePropertiesCollectorFactory {
    const char* Name() const override { return kBlobsProperty; }
    rocksdb::TablePropertiesCollector* CreateTablePropertiesCollector(Context) override {
      return std::make_unique<BlobReferenceCollector>().release();
    }
  };

  const char* Name() const override { return kBlobsProperty; }
  rocksdb::Status AddUserKey(const rocksdb::Slice& key, const rocksdb::Slice& value,
                             rocksdb::EntryType type, rocksdb::SequenceNumber,
                             std::uint64_t) override {
    if (type != rocksdb::kEntryBlobIndex) return {};
    const BlobIndex index = BlobIndex::Decode(value.ToStringView());
    BlobReferences::Share& share = references_.files[index.file];
    const std::uint64_t bytes = kBlobRecordHeaderBytes + key.size() + index.bytes;
    share.bytes += bytes;
    share.compression = index.compression;
    AddSample({.key = key.ToString(), .bytes = references_.bytes() + bytes});
    return {};
  }
  rocksdb::Status Finish(rocksdb::UserCollectedProperties* properties) override {
    if (references_.files.empty()) return {};
    (*properties)[kBlobsProperty] = EncodeBlobReferences(references_);
    return {};
  }
  rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

 private:
  // The distance between samples grows with the bytes before them, up to a limit.
  static constexpr std::uint64_t kDistanceDivisor = 256;
  static constexpr std::uint64_t kMaxDistance = std::uint64_t{8} << 20;

  void AddSample(BlobReferences::Sample sample) {
    std::vector<BlobReferences::Sample>& samples = references_.samples;
    const std::uint64_t distance = std::min(sample.bytes / kDistanceDivisor, kMaxDistance);
    if (samples.size() >= 2 && sample.bytes - samples[samples.size() - 2].bytes <= distance) {
      samples.pop_back();
    }
    samples.push_back(std::move(sample));
  }

  BlobReferences references_;
};

}  // namespace

std::shared_ptr<rocksdb::TablePropertiesCollectorFactory> NewBlobReferenceCollectorFactory() {
  return std::make_shared<BlobReferenceCollector::Factory>();
}

std::uint64_t BlobReferences::BytesBefore(std::string_view key) const {
  const auto next =
      std::ranges::partition_point(samples, [&](const Sample& one) { return one.key < key; });
  return next == samples.begin() ? 0 : std::prev(next)->bytes;
}

std::vector<const BlobLayout::Sst*> BlobLayout::Overlapping(std::string_view begin,
                                                            std::string_view end) const {
  std::vector<const Sst*> found;
  for (const std::vector<std::uint64_t>& run : runs) {
    auto next = std::ranges::partition_point(
        run, [&](std::uint64_t number) { return ssts.at(number).last < begin; });
    for (; next != run.end() && (end.empty() || ssts.at(*next).first < end); ++next) {
      found.push_back(&ssts.at(*next));
    }
  }
  return found;
}

std::uint64_t BlobLayout::BytesIn(std::string_view begin, std::string_view end) const {
  if (end <= begin) return 0;
  std::uint64_t bytes = 0;
  for (const Sst* sst : Overlapping(begin, end)) {
    bytes += sst->references->BytesBefore(end) - sst->references->BytesBefore(begin);
  }
  return bytes;
}

std::vector<Bounds> BlobLayout::SplitAtSsts(std::string begin, const std::string& end) const {
  const auto is_before_end = [&](const std::string& key) { return end.empty() || key < end; };
  std::set<std::string> cuts;
  for (const Sst* sst : Overlapping(begin, end)) {
    if (sst->HasMostlyBlobs() && begin <= sst->first && is_before_end(sst->last))
      cuts.insert(sst->last);
  }
  std::vector<Bounds> ranges;
  for (const std::string& cut : cuts) {
    if (begin < cut) ranges.push_back({.lower = begin, .upper = cut});
    begin = cut + '\0';
  }
  if (is_before_end(begin)) ranges.push_back({.lower = begin, .upper = end});
  return ranges;
}

std::shared_ptr<const BlobLayout> BlobCatalog::Current() const {
  const auto is_stale = [this](const BlobLayout& layout) {
    return layout.version != Property(rocksdb::DB::Properties::kCurrentSuperVersionNumber);
  };
  MutexLock lock(mutex_);  // One load serves all callers that wait for it.
  const bool retries = !layout_->is_complete && ++incomplete_calls_ % kCallsPerCatalogRetry == 0;
  if (retries || is_stale(*layout_)) layout_ = std::make_shared<BlobLayout>(Load(*layout_));
  // A compaction may have deleted an SST before it was read.
  if (!layout_->is_complete && is_stale(*layout_)) {
    layout_ = std::make_shared<BlobLayout>(Load(*layout_));
  }
  return layout_;
}

std::uint64_t BlobCatalog::Property(const std::string& name) const {
  std::uint64_t number = 0;
  return family_.db.GetIntProperty(family_.handle, name, &number) ? number : 0;
}

BlobLayout BlobCatalog::Load(const BlobLayout& previous) const {
  BlobLayout layout{.version = Property(rocksdb::DB::Properties::kCurrentSuperVersionNumber)};
  if (Property(rocksdb::DB::Properties::kNumBlobFiles) == 0) return layout;
  rocksdb::ColumnFamilyMetaData metadata;
  family_.db.GetColumnFamilyMetaData(family_.handle, &metadata);
  for (const rocksdb::BlobMetaData& file : metadata.blob_files) {
    layout.files[file.blob_file_number] = {
        .path = fmt::format("{}/{:06}.blob", family_.directory, file.blob_file_number),
        .record_bytes = file.total_blob_bytes};
  }
  for (const rocksdb::LevelMetaData& level : metadata.levels) {
    layout.runs.emplace_back();
    for (const rocksdb::SstFileMetaData& file : level.files) {
      if (file.oldest_blob_file_number == 0) continue;
      if (level.level == 0) layout.runs.emplace_back();
      layout.runs.back().push_back(file.file_number);
      layout.ssts[file.file_number] = {.path = file.db_path + file.name,
                                       .first = file.smallestkey,
                                       .last = file.largestkey,
                                       .bytes = file.size,
                                       .level = level.level};
    }
  }
  for (auto& [number, sst] : layout.ssts) {
    const auto known = previous.ssts.find(number);
    sst.references = known != previous.ssts.end() && !known->second.references->files.empty()
                         ? known->second.references
                         : std::make_shared<BlobReferences>(ReadBlobReferences(family_, sst.path));
    if (sst.references->files.empty()) layout.is_complete = false;
    for (const auto& [blob, share] : sst.references->files) {
      const auto file = layout.files.find(blob);
      if (file == layout.files.end()) continue;
      file->second.live_bytes += share.bytes;
      file->second.compression = share.compression;
    }
  }
  return layout;
}

}  // namespace rutile::engine
