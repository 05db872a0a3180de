#include "engine/rocks/rocks_value_sizes.h"

#include <rocksdb/db.h>
#include <rocksdb/metadata.h>
#include <rocksdb/table_properties.h>

#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "base/random.h"
#include "codec/integers.h"
#include "engine/rocks/rocks_versions.h"

namespace rutile::engine {
namespace {

constexpr char kValueSizesProperty[] = "rutile.values";
// A value below the first size that replaces one above the second frees most of its space.
constexpr std::uint64_t kSmallValueBytes = 512;
constexpr std::uint64_t kLargeValueBytes = 4096;
// RocksDB keeps the properties of all open SSTs in memory.
constexpr std::size_t kMaxSampledKeys = 32;
constexpr std::size_t kMaxSampledBytes = 2048;

// A uniform sample of `population` keys.
struct KeySample {
  std::uint64_t population = 0;
  std::vector<std::string> keys = {};
};

struct ValueSizes {
  std::uint64_t largest = 0;
  // The tombstones and the small values. Either may be rare among the other.
  std::array<KeySample, 2> samples = {};
};

ValueSizes ValueSizesOf(const rocksdb::TableProperties& sst) {
  const auto found = sst.user_collected_properties.find(kValueSizesProperty);
  if (found == sst.user_collected_properties.end()) {
    return {.largest = sst.raw_value_size / std::max<std::uint64_t>(sst.num_entries, 1)};
  }
  codec::Reader reader(found->second);
  ValueSizes sizes{.largest = reader.Varint()};
  for (KeySample& sample : sizes.samples) {
    sample.population = reader.Varint();
    for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
      sample.keys.emplace_back(reader.Bytes());
    }
  }
  return sizes;
}

// Collects the ValueSizes of one SST, on the thread that writes it.
class ValueSizeCollector final : public rocksdb::TablePropertiesCollector {
 public:
  struct Factory final : rocksdb::TablePropertiesCollectorFactory {
    const char* Name() const override { return kValueSizesProperty; }
    rocksdb::TablePropertiesCollector* CreateTablePropertiesCollector(Context /*sst*/) override {
      return std::make_unique<ValueSizeCollector>().release();
    }
  };

  const char* Name() const override { return kValueSizesProperty; }

  rocksdb::Status AddUserKey(const rocksdb::Slice& key, const rocksdb::Slice& value,
                             rocksdb::EntryType type, rocksdb::SequenceNumber sequence,
                             std::uint64_t /*file_size*/) override {
    const std::uint64_t bytes = type == rocksdb::kEntryBlobIndex
                                    ? BlobIndex::Decode(value.ToStringView()).bytes
                                    : value.size();
    sizes_.largest = std::max(sizes_.largest, bytes);
    // RocksDB clears the sequence number of a record that has nothing below it.
    if (bytes < kSmallValueBytes && sequence != 0) {
      Offer(key, sizes_.samples[type == rocksdb::kEntryDelete ? 0 : 1]);
    }
    return {};
  }

  rocksdb::Status Finish(rocksdb::UserCollectedProperties* properties) override {
    std::string& encoded = (*properties)[kValueSizesProperty];
    encoded.clear();
    codec::PutVarint(&encoded, sizes_.largest);
    for (const KeySample& sample : sizes_.samples) {
      std::size_t count = 0;
      for (std::size_t bytes = 0; count < sample.keys.size() && bytes < kMaxSampledBytes; ++count) {
        bytes += sample.keys[count].size();
      }
      codec::PutVarint(&encoded, sample.population);
      codec::PutVarint(&encoded, count);
      for (std::size_t i = 0; i < count; ++i) codec::PutBytes(&encoded, sample.keys[i]);
    }
    return {};
  }

  rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

 private:
  // This is reservoir sampling. Taking every nth key would fail for rows with a regular layout.
  void Offer(const rocksdb::Slice& key, KeySample& sample) {
    if (++sample.population <= kMaxSampledKeys) return sample.keys.push_back(key.ToString());
    const std::uint64_t slot = random_.Below(sample.population);
    if (slot < kMaxSampledKeys) sample.keys[slot] = key.ToStringView();
  }

  SeededRandom random_{1};
  ValueSizes sizes_;
};

// An SST whose properties cannot be read is left out.
rocksdb::TablePropertiesCollection PropertiesWithin(const RocksColumnFamily& family,
                                                    const Bounds& bounds) {
  rocksdb::TablePropertiesCollection ssts;
  const rocksdb::Range range(bounds.lower, bounds.upper);
  family.db.GetPropertiesOfTablesInRange(family.handle, &range, 1, &ssts).PermitUncheckedError();
  return ssts;
}

std::uint64_t LargestValueIn(const rocksdb::TablePropertiesCollection& ssts) {
  std::uint64_t largest = 0;
  for (const auto& [path, sst] : ssts) largest = std::max(largest, ValueSizesOf(*sst).largest);
  return largest;
}

// Returns the size of the large values of `key` that are older than one of its small records.
std::uint64_t HiddenBytesOf(const RocksColumnFamily& family, const std::string& key) {
  std::uint64_t hidden = 0;
  ForEachStoredKey(family, {.lower = key, .upper = key + '\0'},
                   [&](const std::string& /*key*/, std::span<const StoredVersion> versions) {
                     bool is_hidden = false;
                     for (const StoredVersion& version : versions) {
                       const std::uint64_t bytes = version.value_bytes;
                       if (is_hidden && bytes >= kLargeValueBytes) hidden += bytes;
                       is_hidden = is_hidden || bytes < kSmallValueBytes;
                     }
                     return false;
                   });
  return hidden;
}

}  // namespace

std::shared_ptr<rocksdb::TablePropertiesCollectorFactory> NewValueSizeCollectorFactory() {
  return std::make_shared<ValueSizeCollector::Factory>();
}

std::uint64_t LargestValueInSsts(const RocksColumnFamily& family, const Bounds& bounds) {
  return LargestValueIn(PropertiesWithin(family, bounds));
}

std::uint64_t EstimateHiddenBytes(const RocksColumnFamily& family,
                                  const rocksdb::SstFileMetaData& sst) {
  const rocksdb::TablePropertiesCollection ssts =
      PropertiesWithin(family, {.lower = sst.smallestkey, .upper = sst.largestkey + '\0'});
  const auto own = ssts.find(sst.db_path + sst.name);
  if (own == ssts.end() || LargestValueIn(ssts) < kLargeValueBytes) return 0;
  std::uint64_t hidden = 0;
  const ValueSizes sizes = ValueSizesOf(*own->second);
  for (const KeySample& sample : sizes.samples) {
    for (const std::string& key : sample.keys) {
      hidden += HiddenBytesOf(family, key) * sample.population / sample.keys.size();
    }
  }
  return hidden;
}

}  // namespace rutile::engine
