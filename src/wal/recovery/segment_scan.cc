#include "wal/recovery/segment_scan.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "codec/crc32c.h"
#include "codec/integers.h"
#include "wal/format/entry_block.h"
#include "wal/recovery/recovery_table.h"

namespace rutile::wal {
namespace {

// The scan of a segment is aborted after this many damaged positions.
constexpr std::uint64_t kMaxCorruptions = 100;

// A summary of the valid batch headers after a damaged position.
struct LaterHeaders {
  bool any = false;
  std::uint64_t synced_to = 0;  // The highest BatchHeader::synced_to in those headers.
  std::uint64_t end = 0;        // The offset at which the last of those batches ends.
};

// Parses and verifies batches at given offsets in a segment image. It is immutable, and the image
// must outlive it.
class BatchParser {
 public:
  BatchParser(std::string_view image, const SegmentHeader& header)
      : image_(image),
        signature_(SignatureOf(header.segment)),
        magic_(codec::DecodeFixed32(EncodeBatchHeader({}, signature_, 0).data())) {}

  // Classifies the batch at `offset` and fills in `batch` as far as it is valid. The batch must
  // have number `sequence` and end at or before `limit`.
  BatchState ParseBatch(std::uint64_t offset, std::uint64_t limit, std::uint64_t sequence,
                        ScannedBatch* batch) const {
    if (offset > limit || limit - offset < kBatchHeaderBytes) return BatchState::kAbsent;
    switch (DecodeBatchHeader(image_.substr(offset), signature_, offset, &batch->header)) {
      case HeaderState::kForeign: return BatchState::kAbsent;
      case HeaderState::kDamaged: return BatchState::kBroken;
      case HeaderState::kValid: break;
    }
    if (batch->header.sequence != sequence || batch->header.TotalBytes() > limit - offset) {
      return BatchState::kMisplaced;
    }
    batch->offset = offset;
    batch->payload_offset = offset + kBatchHeaderBytes + batch->header.items_bytes;
    if (!VerifyItems(batch)) return BatchState::kBroken;
    return batch->bad_blocks.empty() ? BatchState::kIntact : BatchState::kBadPayload;
  }

  // Summarizes the valid headers after `offset` whose sequence numbers are above `sequence`.
  // Batches are 8-byte aligned, so this finds every later header, however much data before it is
  // damaged.
  LaterHeaders FindLaterHeaders(std::uint64_t offset, std::uint64_t sequence) const {
    LaterHeaders later;
    BatchHeader header;
    for (auto at = NextHeader(offset, sequence, &header); at;
         at = NextHeader(*at, sequence, &header)) {
      later.any = true;
      later.synced_to = std::max(later.synced_to, header.synced_to);
      later.end = std::max(later.end,
                           *at + std::min<std::uint64_t>(header.TotalBytes(), image_.size() - *at));
    }
    return later;
  }

  // Returns the offset of the first valid header after `offset` with a sequence number above
  // `sequence`.
  std::optional<std::uint64_t> NextHeader(std::uint64_t offset, std::uint64_t sequence,
                                          BatchHeader* header) const {
    for (std::uint64_t at = offset + kBatchAlignment; at + kBatchHeaderBytes <= image_.size();
         at += kBatchAlignment) {
      if (codec::DecodeFixed32(image_.data() + at) != magic_) continue;
      if (DecodeBatchHeader(image_.substr(at), signature_, at, header) == HeaderState::kValid &&
          header->sequence > sequence) {
        return at;
      }
    }
    return std::nullopt;
  }

 private:
  // Returns whether the batch's items are valid. Records corrupt payload blocks in `bad_blocks`.
  bool VerifyItems(ScannedBatch* batch) const {
    const BatchHeader& header = batch->header;
    const std::string_view items =
        image_.substr(batch->offset + kBatchHeaderBytes, header.items_bytes);
    if (codec::Crc32c(items, signature_) != header.items_crc) return false;
    std::optional<std::vector<Item>> decoded = DecodeItems(items, header.item_count);
    if (!decoded) return false;
    batch->payload = image_.substr(batch->payload_offset, header.payload_bytes);
    std::string_view payload = batch->payload;
    for (std::size_t i = 0; i < decoded->size(); ++i) {
      const Item& item = (*decoded)[i];
      if (item.runs.empty()) continue;
      if (item.block_bytes > payload.size()) return false;
      if (!VerifyBlock(payload.substr(0, item.block_bytes), item.region, item.prev.index.Next(),
                       signature_)) {
        batch->bad_blocks.push_back(i);
      }
      payload.remove_prefix(item.block_bytes);
    }
    if (!payload.empty()) return false;
    batch->items = *std::move(decoded);
    return true;
  }

  const std::string_view image_;
  const std::uint32_t signature_;
  const std::uint32_t magic_;
};

// Describes the entries in corrupt blocks, for example "entries of region 2 from 5@1 to 7@1".
std::string DescribeLostEntries(const ScannedBatch& batch) {
  std::string lost;
  for (const std::size_t i : batch.bad_blocks) {
    const Item& item = batch.items[i];
    const LogId first{item.runs.front().term, item.prev.index.Next()};
    lost.append(lost.empty() ? "entries" : ",")
        .append(" of region " + ToString(item.region) + " from " + ToString(first))
        .append(" to " + ToString(item.LastEntry()));
  }
  return lost;
}

Finding DamageAt(const std::string& path, std::uint64_t offset, BatchState found) {
  Finding finding{.path = path, .offset = offset};
  switch (found) {
    case BatchState::kAbsent:
      finding.kind = FindingKind::kMissingBatch;
      finding.what = "a batch that was durable is missing";
      return finding;
    case BatchState::kBroken:
      finding.kind = FindingKind::kBrokenBatch;
      finding.what = "a batch that was durable is corrupt";
      return finding;
    case BatchState::kMisplaced:
      finding.kind = FindingKind::kMisplacedBatch;
      finding.what = "a batch has an unexpected sequence number or size";
      return finding;
    case BatchState::kBadPayload:
    case BatchState::kIntact: break;
  }
  RUTILE_UNREACHABLE();
}

// Implements ScanSegment(). At each position it gathers the Facts, looks up the decision in the
// table of recovery_table.h, and acts on it. An object scans once and is not thread-safe.
class SegmentScanner {
 public:
  SegmentScanner(const Segment& segment, std::string_view image,
                 std::optional<std::uint64_t> sealed_end, const LogVisitor& visitor)
      : segment_(segment),
        parser_(image, segment.header),
        image_bytes_(image.size()),
        sealed_end_(sealed_end),
        visitor_(visitor),
        result_{.end = kFirstBatchOffset,
                .next_sequence = segment.header.first_batch,
                .first_live = segment.header.first_live} {}

  Result<SegmentScanResult> Run() {
    limit_ = sealed_end_.value_or(segment_.header.bytes);
    if (limit_ > segment_.header.bytes || limit_ < kFirstBatchOffset) {
      result_.is_complete = false;
      RUTILE_RETURN_IF_ERROR(visitor_.on_finding(
          {.kind = FindingKind::kShortFile,
           .path = segment_.path,
           .offset = segment_.header.bytes,
           .what = fmt::format("the next segment says that this one ends at {}", limit_)}));
    }
    if (image_bytes_ < limit_) result_.is_complete = false;
    limit_ = std::min<std::uint64_t>({limit_, segment_.header.bytes, image_bytes_});
    while (!ended_ && limit_ >= kFirstBatchOffset) RUTILE_RETURN_IF_ERROR(Step());
    return result_;
  }

 private:
  Status Step() {
    ScannedBatch batch;
    Facts facts{.sealed = sealed_end_.has_value()};
    facts.at_end = facts.sealed ? result_.end == limit_ : limit_ - result_.end < kBatchHeaderBytes;
    facts.found = parser_.ParseBatch(result_.end, limit_, result_.next_sequence, &batch);
    LaterHeaders later;
    // Search for later headers only if they affect the decision. An intact batch is always kept,
    // and nothing is dropped from a sealed segment.
    if (!facts.sealed && !facts.at_end && facts.found != BatchState::kIntact) {
      later = parser_.FindLaterHeaders(result_.end, result_.next_sequence);
      facts.has_later_header = later.any;
      facts.synced = later.synced_to > result_.end;
    }
    switch (Decide(facts).decision) {
      case Decision::kKeep: return Keep(batch);
      case Decision::kRepair: return KeepDamagedBatch(batch);
      case Decision::kEnd: ended_ = true; return Status();
      case Decision::kDropTail: return DropTail(later, batch);
      case Decision::kCorrupt: return SkipDamage(facts.found);
    }
    RUTILE_UNREACHABLE();
  }

  Status Keep(const ScannedBatch& batch) {
    if (visitor_.on_batch) RUTILE_RETURN_IF_ERROR(visitor_.on_batch(segment_, batch));
    ++result_.batches;
    ++result_.next_sequence;
    result_.first_live = std::max(result_.first_live, batch.header.first_live);
    result_.end += batch.header.TotalBytes();
    return Status();
  }

  Status KeepDamagedBatch(const ScannedBatch& batch) {
    RUTILE_RETURN_IF_ERROR(visitor_.on_finding(
        {.kind = FindingKind::kBadPayloadBatch,
         .path = segment_.path,
         .offset = batch.offset,
         .what = DescribeLostEntries(batch) + " were durable but are corrupt"}));
    RUTILE_RETURN_IF_ERROR(Keep(batch));
    return ++corruptions_ == kMaxCorruptions ? AbortScan(result_.end) : Status();
  }

  Status AbortScan(std::uint64_t offset) {
    ended_ = true;
    result_.is_complete = false;
    return visitor_.on_finding(
        {.kind = FindingKind::kScanAborted,
         .path = segment_.path,
         .offset = offset,
         .what = fmt::format("the scan was aborted after {} damaged positions", kMaxCorruptions)});
  }

  Status DropTail(const LaterHeaders& later, const ScannedBatch& batch) {
    std::uint64_t end = std::max(later.end, result_.end + kBatchHeaderBytes);
    if (batch.offset != 0) end = std::max(end, result_.end + batch.header.TotalBytes());
    result_.dropped_bytes = end - result_.end;
    ended_ = true;
    return visitor_.on_finding(
        {.kind = FindingKind::kTornTail,
         .path = segment_.path,
         .offset = result_.end,
         .what = fmt::format("{} bytes of an incomplete write that was never acknowledged",
                             result_.dropped_bytes)});
  }

  Status SkipDamage(BatchState found) {
    result_.is_complete = false;
    RUTILE_RETURN_IF_ERROR(visitor_.on_finding(DamageAt(segment_.path, result_.end, found)));
    BatchHeader header;
    const auto next = parser_.NextHeader(result_.end, result_.next_sequence, &header);
    ended_ = !next || *next >= limit_;
    if (ended_) return Status();
    if (++corruptions_ == kMaxCorruptions) return AbortScan(*next);
    result_.end = *next;
    result_.next_sequence = header.sequence;
    return Status();
  }

  const Segment& segment_;
  const BatchParser parser_;
  const std::uint64_t image_bytes_;
  const std::optional<std::uint64_t> sealed_end_;
  const LogVisitor& visitor_;
  std::uint64_t limit_ = 0;  // All batches must end at or before this offset.
  std::uint64_t corruptions_ = 0;
  bool ended_ = false;
  SegmentScanResult result_;
};

}  // namespace

Status StopAtDamage(const Finding& finding) {
  return finding.IsDamage() ? ToStatus(finding) : Status();
}

Result<SegmentScanResult> ScanSegment(const Segment& segment, std::string_view image,
                                      std::optional<std::uint64_t> sealed_end,
                                      const LogVisitor& visitor) {
  return SegmentScanner(segment, image, sealed_end, visitor).Run();
}

}  // namespace rutile::wal
