#include "engine/rocks/blob/blob_omitting_iterator.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "engine/rocks/rocks_versions.h"

namespace rutile::engine {
namespace {

class BlobOmittingIterator final : public Iterator {
 public:
  BlobOmittingIterator(const RocksColumnFamily& family, const rocksdb::Snapshot* snapshot,
                       Bounds bounds)
      : family_(family), snapshot_(snapshot), bounds_(std::move(bounds)) {}

  bool Valid() const override { return gap_ != nullptr && (gap_->Valid() || IsAtBlob()); }
  std::string_view key() const override { return gap_->Valid() ? gap_->key() : blobs_.front(); }
  std::string_view value() const override { return gap_->Valid() ? gap_->value() : ""; }
  Status status() const override { return gap_ == nullptr ? Status() : gap_->status(); }

  void Seek(std::string_view key) override {
    const std::string from = std::max(std::string(key), bounds_.lower);
    List(from);
    OpenGap(from);
    SkipEmptyListings();
  }
  void Next() override {
    if (gap_->Valid()) {
      gap_->Next();
    } else {
      const std::string from = blobs_.front() + '\0';
      blobs_.pop_front();
      OpenGap(from);
    }
    SkipEmptyListings();
  }
  void SeekBefore(std::string_view /*key*/) override { Prev(); }
  void Prev() override { RUTILE_CHECK(false, "an iterator that omits blobs moves only forward"); }

 private:
  // The listing reads the other values, so it does not run far ahead.
  static constexpr std::size_t kMaxListedKeys = 256;
  static constexpr std::uint64_t kMaxListedValueBytes = std::uint64_t{256} << 10;

  bool IsAtBlob() const { return !blobs_.empty() && gap_->status().ok(); }

  // A blob that the listing misses is merely read.
  void List(const std::string& from) {
    blobs_.clear();
    unlisted_.reset();
    std::size_t keys = 0;
    std::uint64_t bytes = 0;
    ForEachStoredKey(family_, {.lower = from, .upper = bounds_.upper},
                     [&](const std::string& key, std::span<const StoredVersion> versions) {
                       if (++keys > kMaxListedKeys || bytes > kMaxListedValueBytes) {
                         unlisted_ = key;
                       } else if (versions.front().blob) {
                         blobs_.push_back(key);
                       } else {
                         bytes += versions.front().value_bytes;
                       }
                       return !unlisted_;
                     });
  }

  void OpenGap(const std::string& from) {
    Bounds gap = bounds_;
    gap.lower = from;
    gap.upper = blobs_.empty() ? unlisted_.value_or(bounds_.upper) : blobs_.front();
    gap_ = NewRocksIterator(family_, snapshot_, std::move(gap));
    gap_->Seek(from);
  }

  void SkipEmptyListings() {
    while (!gap_->Valid() && gap_->status().ok() && blobs_.empty() && unlisted_) {
      const std::string from = *unlisted_;
      List(from);
      OpenGap(from);
    }
  }

  const RocksColumnFamily family_;
  const rocksdb::Snapshot* const snapshot_;
  const Bounds bounds_;
  std::deque<std::string> blobs_;        // The listed keys of blobs that are not passed yet.
  std::optional<std::string> unlisted_;  // Where the next listing begins.
  std::unique_ptr<Iterator> gap_;        // It ends at the first of either.
};

}  // namespace

std::unique_ptr<Iterator> NewBlobOmittingIterator(const RocksColumnFamily& family,
                                                  const rocksdb::Snapshot* snapshot,
                                                  Bounds bounds) {
  return std::make_unique<BlobOmittingIterator>(family, snapshot, std::move(bounds));
}

}  // namespace rutile::engine
