#include "store/snapshot/snapshot_receiver.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/entry_limits.h"

namespace rutile::store {
namespace {

// For this long, a snapshot is assumed to be no smaller than the last one that did not fit.
constexpr Duration kSizeEstimateLifetime = Seconds(600);
// Only its sender knows whether a silent transfer is queued on a slow link. So the transfer is kept
// for this long, unless another transfer of the region is offered.
constexpr Duration kAbandonedAfter = Seconds(600);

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

void SnapshotReceiver::Reply(StoreId to, const SnapshotChunk& chunk, std::uint64_t next,
                             bool refused) {
  send_(to, Encode(SnapshotChunkReply{.region = chunk.region,
                                      .from = chunk.to,
                                      .to = chunk.from,
                                      .transfer = chunk.transfer,
                                      .next = next,
                                      .refused = refused}));
}

void SnapshotReceiver::OnChunk(StoreId from, const SnapshotChunk& chunk, bool is_needed) {
  DropTimedOut(chunk);
  const std::pair<PeerId, std::uint64_t> identity{chunk.from, chunk.transfer};
  if (const auto done = completed_.find(chunk.region);
      done != completed_.end() && done->second == identity) {
    RUTILE_SOMETIMES(true, "store: a chunk arrives for a snapshot that is already complete");
    return Reply(from, chunk, chunk.number + 1, false);
  }
  if (!is_needed) {
    const auto found = transfers_.find(chunk.region);
    const bool begun = found != transfers_.end() && found->second.from == chunk.from;
    RUTILE_SOMETIMES(begun, "store: the log catches up with an incoming snapshot");
    if (begun) Drop(found);
    return Reply(from, chunk, 0, true);
  }
  const auto found = FindOrBegin(from, chunk);
  if (found == transfers_.end()) return;
  Transfer& transfer = found->second;
  if (chunk.number != transfer.next_chunk) {
    if (chunk.number > transfer.next_chunk) HoldEarly(transfer, chunk);
    return Reply(from, chunk, transfer.next_chunk, false);
  }
  decltype(transfer.early)::node_type held;
  for (const SnapshotChunk* next = &chunk; next != nullptr;) {
    if (!HasSpaceFor(*next, transfer.bytes)) {
      Drop(found);
      return Reply(from, chunk, 0, true);
    }
    if (Status status = Accept(transfer, *next); !status.ok()) {
      RUTILE_SOMETIMES(status.code() != Code::kFailedPrecondition,
                       "store: writing an incoming snapshot fails");
      Drop(found);
      return Reply(from, chunk, 0, true);
    }
    if (next->last) {
      Reply(from, chunk, transfer.next_chunk, false);
      return Complete(found, *next);
    }
    held = transfer.early.extract(transfer.next_chunk);
    next = held.empty() ? nullptr : &held.mapped();
  }
  Reply(from, chunk, transfer.next_chunk, false);
}

void SnapshotReceiver::HoldEarly(Transfer& transfer, const SnapshotChunk& chunk) const {
  RUTILE_SOMETIMES(true, "store: a snapshot chunk overtakes its predecessor");
  std::size_t bytes = chunk.data.size();
  for (const auto& [number, held] : transfer.early) bytes += held.data.size();
  if (chunk.number - transfer.next_chunk >= options_.snapshot_window || bytes > kLargeEntryBytes)
    return;
  transfer.early.try_emplace(chunk.number, chunk);
}

void SnapshotReceiver::Complete(Transfers::iterator transfer, const SnapshotChunk& last) {
  transfers_.erase(transfer);
  if (space_rejections_.erase(last.region) > 0) {
    RUTILE_LOG(logger_, kInfo,
               "received a snapshot that was earlier rejected for lack of disk space",
               {"region", ToString(last.region)}, {"from", ToString(last.from)});
  }
  completed_[last.region] = {last.from, last.transfer};
  on_complete_(last);
}

SnapshotReceiver::Transfers::iterator SnapshotReceiver::FindOrBegin(StoreId from,
                                                                    const SnapshotChunk& chunk) {
  const auto reply = [&](std::uint64_t next, bool refused) {
    Reply(from, chunk, next, refused);
    return transfers_.end();
  };
  const auto found = transfers_.find(chunk.region);
  if (found != transfers_.end()) {
    const Transfer& other = found->second;
    if (other.from == chunk.from && other.number == chunk.transfer) return found;
    // A new attempt by the same sender replaces its old one. Another sender has to wait.
    if (other.from != chunk.from || chunk.transfer < other.number) {
      RUTILE_SOMETIMES(other.from != chunk.from, "store: a second sender of a snapshot waits");
      RUTILE_SOMETIMES(other.from == chunk.from,
                       "store: a snapshot chunk of an aborted attempt arrives");
      return reply(0, true);
    }
    if (chunk.number != 0) return reply(0, false);
    RUTILE_SOMETIMES(true, "store: a new attempt replaces an unfinished snapshot");
    Drop(found);
  }
  // For a chunk other than the first, either the first chunk is delayed, or it was acknowledged and
  // has been lost since.
  RUTILE_SOMETIMES(chunk.acknowledged > 0, "store: a crash lost the first chunks of a snapshot");
  RUTILE_SOMETIMES(chunk.number > chunk.acknowledged,
                   "store: the first chunk of a snapshot is delayed");
  if (chunk.number != 0) return reply(0, chunk.acknowledged > 0);
  if (RUTILE_BUGGIFY("buggify store: a snapshot is refused")) return reply(0, true);
  if (!HasSpaceFor(chunk, 0)) return reply(0, true);
  Result<std::unique_ptr<SnapshotFileWriter>> writer =
      SnapshotFileWriter::Create(files_, engine_, chunk.region, chunk.meta.id);
  if (!writer.ok()) return reply(0, true);
  Transfer transfer{.number = chunk.transfer, .from = chunk.from};
  transfer.writer = std::move(writer).value();
  return transfers_.emplace(chunk.region, std::move(transfer)).first;
}

// The engine ingests SSTs without copying them, but writes the file's inline records a second time.
bool SnapshotReceiver::HasSpaceFor(const SnapshotChunk& chunk, std::uint64_t received) {
  std::uint64_t size = received + chunk.data.size();  // This is a lower bound.
  const auto rejection = space_rejections_.find(chunk.region);
  const bool is_known = received == 0 && rejection != space_rejections_.end();
  // A retry needs 25% more than the size that did not fit, so that it does not fail in the same way
  // again. The estimate expires, because the region may have shrunk, which only a new attempt can
  // show.
  if (is_known && clock_.Now() - rejection->second.since < kSizeEstimateLifetime) {
    size = std::max(size, rejection->second.size + rejection->second.size / 4);
  }
  const std::uint64_t needed_bytes =
      size - received + std::min(size, SnapshotFileWriter::kMaxInlineBytes);
  if (disk_.HasSpaceFor(needed_bytes)) return true;
  RUTILE_SOMETIMES(received == 0, "store: a snapshot is rejected for lack of disk space");
  RUTILE_SOMETIMES(received > 0, "store: the disk fills up during a snapshot transfer");
  if (is_known) return false;
  space_rejections_[chunk.region] = {.size = size, .since = clock_.Now()};
  RUTILE_LOG(logger_, kWarn,
             "snapshot rejected for lack of disk space; this replica lags until space is freed",
             {"region", ToString(chunk.region)}, {"from", ToString(chunk.from)},
             {"free_bytes", std::to_string(disk_.free_bytes())},
             {"received_bytes", std::to_string(received)},
             {"more_needed_bytes", std::to_string(needed_bytes)});
  return false;
}

Status SnapshotReceiver::Accept(Transfer& transfer, const SnapshotChunk& chunk) {
  RUTILE_RETURN_IF_ERROR(transfer.writer->Append(chunk.data));
  if (chunk.last) {
    RUTILE_RETURN_IF_ERROR(transfer.writer->Finish());
    const bool is_claimed = claim_(chunk);
    RUTILE_SOMETIMES(!is_claimed, "store: a snapshot overlaps another region");
    if (!is_claimed) {
      // The snapshot predates a split. The next one may be newer.
      static_cast<void>(SnapshotFile(files_, chunk.region, chunk.meta.id).Remove());
      return Status(Code::kFailedPrecondition, "the snapshot overlaps another region");
    }
  }
  ++transfer.next_chunk;
  transfer.bytes += chunk.data.size();
  transfer.last_progress = clock_.Now();
  return {};
}

void SnapshotReceiver::Drop(Transfers::iterator transfer) {
  transfer->second.writer->Abandon();
  transfers_.erase(transfer);
}

Status SnapshotReceiver::Forget(RegionId region) {
  if (const auto found = transfers_.find(region); found != transfers_.end()) {
    RUTILE_SOMETIMES(true, "store: a replica is destroyed during an incoming snapshot");
    Drop(found);
  }
  completed_.erase(region);
  space_rejections_.erase(region);
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> paths,
                          SnapshotFile::PathsOf(files_, region));
  for (const std::string& path : paths) RUTILE_RETURN_IF_ERROR(files_.Remove(path));
  return paths.empty() ? Status() : files_.SyncDirectory(SnapshotFile::Directory());
}

void SnapshotReceiver::DropTimedOut(const SnapshotChunk& arrived) {
  const Instant now = clock_.Now();
  for (auto it = transfers_.begin(); it != transfers_.end();) {
    const bool has_rival = it->first == arrived.region && (it->second.from != arrived.from ||
                                                           it->second.number != arrived.transfer);
    const Duration timeout = has_rival ? options_.snapshot_timeout : kAbandonedAfter;
    if (now - it->second.last_progress > timeout && it->second.last_progress != Instant()) {
      RUTILE_SOMETIMES(true, "store: an incoming snapshot times out");
      it->second.writer->Abandon();
      it = transfers_.erase(it);
    } else {
      ++it;
    }
  }
}

}  // namespace rutile::store
