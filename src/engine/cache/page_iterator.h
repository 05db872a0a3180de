#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "engine/cache/cache_reader.h"
#include "engine/cache/gap_iterator.h"
#include "engine/cache/record_list.h"

namespace rutile::engine {

// An iterator that reads the range cache's pages where it has any, and the backing engine between
// them. There it copies the records that it passes into new pages. Backward moves use no pages.
class PageIterator final : public PositionedCursor<Iterator> {
 public:
  PageIterator(const CacheReader& reader, ColumnFamily family, Bounds bounds);
  ~PageIterator() override;
  PageIterator(const PageIterator&) = delete;
  PageIterator& operator=(const PageIterator&) = delete;

  void Seek(std::string_view target) override;
  void SeekBefore(std::string_view target) override;
  void Next() override;
  void Prev() override;

 private:
  bool IsWithin(std::string_view key) const { return bounds_.upper.empty() || key < bounds_.upper; }
  GapIterator& stored();

  // Moves to the first key >= `position`.
  void MoveFrom(std::string position, bool follows_page);
  // Enters the page that contains `position`. Otherwise prepares to read the backing engine there.
  bool EnterPage(std::string_view position, bool follows_page);
  // These take the current record of their source. They return false if the iterator has to leave
  // that source, at the end of page_ or at next_page_.
  bool FollowPage();
  bool FollowStored();

  // Offers the copied records, which are all from copy_begin_ to `end`.
  void FinishCopy(std::string_view end);
  void FinishCopyAfterLastRecord();

  const CacheReader& reader_;
  RangeCache& ranges_;
  const CacheVersion version_;
  const ColumnFamily family_;
  const Bounds bounds_;

  // If page_ is set, the current record is at index_, and those from stop_ on are out of bounds.
  std::shared_ptr<const CachedPage> page_;
  std::size_t index_ = 0;
  std::size_t stop_ = 0;

  std::optional<GapIterator> stored_;
  std::optional<std::string> next_page_;  // Where stored_ hands over to the cache.

  std::optional<std::string> copy_begin_;  // It is set while records are being copied.
  RecordList copy_;
  bool copy_adjoins_page_ = false;
};

}  // namespace rutile::engine
