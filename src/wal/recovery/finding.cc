#include "wal/recovery/finding.h"

#include <fmt/core.h>

namespace rutile::wal {
namespace {

constexpr std::string_view kReplaceNode =
    "check the disk, and leave this node stopped until it can be replaced: its peers continue "
    "without it; a node without peers must be restored from a backup";
constexpr std::string_view kRestoreDirectory =
    "if files were copied from another node or from an older copy, restore the whole original data "
    "directory; otherwise check the disk, and leave this node stopped until it can be replaced";
constexpr std::string_view kRepairFromPeers =
    "check the disk; when the node starts, it fetches the entries that it still needs from its "
    "peers";

}  // namespace

std::string_view Name(FindingKind kind) {
  switch (kind) {
    case FindingKind::kForeignFile: return "foreign-file";
    case FindingKind::kMissingSegment: return "missing-segment";
    case FindingKind::kLeftover: return "leftover";
    case FindingKind::kUnreadable: return "unreadable";
    case FindingKind::kNewerFormat: return "newer-format";
    case FindingKind::kBadHeader: return "bad-header";
    case FindingKind::kShortFile: return "short-file";
    case FindingKind::kMissingBatch: return "missing-batch";
    case FindingKind::kBrokenBatch: return "broken-batch";
    case FindingKind::kBadPayloadBatch: return "holed-batch";
    case FindingKind::kMisplacedBatch: return "misplaced-batch";
    case FindingKind::kTornTail: return "torn-tail";
    case FindingKind::kScanAborted: return "unsearched";
    case FindingKind::kWrongSequence: return "wrong-sequence";
    case FindingKind::kContradiction: return "contradiction";
    case FindingKind::kIncompleteRegion: return "incomplete-region";
  }
  RUTILE_UNREACHABLE();
}

std::string ToString(const Finding& finding) {
  std::string line(Name(finding.kind));
  line.append(" ").append(finding.path);
  line.append(" at offset ").append(std::to_string(finding.offset));
  line.append(": ").append(finding.what);
  return line.append("; do: ").append(Remedy(finding));
}

std::string_view Remedy(const Finding& finding) {
  switch (finding.kind) {
    case FindingKind::kForeignFile: return "move it elsewhere";
    case FindingKind::kNewerFormat: return "start the newer build";
    case FindingKind::kUnreadable:
      return "fix the reported error, then verify again; if the disk is failing, copy it first";
    case FindingKind::kLeftover:
    case FindingKind::kTornTail: return "nothing, the next start cleans it up";
    case FindingKind::kMissingSegment:
    case FindingKind::kMisplacedBatch:  // A disk fault alone does not cause this.
    case FindingKind::kWrongSequence:
    case FindingKind::kContradiction:
    case FindingKind::kIncompleteRegion: return kRestoreDirectory;
    case FindingKind::kBadPayloadBatch: return kRepairFromPeers;
    case FindingKind::kBadHeader:
    case FindingKind::kShortFile:
    case FindingKind::kMissingBatch:
    case FindingKind::kBrokenBatch:
    case FindingKind::kScanAborted: return kReplaceNode;
  }
  RUTILE_UNREACHABLE();
}

Status ToStatus(const Finding& finding) {
  RUTILE_CHECK(finding.IsDamage());
  switch (finding.kind) {
    case FindingKind::kForeignFile:
      return Status(Code::kFailedPrecondition,
                    "the WAL directory contains an unexpected file: " + finding.path +
                        "; move it elsewhere and start again");
    case FindingKind::kNewerFormat:
      return Status(Code::kFailedPrecondition, finding.path + ": " + finding.what);
    case FindingKind::kUnreadable: return Status(Code::kIoError, finding.what);
    default: return CorruptionAt(finding.path, finding.offset, finding.what);
  }
}

Status CorruptionAt(const std::string& path, std::uint64_t offset, std::string_view finding) {
  return Status(
      Code::kCorruption,
      fmt::format(
          "the log is damaged: {} at offset {}: {}. The node cannot start, because acknowledged "
          "data is missing. Check the disk, and leave this node stopped until it can be replaced: "
          "its peers continue without it; a node without peers must be restored from a backup",
          path, offset, finding));
}

}  // namespace rutile::wal
