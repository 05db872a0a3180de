#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "client/routing/page_size.h"
#include "env/env.h"
#include "transfer/copy/fingerprints.h"
#include "transfer/copy/side.h"

namespace rutile::copy {

// The shortest TTL among keys that never expire.
inline constexpr std::uint64_t kNoTtl = UINT64_MAX;

// The outcome of comparing one stretch of keys.
struct Step {
  Changes changes = {};
  // Ranges that cover all changes, in order. Nearby changes share a range.
  std::vector<KeyRange> changed_ranges = {};
  // The first key of the destination that the changes replace or delete.
  std::optional<std::string> first_overwritten = {};
  // The first key that another writer has changed. See Comparison::Expect().
  std::optional<std::string> first_foreign = {};
  std::vector<std::uint64_t> fingerprints = {};  // See Comparison::TakeFingerprints().
  std::uint64_t source_pairs = 0;
  std::uint64_t source_bytes = 0;
  std::uint64_t min_ttl_seconds = kNoTtl;  // The shortest TTL among the source's keys.

  void Append(Step next);
};

// Compares a range on both sides exactly, by merging two scans. Checksums cannot replace this: the
// XOR of CRCs is linear, so two changes of the same kind cancel out, and it does not cover TTLs.
//
// It holds at most one page of each side. Not thread-safe.
class Comparison {
 public:
  // Says how to treat a key that only one side has and that is about to expire.
  enum class Expiring : std::uint8_t { kReport, kIgnore };

  Comparison(Side& source, Side& destination, const KeyRange& range, Expiring expiring,
             const Clock& clock);

  // Reports the differences in which the destination contradicts `own`, which must outlive this.
  void Expect(const Fingerprints& own) { own_ = &own; }
  // Makes each step list the fingerprints of the source's pairs.
  void TakeFingerprints() { takes_fingerprints_ = true; }

  // Compares the next stretch of keys. The caller may write the changes to the destination between
  // calls. REQUIRES: next() has a value.
  Result<Step> Advance();
  // Returns the first key that has not been compared, or nullopt at the end of the range.
  const std::optional<std::string>& next() const { return next_; }

 private:
  // The position of the scan of one side.
  struct Cursor {
    Side& side;
    const char* name;
    client::PageSize size;
    Page page = {};
    std::size_t taken = 0;  // The number of pairs of `page` that have been compared.

    // Returns the next pair if it is below `bound`, and otherwise null.
    Pair* PeekBelow(const std::optional<std::string>& bound);
  };

  // Reads the next page if `cursor` has no pair left.
  Status Refill(Cursor& cursor) const;
  bool IsIgnored(const Pair& pair) const;
  void NoteOverwritten(const Pair& found, Step* step) const;
  void NoteMissing(const Pair& wanted, Step* step) const;

  const std::string upper_;
  const Expiring expiring_;
  const Clock& clock_;
  Cursor source_;
  Cursor destination_;
  std::optional<std::string> next_;
  const Fingerprints* own_ = nullptr;
  bool takes_fingerprints_ = false;
};

// Appends `more` to `ranges`, both in order. If `ranges` has `max_ranges` elements, or if they
// touch, the last one grows instead.
void AppendRanges(std::vector<KeyRange> more, std::size_t max_ranges,
                  std::vector<KeyRange>* ranges);

}  // namespace rutile::copy
