#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/small_vector.h"
#include "base/status.h"

// The on-disk format of the WAL, as described in docs/internals/formats/wal.md. Only this file and
// entry_block.h know the byte layout.
namespace rutile::wal {

// The version that is written, and the oldest that can be read. Version 1 has no compressed blocks.
constexpr std::uint32_t kFormatVersion = 2;
constexpr std::uint32_t kOldestFormatVersion = 1;
// The size of the segment header, and the unit of writes. Writing whole pages means that appending
// to a recycled file never makes the kernel read an old page first.
constexpr std::uint64_t kPageBytes = 4096;
constexpr std::uint64_t kFirstBatchOffset = kPageBytes;
constexpr std::size_t kBatchHeaderBytes = 48;
constexpr std::uint64_t kBatchAlignment = 8;

// Returns the seed of all batch and block checksums in a segment. Segment numbers start at 1 and
// are never reused, so stale data in a recycled file never passes a checksum.
std::uint32_t SignatureOf(std::uint64_t segment);

// The first page of a segment. It is synced before the file is renamed to its segment name.
struct SegmentHeader {
  std::uint32_t version = kFormatVersion;
  std::uint64_t segment = 0;
  std::uint64_t bytes = 0;        // The size of the file.
  std::uint64_t first_batch = 0;  // The sequence number of the segment's first batch.
  // The offset at which the log ends in the previous segment, or zero if there is none. The data up
  // to it was durable before this header was written, and the data after it is ignored.
  std::uint64_t previous_end = 0;
  // Segments below this number are no longer part of the log.
  std::uint64_t first_live = 0;

  friend bool operator==(const SegmentHeader&, const SegmentHeader&) = default;
};
std::string EncodeSegmentHeader(const SegmentHeader& header);
// Returns kCorruption if the header is corrupt, and kFailedPrecondition if a newer version wrote
// it.
Result<SegmentHeader> DecodeSegmentHeader(std::string_view bytes);

// The fixed-size header of a batch. The encoded items follow it, and then the payload blocks.
struct BatchHeader {
  std::uint32_t items_bytes = 0;
  std::uint32_t payload_bytes = 0;
  std::uint32_t items_crc = 0;
  std::uint32_t item_count = 0;
  std::uint64_t sequence = 0;  // Batches are numbered consecutively across segments.
  // The watermark: the file was synced up to this offset when the batch was written.
  std::uint64_t synced_to = 0;
  std::uint64_t first_live = 0;  // Like SegmentHeader::first_live, as of this batch.

  // Returns the size of the whole batch, including the header and the alignment padding.
  std::uint64_t TotalBytes() const;
  friend bool operator==(const BatchHeader&, const BatchHeader&) = default;
};
// The checksum covers `signature` and `offset`, so the header is valid only at this position in
// this segment.
std::string EncodeBatchHeader(const BatchHeader& header, std::uint32_t signature,
                              std::uint64_t offset);
enum class HeaderState : std::uint8_t {
  kForeign,  // No batch of this segment starts here: the bytes are zeros or stale data.
  kDamaged,  // The magic number matches, but the checksum does not.
  kValid,
};
// `bytes` must hold at least kBatchHeaderBytes. Sets `out` if the result is kValid.
HeaderState DecodeBatchHeader(std::string_view bytes, std::uint32_t signature, std::uint64_t offset,
                              BatchHeader* out);

// Consecutive entries of one term.
struct EntryRun {
  Term term = {};
  std::uint32_t count = 0;

  friend bool operator==(const EntryRun&, const EntryRun&) = default;
};
// There is almost always exactly one run.
using EntryRuns = SmallVector<EntryRun, 1>;

// One region's record in a batch. Every item states both ends of the region's log. So the log can
// be rebuilt starting from any segment, and a record that contradicts earlier ones is detected. The
// fields without comments mean the same as in RegionWrite.
struct Item {
  RegionId region = {};
  PeerId peer = {};
  Term term = {};
  std::uint64_t epoch = 0;
  bool reset = false;
  bool truncate = false;  // The format's page and `rutile wal dump` call this flag "cut".
  bool clean = false;
  bool compact = false;
  // True if the entries are copies that a purge has rewritten from an old segment. Such an item
  // truncates nothing.
  bool moved = false;
  LogId base = {};  // The base of the region's log after this item.
  // The end of the log before the item's entries are appended. If `moved` is set, the entry before
  // the first copy.
  LogId prev = {};
  LogId last = {};  // The end of the log. Set only if `moved` is; otherwise see LastEntry().
  std::optional<std::string> state = {};
  EntryRuns runs = {};
  std::uint32_t block_bytes = 0;  // The size of the payload block, or zero without entries.

  std::uint64_t EntryCount() const;
  // Returns the id of the item's last entry, or `prev` if it has no entries.
  LogId LastEntry() const;
  friend bool operator==(const Item&, const Item&) = default;
};

// Appends the index and then the term, each as a varint.
void PutLogId(std::string* out, const LogId& id);
void PutItem(std::string* out, const Item& item);
// Returns an upper bound on the encoded size of `item` that holds for any values of its integers.
std::size_t MaxItemBytes(const Item& item);
// Returns nullopt unless `items` consists of exactly `count` valid items.
std::optional<std::vector<Item>> DecodeItems(std::string_view items, std::uint32_t count);

// A file name consists of 16 hexadecimal digits, so that names sort numerically, and one of these
// suffixes.
constexpr std::string_view kLogSuffix = ".log";      // A segment of the log.
constexpr std::string_view kSpareSuffix = ".spare";  // A former segment, ready for reuse.
constexpr std::string_view kNewSuffix = ".new";      // A new file, zero-filled or being filled.
std::string FileName(std::uint64_t number, std::string_view suffix);
// Returns the number in a file name, or nullopt if the name does not have this form and suffix.
std::optional<std::uint64_t> ParseFileNumber(std::string_view name, std::string_view suffix);

}  // namespace rutile::wal
