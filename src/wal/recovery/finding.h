#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::wal {

// The kinds of anomalies that reading a WAL can find.
enum class FindingKind : std::uint8_t {
  // These concern the directory.
  kForeignFile,     // A file that does not belong to the log.
  kMissingSegment,  // One or more consecutive segments are missing.
  kLeftover,        // A purged segment whose file was not yet removed or renamed.
  // These concern a segment's file and header.
  kUnreadable,   // Opening or reading the file failed.
  kNewerFormat,  // The segment was written in a newer format than this build supports.
  kBadHeader,    // The segment's header is corrupt or inconsistent.
  kShortFile,    // The file is shorter than its header or the next segment says.
  // These concern one position in a segment.
  kMissingBatch,     // A batch that was durable is absent.
  kBrokenBatch,      // The batch's header or items are corrupt.
  kBadPayloadBatch,  // The items are valid, but a payload block is corrupt.
  kMisplacedBatch,   // A valid header with the wrong sequence number or size.
  kTornTail,         // An incomplete write at the end of the log. It was never acknowledged.
  kScanAborted,      // The segment has so much damage that the rest of it was not scanned.
  // These concern the consistency of records with each other.
  kWrongSequence,     // A segment does not continue the previous one.
  kContradiction,     // A record does not follow from those before it.
  kIncompleteRegion,  // Some entries between a region's base and last are missing.
};

// One anomaly in a WAL, with its location and a description.
struct Finding {
  FindingKind kind = {};
  std::string path = {};
  std::uint64_t offset = 0;
  std::string what = {};

  // Returns true unless this is a normal result of a crash, which the next start cleans up.
  bool IsDamage() const { return kind != FindingKind::kTornTail && kind != FindingKind::kLeftover; }
  // Returns true if the log must not be opened, because it is unknown what was lost. Other damage
  // affects only known entries (RegionLog::lost), which the region's peers can send again.
  bool PreventsStartup() const { return IsDamage() && kind != FindingKind::kBadPayloadBatch; }
};

// Returns the stable name of a kind, such as "broken-batch". Scripts may match it.
std::string_view Name(FindingKind kind);
// Returns a line like "broken-batch wal/0000000000000001.log at offset 4096: <what>; do: <remedy>".
std::string ToString(const Finding& finding);
// Returns what an operator should do about the finding.
std::string_view Remedy(const Finding& finding);
// Returns the startup error for a finding, with its location and remedy. Requires IsDamage().
Status ToStatus(const Finding& finding);
// Returns the kCorruption error for damage to durable data.
Status CorruptionAt(const std::string& path, std::uint64_t offset, std::string_view finding);

}  // namespace rutile::wal
