#include "engine/cache/page_iterator.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/exceptions.h"

namespace rutile::engine {
namespace {

// A shorter page on its own would save less than the seek that has to follow it.
constexpr std::size_t kMinRecordsOfLonePage = 16;

}  // namespace

PageIterator::PageIterator(const CacheReader& reader, ColumnFamily family, Bounds bounds)
    : reader_(reader),
      ranges_(reader.cache.ranges(family)),
      version_(reader.version),
      family_(family),
      bounds_(std::move(bounds)) {}

PageIterator::~PageIterator() {
  // Without memory for the page, it is not cached.
  static_cast<void>(CatchExceptions("caching a page", [this] { FinishCopyAfterLastRecord(); }));
}

void PageIterator::Seek(std::string_view target) {
  FinishCopyAfterLastRecord();
  target = std::max<std::string_view>(target, bounds_.lower);
  if (page_ == nullptr || target < page_->begin || target >= page_->end) {
    return MoveFrom(std::string(target), /*follows_page=*/false);
  }
  index_ = page_->records.LowerBound(target);
  if (!FollowPage()) MoveFrom(page_->end, /*follows_page=*/true);
}

void PageIterator::Next() {
  RUTILE_CHECK(Valid());
  if (page_ != nullptr) {
    ++index_;
    if (!FollowPage()) MoveFrom(page_->end, /*follows_page=*/true);
    return;
  }
  stored_->Next();
  if (!FollowStored()) MoveFrom(*next_page_, /*follows_page=*/false);
}

void PageIterator::SeekBefore(std::string_view target) {
  FinishCopyAfterLastRecord();
  stored().SeekBefore(target);
  page_.reset();
  next_page_.reset();
  Follow(*stored_);
}

void PageIterator::Prev() {
  if (page_ != nullptr) return key().empty() ? Invalidate() : SeekBefore(key());
  FinishCopyAfterLastRecord();
  stored().Prev();
  Follow(*stored_);
}

GapIterator& PageIterator::stored() {
  return stored_ ? *stored_ : stored_.emplace(reader_, family_, bounds_);
}

void PageIterator::MoveFrom(std::string position, bool follows_page) {
  while (IsWithin(position)) {
    follows_page = EnterPage(position, follows_page);
    if (follows_page) {
      if (FollowPage()) return;
      position = page_->end;
    } else {
      stored().Seek(position);
      if (FollowStored()) return;
      position = *next_page_;
    }
  }
  Invalidate();
}

bool PageIterator::EnterPage(std::string_view position, bool follows_page) {
  RangeCache::PageLookup found = ranges_.FindPage(position, version_);
  page_ = std::move(found.page);
  if (page_ != nullptr) {
    const RecordList& records = page_->records;
    index_ = position == page_->begin ? 0 : records.LowerBound(position);
    stop_ = IsWithin(page_->end) ? records.size() : records.LowerBound(bounds_.upper);
    return true;
  }
  next_page_ = std::move(found.next_page);
  if (next_page_ && !IsWithin(*next_page_)) next_page_.reset();
  if (found.wants_page) {
    copy_begin_ = position;
    copy_.Clear();
    copy_adjoins_page_ = follows_page;
  }
  return false;
}

bool PageIterator::FollowPage() {
  if (index_ >= stop_) return false;
  MoveTo(page_->records.key(index_), page_->records.value(index_));
  return true;
}

bool PageIterator::FollowStored() {
  if (!stored_->Valid()) {
    Invalidate(stored_->status());
    // The end of the column family has no key at which a page could end.
    const bool has_end = status().ok() && !bounds_.upper.empty();
    has_end ? FinishCopy(bounds_.upper) : FinishCopyAfterLastRecord();
    return true;
  }
  MoveTo(stored_->key(), stored_->value());
  if (next_page_ && key() >= *next_page_) {
    copy_adjoins_page_ = true;
    FinishCopy(*next_page_);
    return false;
  }
  if (!copy_begin_) return true;
  if (key().size() + value().size() > kMaxCachedRecordBytes) {
    FinishCopy(key());
    return true;
  }
  if (copy_.memory() >= kCachedPageBytes || RUTILE_BUGGIFY("buggify engine: a short page")) {
    copy_adjoins_page_ = true;
    FinishCopy(key());
    // If another reader has just cached the next page, this one stops copying.
    if (!ranges_.FindPage(key(), version_).wants_page) return true;
    copy_begin_ = key();
    copy_.Clear();
  }
  copy_.Add(key(), value());
  return true;
}

void PageIterator::FinishCopy(std::string_view end) {
  const std::optional<std::string> begin = std::exchange(copy_begin_, std::nullopt);
  // Empty pages would pile up at the head of a queue.
  if (!begin || copy_.size() < (copy_adjoins_page_ ? 1 : kMinRecordsOfLonePage)) return;
  const auto page = std::make_shared<const CachedPage>(CachedPage{*begin, std::string(end), copy_});
  ranges_.Offer(RangeCache::Kind::kPage,
                {.begin = page->begin, .end = page->end, .version = version_, .page = page});
}

void PageIterator::FinishCopyAfterLastRecord() {
  if (copy_begin_ && copy_.size() > 0) FinishCopy(std::string(copy_.key(copy_.size() - 1)) + '\0');
  copy_begin_.reset();
}

}  // namespace rutile::engine
