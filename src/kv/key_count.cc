#include "kv/key_count.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "codec/keys.h"
#include "kv/split_keys.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using engine::ColumnFamily;

constexpr std::size_t kSampledParts = 8;

// The result of counting the keys at the beginning of a range.
struct KeySample {
  std::uint64_t records = 0;
  std::uint64_t keys = 0;
  std::optional<std::string> stopped_at = {};  // It is absent if the whole range was counted.
};

Result<mvcc::Write::Kind> KindOfWrite(std::string_view record) {
  if (mvcc::ShortValueOf(record)) return mvcc::Write::Kind::kPut;
  RUTILE_ASSIGN_OR_RETURN(const mvcc::Write write, mvcc::DecodeWrite(record));
  return write.kind;
}

Result<KeySample> SampleKeys(const engine::Snapshot& snapshot, ColumnFamily family,
                             engine::Bounds bounds, std::size_t max_records) {
  bounds.is_bulk = true;
  const std::unique_ptr<engine::Iterator> records = snapshot.NewIterator(family, bounds);
  KeySample sample;
  std::string decided;  // The last key whose latest version has been seen.
  for (records->Seek(bounds.lower); records->Valid(); records->Next(), ++sample.records) {
    if (sample.records == max_records) {
      sample.stopped_at = records->key();
      break;
    }
    if (family != ColumnFamily::kWrite) {
      ++sample.keys;
      continue;
    }
    const std::optional<mvcc::VersionKeyParts> version = mvcc::SplitVersionKey(records->key());
    if (!version || version->lock_key == decided) continue;
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Write::Kind kind, KindOfWrite(records->value()));
    if (kind == mvcc::Write::Kind::kLock || kind == mvcc::Write::Kind::kRollback) continue;
    decided = version->lock_key;
    if (kind == mvcc::Write::Kind::kPut) ++sample.keys;
  }
  RUTILE_RETURN_IF_ERROR(records->status());
  return sample;
}

// Scales the keys in `sample` to all of `bounds`.
std::uint64_t Extrapolate(const engine::KvEngine& engine, ColumnFamily family,
                          const engine::Bounds& bounds, const KeySample& sample) {
  if (!sample.stopped_at) return sample.keys;
  const std::uint64_t sampled_bytes =
      engine.ApproximateBytes(family, {.lower = bounds.lower, .upper = *sample.stopped_at});
  if (sampled_bytes == 0) return sample.keys;
  const double factor = static_cast<double>(engine.ApproximateBytes(family, bounds)) /
                        static_cast<double>(sampled_bytes);
  return static_cast<std::uint64_t>(static_cast<double>(sample.keys) * std::max(factor, 1.0));
}

}  // namespace

Result<std::uint64_t> EstimateKeyCount(const engine::KvEngine& engine, const store::Region& region,
                                       std::size_t sample_records) {
  const std::unique_ptr<const engine::Snapshot> snapshot = engine.GetSnapshot();
  const engine::Bounds whole = store::BoundsOf(region);
  ColumnFamily family = ColumnFamily::kWrite;
  RUTILE_ASSIGN_OR_RETURN(KeySample sample, SampleKeys(*snapshot, family, whole, sample_records));
  if (sample.records == 0) {
    family = ColumnFamily::kDefault;
    RUTILE_ASSIGN_OR_RETURN(sample, SampleKeys(*snapshot, family, whole, sample_records));
  }
  if (!sample.stopped_at) return sample.keys;

  const std::uint64_t part_bytes = ApproximateRegionSize(engine, region) / kSampledParts + 1;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> boundaries,
                          FindSplitKeys(engine, region, part_bytes, kSampledParts));
  std::uint64_t keys = 0;
  for (std::size_t i = 0; i <= boundaries.size(); ++i) {
    const engine::Bounds part{
        .lower = i == 0 ? whole.lower : codec::DataKey(boundaries[i - 1]),
        .upper = i == boundaries.size() ? whole.upper : codec::DataKey(boundaries[i])};
    RUTILE_ASSIGN_OR_RETURN(sample, SampleKeys(*snapshot, family, part, sample_records));
    keys += Extrapolate(engine, family, part, sample);
  }
  return keys;
}

}  // namespace rutile::kv
