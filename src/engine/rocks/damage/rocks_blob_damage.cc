#include "engine/rocks/damage/rocks_blob_damage.h"

#include <rocksdb/db.h>

#include <algorithm>

#include "engine/rocks/rocks_status.h"
#include "engine/rocks/rocks_versions.h"

namespace rutile::engine {
namespace {

// Finds the keys that refer to one blob file.
class BlobReferrers {
 public:
  struct Referrer {
    std::string key = {};
    bool is_newest = false;  // The key has no later record.
  };

  BlobReferrers(const RocksColumnFamily& family, std::uint64_t file)
      : family_(family), file_(file) {}

  // Searches the keys from `first` to `last`, both included.
  void Search(const std::string& first, const std::string& last) {
    ForEachStoredKey(family_, {.lower = first, .upper = last + '\0'},
                     [this](const std::string& key, std::span<const StoredVersion> versions) {
                       for (const StoredVersion& one : versions) {
                         if (one.blob) Add(key, *one.blob, &one == &versions.front());
                       }
                       return true;
                     });
  }

  const std::map<std::uint64_t, Referrer>& by_offset() const { return by_offset_; }
  std::uint64_t record_bytes() const { return record_bytes_; }

 private:
  void Add(const std::string& key, const BlobIndex& blob, bool is_newest) {
    if (blob.file != file_ || !by_offset_.insert({blob.offset, {key, is_newest}}).second) return;
    record_bytes_ += kBlobRecordHeaderBytes + key.size() + blob.bytes;
  }

  const RocksColumnFamily& family_;
  const std::uint64_t file_;
  std::map<std::uint64_t, Referrer> by_offset_;
  std::uint64_t record_bytes_ = 0;
};

}  // namespace

void DamagedBlobs::Verify(const RocksColumnFamily& family, const BlobLayout& layout,
                          std::uint64_t number) {
  const auto is_in_file = [number](const auto& one) { return one.second.file == number; };
  if (std::ranges::any_of(by_key_, is_in_file)) return;
  rocksdb::Env& env = *family.db.GetEnv();
  const BlobFile& file = layout.files.at(number);
  const rocksdb::Status status = VerifyBlobFile(env, file);
  if (!IsDamage(status)) return;
  BlobReferrers referrers(family, number);
  for (const std::string& key : ReadBlobKeys(env, file)) referrers.Search(key, key);
  // If the damage hides keys too, only the SSTs have them.
  for (const auto& [sst_number, sst] : layout.ssts) {
    if (referrers.record_bytes() >= file.live_bytes) break;
    if (sst.references->files.contains(number)) referrers.Search(sst.first, sst.last);
  }
  for (const auto& [offset, referrer] : referrers.by_offset()) {
    const std::uint64_t begin = offset - referrer.key.size() - kBlobRecordHeaderBytes;
    if (!referrer.is_newest || !IsDamage(VerifyBlobRecord(env, file, begin))) continue;
    by_key_[referrer.key] = {number, offset, file.path + ": " + status.ToString()};
  }
  if (std::ranges::any_of(by_key_, is_in_file)) return;
  rocksdb::Warn(family.db.GetDBOptions().info_log,
                "%s is damaged outside its current values; check the disk: %s", file.path.c_str(),
                status.ToString().c_str());
}

std::vector<Damage> DamagedBlobs::Current(const RocksColumnFamily& family) {
  std::erase_if(by_key_, [&](const auto& one) {
    BlobReferrers referrers(family, one.second.file);
    referrers.Search(one.first, one.first);
    const auto found = referrers.by_offset().find(one.second.offset);
    return found == referrers.by_offset().end() || !found->second.is_newest;
  });
  std::vector<Damage> all;
  all.reserve(by_key_.size());
  for (const auto& [key, record] : by_key_) {
    all.push_back(
        {.first = key, .last = key, .what = record.what, .file = record.file, .is_blob = true});
  }
  return all;
}

}  // namespace rutile::engine
