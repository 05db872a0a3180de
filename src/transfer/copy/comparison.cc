#include "transfer/copy/comparison.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "transfer/copy/expiry.h"

namespace rutile::copy {
namespace {

constexpr std::size_t kPageBytes = std::size_t{1} << 20;
// Rereading this many equal pairs costs about as much as a request for another range.
constexpr std::size_t kMaxEqualPairsInRange = 16;

// Collects the ranges around changed keys.
class ChangedRanges {
 public:
  void OnEqual() { ++equal_pairs_; }
  void OnChanged(const std::string& key) {
    if (ranges_.empty() || equal_pairs_ > kMaxEqualPairsInRange) ranges_.push_back({.lower = key});
    ranges_.back().upper.assign(key).push_back('\0');
    equal_pairs_ = 0;
  }
  std::vector<KeyRange> Take() { return std::move(ranges_); }

 private:
  std::vector<KeyRange> ranges_;
  std::size_t equal_pairs_ = 0;  // Counts the pairs since the last change.
};

}  // namespace

void Step::Append(Step next) {
  std::ranges::move(next.changes.puts, std::back_inserter(changes.puts));
  std::ranges::move(next.changes.deletes, std::back_inserter(changes.deletes));
  std::ranges::move(next.changed_ranges, std::back_inserter(changed_ranges));
  if (!first_overwritten) first_overwritten = std::move(next.first_overwritten);
  if (!first_foreign) first_foreign = std::move(next.first_foreign);
  std::ranges::copy(next.fingerprints, std::back_inserter(fingerprints));
  source_pairs += next.source_pairs;
  source_bytes += next.source_bytes;
  min_ttl_seconds = std::min(min_ttl_seconds, next.min_ttl_seconds);
}

Comparison::Comparison(Side& source, Side& destination, const KeyRange& range, Expiring expiring,
                       const Clock& clock)
    : upper_(range.upper),
      expiring_(expiring),
      clock_(clock),
      source_{.side = source,
              .name = "reading the source",
              .size = client::PageSize(kPageBytes, /*keys_only=*/false),
              .page = {.next = range.lower}},
      destination_{.side = destination,
                   .name = "reading the destination",
                   .size = client::PageSize(kPageBytes, /*keys_only=*/false),
                   .page = {.next = range.lower}},
      next_(range.lower) {}

Pair* Comparison::Cursor::PeekBelow(const std::optional<std::string>& bound) {
  if (taken == page.pairs.size() || (bound && page.pairs[taken].key >= *bound)) return nullptr;
  return &page.pairs[taken];
}

Status Comparison::Refill(Cursor& cursor) const {
  if (cursor.taken < cursor.page.pairs.size() || !cursor.page.next) return {};
  // The page also says that there are no keys up to its end, which the other side has yet to reach.
  if (*cursor.page.next > *next_) return {};
  Result<Page> page = cursor.side.Read({*cursor.page.next, upper_}, &cursor.size);
  if (!page.ok()) return page.status().WithContext(cursor.name);
  cursor.page = std::move(page).value();
  cursor.taken = 0;
  return {};
}

bool Comparison::IsIgnored(const Pair& pair) const {
  return expiring_ == Expiring::kIgnore && IsExpiring(pair.ttl, clock_.Now());
}

void Comparison::NoteOverwritten(const Pair& found, Step* step) const {
  if (!step->first_overwritten) step->first_overwritten = found.key;
  if (own_ != nullptr && !step->first_foreign && own_->Excludes(found))
    step->first_foreign = found.key;
}

void Comparison::NoteMissing(const Pair& wanted, Step* step) const {
  if (own_ != nullptr && !step->first_foreign && own_->Requires(wanted))
    step->first_foreign = wanted.key;
}

Result<Step> Comparison::Advance() {
  RUTILE_RETURN_IF_ERROR(Refill(source_));
  RUTILE_RETURN_IF_ERROR(Refill(destination_));
  // Both sides are known up to the end of the page that ends first.
  next_ = source_.page.next;
  if (const auto& other = destination_.page.next; other && (!next_ || *other < *next_)) {
    next_ = other;
  }
  Step step;
  ChangedRanges changed;
  while (true) {
    Pair* const wanted = source_.PeekBelow(next_);
    Pair* found = destination_.PeekBelow(next_);
    if (wanted == nullptr && found == nullptr) break;
    if (wanted == nullptr || (found != nullptr && found->key < wanted->key)) {
      ++destination_.taken;
      if (IsIgnored(*found)) continue;
      changed.OnChanged(found->key);
      NoteOverwritten(*found, &step);
      step.changes.deletes.push_back(std::move(found->key));
      continue;
    }
    if (found != nullptr && found->key != wanted->key) found = nullptr;
    ++source_.taken;
    if (found != nullptr) ++destination_.taken;
    ++step.source_pairs;
    if (takes_fingerprints_) step.fingerprints.push_back(Fingerprints::Of(*wanted));
    step.source_bytes += wanted->key.size() + wanted->value.size();
    if (wanted->ttl.seconds != 0) {
      step.min_ttl_seconds = std::min(step.min_ttl_seconds, wanted->ttl.seconds);
    }
    if (found == nullptr
            ? IsIgnored(*wanted)
            : found->value == wanted->value && HaveSameExpiry(found->ttl, wanted->ttl)) {
      changed.OnEqual();
      continue;
    }
    changed.OnChanged(wanted->key);
    found != nullptr ? NoteOverwritten(*found, &step) : NoteMissing(*wanted, &step);
    step.changes.puts.push_back(std::move(*wanted));
  }
  step.changed_ranges = changed.Take();
  return step;
}

void AppendRanges(std::vector<KeyRange> more, std::size_t max_ranges,
                  std::vector<KeyRange>* ranges) {
  for (KeyRange& range : more) {
    if (!ranges->empty() && (ranges->size() >= max_ranges || ranges->back().upper == range.lower)) {
      ranges->back().upper = std::move(range.upper);
    } else {
      ranges->push_back(std::move(range));
    }
  }
}

}  // namespace rutile::copy
