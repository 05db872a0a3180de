#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "engine/cache/cache_reader.h"

namespace rutile::engine {

// An iterator of the backing engine that walks over a long run of tombstones only once.
//
// It normally uses an iterator that gives up after a few tombstones. When that happens, it seeks
// past the gap if the range cache knows it. Otherwise it explores the gap with a second iterator,
// which has the caller's limit, and offers it to the cache.
class GapIterator final : public PositionedCursor<Iterator> {
 public:
  GapIterator(const CacheReader& reader, ColumnFamily family, Bounds bounds);

  void Seek(std::string_view target) override;
  void SeekBefore(std::string_view target) override;
  void Next() override;
  void Prev() override;

 private:
  // Takes the position of quick_, and returns false if that has given up.
  bool FollowQuick();
  // These move to the first key >= origin_, or to the last key < origin_.
  void CrossForward();
  void CrossBackward();
  void OpenExplorer(std::string lower, std::string upper);
  void OfferGap(std::string begin, std::string end) const;

  const CacheReader& reader_;
  const ColumnFamily family_;
  const Bounds bounds_;
  std::unique_ptr<Iterator> quick_;
  std::unique_ptr<Iterator> explorer_;  // If it is set, it has the current record.
  std::string origin_;                  // Where the current move began.
};

}  // namespace rutile::engine
