#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/mutex.h"
#include "base/status.h"
#include "job/work.h"
#include "transfer/copy/cluster_side.h"
#include "transfer/copy/comparison.h"
#include "transfer/copy/fingerprint_files.h"
#include "transfer/copy/ingester.h"
#include "transfer/copy/state.h"

namespace rutile::copy {

// A range in which the final comparison found the two sides to differ.
struct Mismatch {
  KeyRange range = {};
  std::uint64_t keys = 0;  // Zero means that only the stores' checksums differ.
  std::string first_key = {};
  std::string end_key = {};  // This is the successor of the last key that differs.
  // The destination has exactly the pairs that were copied. So the source's snapshot has changed
  // since, by a range deletion or an import, which ignore timestamps.
  bool has_source_changed = false;
};

struct Totals {
  // The source's pairs that Transfer() read or, without it, Verify().
  std::uint64_t pairs = 0;
  std::uint64_t bytes = 0;
  std::uint64_t written_pairs = 0;
  std::uint64_t written_bytes = 0;
  std::uint64_t deleted_keys = 0;
  std::uint64_t min_ttl_seconds = kNoTtl;
  std::vector<Mismatch> mismatches = {};  // There is at most one for each segment, in key order.
  std::set<std::string> differing =
      {};  // The keys of the mismatches, up to Passes::kMaxListedKeys.
  // The checksums of the whole range, if the stores computed them.
  std::optional<Checksum> source_checksum = Checksum();
  std::optional<Checksum> destination_checksum = Checksum();
};

// Returns how long to wait after a pass that took `pass_time`, because it reads all keys of the
// source.
inline Duration RestAfterPass(Duration pass_time) { return std::max(4 * pass_time, Seconds(2)); }

// Returns segments in which nothing has been copied.
std::vector<Segment> NewSegments(const std::vector<KeyRange>& ranges);

// The two passes of a run over its segments, each with one job for each segment.
//
// Together they guarantee that, unless a mismatch is reported, every key was found equal on both
// sides by an exact comparison after this process last wrote it. Transfer() compares all keys that
// remain to be copied. Verify() compares those that were written, or skipped because an earlier
// process had copied them, and every segment whose checksums differ. Its `max_bytes` weakens this.
//
// One thread runs the passes. The `checkpoint` callback runs on it, and may call segments().
class Passes {
 public:
  static constexpr std::size_t kMaxListedKeys = 1 << 20;

  Passes(ClusterSide& source, ClusterSide& destination, std::vector<Segment> segments);

  // Makes Transfer() fail with kAlreadyExists instead of undoing a write that `own` does not
  // explain.
  void Expect(const Fingerprints& own) { own_ = &own; }
  // Makes Transfer() add each of the source's pairs to `*copied` before it writes that pair.
  void RecordInto(FingerprintFiles* copied) { copied_ = copied; }
  // Makes Transfer() ingest new keys as SSTs. REQUIRES: the destination is Rutile.
  void AllowIngestion() { ingester_.emplace(destination_); }
  // Writes the differences in the parts of the segments that remain to be copied.
  // A dry run only counts them.
  Status Transfer(const job::WorkOptions& work, const std::function<Status()>& checkpoint,
                  bool is_dry_run = false);
  // Records differences as mismatches. Without an earlier Transfer(), it compares all keys. But for
  // the segments beyond `max_bytes`, equal checksums suffice.
  Status Verify(const job::WorkOptions& work, std::uint64_t max_bytes = UINT64_MAX);
  // If the source has caused all mismatches, this forgets them and returns true. Both passes must
  // then run again, and cover only those segments.
  bool RewindSourceChanges();
  // Replaces both passes. It writes nothing, and returns the differences, or nullopt as soon as
  // they exceed `max_bytes`.
  Result<std::optional<Changes>> Collect(const job::WorkOptions& work, std::size_t max_bytes);

  std::vector<Segment> segments() const;
  Totals totals() const;

 private:
  // What Verify() has found in a segment.
  struct Finding {
    std::optional<Checksum> source_checksum = {};
    std::optional<Checksum> destination_checksum = {};
    bool is_equal = false;
  };

  Status TransferSegment(std::size_t index, job::WorkRunner& runner);
  // Compares as many keys as one write should cover.
  Result<Step> NextBatch(Comparison& comparison, job::WorkRunner& runner) const;
  Status VerifySegment(std::size_t index, job::WorkRunner& runner);
  // Adds both checksums of a segment to the totals, and returns false if they differ. It also
  // decides what Verify() must compare.
  Result<bool> CompareChecksums(std::size_t index, const KeyRange& range);
  // Reads the destination's `range`, and returns what Segment::digest would be for its pairs.
  Result<std::uint64_t> DigestOfDestination(const KeyRange& range, job::WorkRunner& runner);

  ClusterSide& source_;
  ClusterSide& destination_;
  const Clock& clock_ = source_.cluster();
  std::optional<Ingester> ingester_;
  bool is_dry_run_ = false;
  const Fingerprints* own_ = nullptr;
  FingerprintFiles* copied_ = nullptr;
  bool has_transferred_ = false;
  std::uint64_t max_compared_bytes_ = 0;
  // For each segment, the ranges that Verify() must compare. Only the segment's job uses them.
  std::vector<std::vector<KeyRange>> unverified_;
  std::vector<Finding> findings_;  // Only the segment's job uses its element.
  mutable Mutex mutex_;
  std::vector<Segment> segments_ GUARDED_BY(mutex_);
  Totals totals_ GUARDED_BY(mutex_);
};

}  // namespace rutile::copy
