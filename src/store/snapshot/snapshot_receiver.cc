#include "store/snapshot/snapshot_receiver.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

constexpr Duration kTryLargeSnapshotAfter = Seconds(600);

}  // namespace

SnapshotReceiver::SnapshotReceiver(const ReplicaOptions& options, FileSystem& files,
                                   engine::KvEngine& engine, const Clock& clock,
                                   const DiskGuard& disk, Logger& logger, Send send, Claim claim,
                                   OnComplete on_complete)
    : options_(options),
      files_(files),
      engine_(engine),
      clock_(clock),
      send_(std::move(send)),
      claim_(std::move(claim)),
      on_complete_(std::move(on_complete)),
      disk_(disk),
      logger_(logger) {}

Status SnapshotReceiver::RemoveLeftovers(const std::set<std::string>& needed) {
  RUTILE_RETURN_IF_ERROR(files_.CreateDirectories(SnapshotFile::Directory()));
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                          files_.List(SnapshotFile::Directory()));
  for (const std::string& name : names) {
    const std::string path = std::string(SnapshotFile::Directory()) + "/" + name;
    if (!needed.contains(SnapshotFile::FileOf(path))) RUTILE_RETURN_IF_ERROR(files_.Remove(path));
  }
  return {};
}

void SnapshotReceiver::Reply(StoreId to, const SnapshotPart& part, std::uint64_t next,
                             bool refused) {
  send_(to, Encode(SnapshotPartReply{.region = part.region,
                                     .from = part.to,
                                     .to = part.from,
                                     .transfer = part.transfer,
                                     .next = next,
                                     .refused = refused}));
}

void SnapshotReceiver::OnPart(StoreId from, const SnapshotPart& part, bool is_needed) {
  DropSilent();
  const std::pair<PeerId, std::uint64_t> identity{part.from, part.transfer};
  if (const auto done = completed_.find(part.region);
      done != completed_.end() && done->second == identity) {
    RUTILE_SOMETIMES(true, "store: a part of a snapshot that is complete");
    return Reply(from, part, part.number + 1, false);
  }
  if (!is_needed) {
    const auto found = transfers_.find(part.region);
    const bool begun = found != transfers_.end() && found->second.from == part.from;
    RUTILE_SOMETIMES(begun, "store: the log overtakes a snapshot that is coming in");
    if (begun) Drop(found);
    return Reply(from, part, 0, true);
  }
  const auto found = FindOrBegin(from, part);
  if (found == transfers_.end()) return;
  Transfer& transfer = found->second;
  if (part.number != transfer.next_part) return Reply(from, part, transfer.next_part, false);
  if (!HasRoom(part, transfer.bytes)) {
    Drop(found);
    return Reply(from, part, 0, true);
  }
  if (Status status = Accept(transfer, part); !status.ok()) {
    RUTILE_SOMETIMES(status.code() != Code::kFailedPrecondition,
                     "store: the disk does not take a snapshot");
    Drop(found);
    return Reply(from, part, 0, true);
  }
  Reply(from, part, transfer.next_part, false);
  if (!part.last) return;
  transfers_.erase(found);
  if (refusals_.erase(part.region) > 0) {
    RUTILE_LOG(logger_, kInfo, "a snapshot that was refused for want of space has been taken",
               {"region", ToString(part.region)}, {"from", ToString(part.from)});
  }
  completed_[part.region] = identity;
  on_complete_(part);
}

SnapshotReceiver::Transfers::iterator SnapshotReceiver::FindOrBegin(StoreId from,
                                                                    const SnapshotPart& part) {
  const auto answer = [&](std::uint64_t next, bool refused) {
    Reply(from, part, next, refused);
    return transfers_.end();
  };
  const auto found = transfers_.find(part.region);
  if (found != transfers_.end()) {
    const Transfer& other = found->second;
    if (other.from == part.from && other.number == part.transfer) return found;
    // A new attempt of the same sender replaces its old one; another sender has to wait.
    if (other.from != part.from || part.transfer < other.number) {
      RUTILE_SOMETIMES(other.from != part.from, "store: a second sender of a snapshot waits");
      RUTILE_SOMETIMES(other.from == part.from, "store: a part of an attempt that was given up");
      return answer(0, true);
    }
    if (part.number != 0) return answer(0, false);
    RUTILE_SOMETIMES(true, "store: a new attempt replaces a snapshot halfway");
    Drop(found);
  }
  // Its beginning is late, or it is not here any more.
  RUTILE_SOMETIMES(part.acknowledged > 0, "store: a crash took the beginning of a snapshot");
  RUTILE_SOMETIMES(part.number > part.acknowledged, "store: the first part of a snapshot is late");
  if (part.number != 0) return answer(0, part.acknowledged > 0);
  if (RUTILE_BUGGIFY("buggify store: a snapshot is refused")) return answer(0, true);
  if (!HasRoom(part, 0)) return answer(0, true);
  Result<std::unique_ptr<SnapshotFileWriter>> writer =
      SnapshotFileWriter::Create(files_, engine_, part.region, part.meta.id);
  if (!writer.ok()) return answer(0, true);
  Transfer transfer{.number = part.transfer, .from = part.from};
  transfer.writer = std::move(writer).value();
  return transfers_.emplace(part.region, std::move(transfer)).first;
}

// The engine takes tables over. What is in the file it writes once more.
bool SnapshotReceiver::HasRoom(const SnapshotPart& part, std::uint64_t received) {
  std::uint64_t size = received + part.data.size();  // At least.
  const auto refusal = refusals_.find(part.region);
  const bool is_known = received == 0 && refusal != refusals_.end();
  // With a quarter more than did not fit: what is refused and tried again must not go to and fro.
  // But the data may have become fewer, and only trying can tell.
  if (is_known && clock_.Now() - refusal->second.since < kTryLargeSnapshotAfter) {
    size = std::max(size, refusal->second.size + refusal->second.size / 4);
  }
  const std::uint64_t to_come = size - received + std::min(size, SnapshotFileWriter::kMostForFile);
  if (disk_.HasRoomFor(to_come)) return true;
  RUTILE_SOMETIMES(received == 0, "store: a snapshot is refused for want of space");
  RUTILE_SOMETIMES(received > 0, "store: the space ends while a snapshot comes in");
  if (is_known) return false;
  refusals_[part.region] = {.size = size, .since = clock_.Now()};
  RUTILE_LOG(logger_, kWarn,
             "a snapshot is refused: the disk has no room for it, so this replica stays behind. It "
             "is taken when there is room",
             {"region", ToString(part.region)}, {"from", ToString(part.from)},
             {"free_bytes", std::to_string(disk_.free_bytes())},
             {"received_bytes", std::to_string(received)},
             {"more_needed_bytes", std::to_string(to_come)});
  return false;
}

Status SnapshotReceiver::Accept(Transfer& transfer, const SnapshotPart& part) {
  RUTILE_RETURN_IF_ERROR(transfer.writer->Append(part.data));
  if (part.last) {
    RUTILE_RETURN_IF_ERROR(transfer.writer->Finish());
    const bool has_place = claim_(part);
    RUTILE_SOMETIMES(!has_place, "store: a snapshot brings what another region has");
    if (!has_place) {
      // It is older than a split. The next one may be newer.
      static_cast<void>(SnapshotFile(files_, part.region, part.meta.id).Remove());
      return Status(Code::kFailedPrecondition, "another region has these keys");
    }
  }
  ++transfer.next_part;
  transfer.bytes += part.data.size();
  transfer.last_progress = clock_.Now();
  return {};
}

void SnapshotReceiver::Drop(Transfers::iterator transfer) {
  transfer->second.writer->Abandon();
  transfers_.erase(transfer);
}

Status SnapshotReceiver::Forget(RegionId region) {
  if (const auto found = transfers_.find(region); found != transfers_.end()) {
    RUTILE_SOMETIMES(true, "store: a replica is destroyed while a snapshot comes in");
    Drop(found);
  }
  completed_.erase(region);
  refusals_.erase(region);
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> paths,
                          SnapshotFile::PathsOf(files_, region));
  for (const std::string& path : paths) RUTILE_RETURN_IF_ERROR(files_.Remove(path));
  return paths.empty() ? Status() : files_.SyncDirectory(SnapshotFile::Directory());
}

void SnapshotReceiver::DropSilent() {
  const Instant now = clock_.Now();
  for (auto it = transfers_.begin(); it != transfers_.end();) {
    if (now - it->second.last_progress > options_.snapshot_timeout &&
        it->second.last_progress != Instant()) {
      RUTILE_SOMETIMES(true, "store: the sender of a snapshot fell silent");
      it->second.writer->Abandon();
      it = transfers_.erase(it);
    } else {
      ++it;
    }
  }
}

}  // namespace rutile::store
