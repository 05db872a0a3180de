#include "store/snapshot/snapshot_sender.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"
#include "base/entry_limits.h"
#include "codec/keys.h"
#include "store/admin/membership.h"
#include "store/apply/applied_position.h"

namespace rutile::store {
namespace {

// Transfers are checked at this interval, and a chunk that has been unacknowledged for this long is
// sent again.
constexpr Duration kResendInterval = Milliseconds(500);
// A congested link can pause for this long while TCP recovers lost packets.
constexpr Duration kMaxLinkPause = Seconds(3);

std::size_t BytesOfChunks(const std::map<std::uint64_t, SnapshotChunk>& chunks) {
  std::size_t bytes = 0;
  for (const auto& [number, chunk] : chunks) bytes += chunk.data.size();
  return bytes;
}

}  // namespace

SnapshotSender::SnapshotSender(const ReplicaOptions& options, engine::KvEngine& engine,
                               const Clock& clock, Executor& background,
                               admission::BackgroundPacer& pacer, std::uint64_t first_number,
                               Send send, TransferTime transfer_time, OnEnd on_end)
    : options_(options),
      engine_(engine),
      clock_(clock),
      background_(background),
      pacer_(pacer),
      send_(std::move(send)),
      transfer_time_(std::move(transfer_time)),
      on_end_(std::move(on_end)),
      next_number_(first_number) {}

void SnapshotSender::Start(Request request) {
  const Key key{request.region, request.to.id};
  if (transfers_.contains(key)) return;
  Transfer& transfer = transfers_[key];
  transfer.request = std::move(request);
  transfer.number = next_number_++;
  transfer.last_progress = clock_.Now();
  transfer.link_time = transfer_time_(transfer.request.to.store);
  Status status = Open(transfer);
  if (status.ok()) status = FillWindow(transfer);
  if (!status.ok()) return End(key, false);
  if (is_check_scheduled_) return;
  is_check_scheduled_ = true;
  background_.PostAfter(kResendInterval, [this] { CheckTransfers(); });
}

Status SnapshotSender::Open(Transfer& transfer) {
  std::unique_ptr<const engine::Snapshot> snapshot = engine_.GetSnapshot();
  RUTILE_ASSIGN_OR_RETURN(const std::optional<LogId> applied,
                          ReadApplied(*snapshot, transfer.request.region));
  if (!applied) return Status(Code::kNotFound, "the region has no applied position yet");
  transfer.meta.id = *applied;
  // Another peer may lead by now, and this store may have applied entries of that later term.
  transfer.term = std::max(transfer.request.term, transfer.meta.id.term);
  // The descriptor is written together with the applied position, so it lists the members at that
  // position, regardless of configuration entries appended since.
  const std::string key = codec::RegionKey(transfer.request.region);
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> descriptor,
                          snapshot->Get(engine::ColumnFamily::kMeta, key));
  if (!descriptor) return Status(Code::kNotFound, "the region has no descriptor");
  RUTILE_ASSIGN_OR_RETURN(const Region region, DecodeRegion(*descriptor));
  // The receiver would conclude from this descriptor that it is not a member. Its addition will be
  // applied here soon, because no commit waits for a peer that has no data yet (see PlanChange).
  if (region.FindPeer(transfer.request.to.id) == nullptr) {
    RUTILE_SOMETIMES(true, "store: a snapshot for a peer whose addition is not applied yet");
    return Status(Code::kNotFound, "the receiver is not a member yet");
  }
  transfer.meta.configuration = ConfigurationOf(region);
  // The descriptor comes first, so that a restart during the install finds it immediately.
  std::vector<DataRange> ranges = {{engine::ColumnFamily::kMeta, key, key + '\0'}};
  for (DataRange& range : std::exchange(transfer.request.ranges_of, {})(region)) {
    ranges.push_back(std::move(range));
  }
  transfer.source = std::make_unique<SnapshotSource>(
      engine_, std::move(snapshot), std::move(ranges), transfer.request.may_send_ssts);
  return {};
}

Status SnapshotSender::FillWindow(Transfer& transfer) {
  const std::uint64_t window = transfer.accepted ? options_.snapshot_window : 1;
  // A chunk holds at least one row, so their number alone would not bound the memory.
  while (!transfer.complete && transfer.sent.size() < window &&
         BytesOfChunks(transfer.sent) < kLargeEntryBytes) {
    RUTILE_ASSIGN_OR_RETURN(std::string data,
                            transfer.source->ReadChunk(options_.snapshot_chunk_bytes));
    transfer.complete = transfer.source->is_complete();
    SnapshotChunk chunk{.region = transfer.request.region,
                        .from = transfer.request.from,
                        .to = transfer.request.to.id,
                        .transfer = transfer.number,
                        .number = transfer.next_chunk,
                        .last = transfer.complete,
                        .meta = transfer.meta,
                        .term = transfer.term,
                        .data = std::move(data)};
    const auto [sent, _] = transfer.sent.emplace(transfer.next_chunk++, std::move(chunk));
    transfer.last_sent = clock_.Now();
    SendChunk(transfer, &sent->second);
  }
  return {};
}

void SnapshotSender::SendChunk(const Transfer& transfer, SnapshotChunk* chunk) {
  chunk->acknowledged = transfer.sent.begin()->first;
  send_(transfer.request.to.store, Encode(*chunk));
}

void SnapshotSender::OnReply(const SnapshotChunkReply& reply) {
  const Key key{reply.region, reply.from};
  const auto found = transfers_.find(key);
  if (found == transfers_.end() || found->second.number != reply.transfer) return;
  Transfer& transfer = found->second;
  if (transfer.refused) return;
  if (reply.refused) {
    transfer.refused = true;
    transfer.sent.clear();
    transfer.source.reset();
    return;  // CheckTransfers() ends it.
  }
  const auto acknowledged = transfer.sent.lower_bound(reply.next);
  if (acknowledged == transfer.sent.begin()) return;
  for (auto chunk = transfer.sent.begin(); chunk != acknowledged; ++chunk) {
    AddProgress(transfer.request, chunk->second.data.size());
  }
  transfer.sent.erase(transfer.sent.begin(), acknowledged);
  transfer.last_progress = clock_.Now();
  transfer.accepted = true;
  if (transfer.complete && transfer.sent.empty()) return End(key, true);
  if (!transfer.is_paused) Advance(key, transfer);
}

void SnapshotSender::Advance(const Key& key, Transfer& transfer) {
  const Instant began = clock_.Now();
  const std::uint64_t first_chunk = transfer.next_chunk;
  if (Status status = FillWindow(transfer); !status.ok()) return End(key, false);
  if (transfer.next_chunk == first_chunk) return;
  const Duration pause = pacer_.Charge(admission::Work::kSnapshot, began);
  if (pause == Duration::zero()) return;
  transfer.is_paused = true;
  background_.PostAfter(pause, [this, key, number = transfer.number] {
    const auto found = transfers_.find(key);
    if (found == transfers_.end() || found->second.number != number) return;
    found->second.is_paused = false;
    if (!found->second.refused) Advance(key, found->second);
  });
}

void SnapshotSender::Cancel(RegionId region, PeerId to) {
  const Key key{region, to};
  if (transfers_.contains(key)) End(key, false);
}

void SnapshotSender::Forget(RegionId region) {
  const auto is_of_region = [region](const auto& one) { return one.first.first == region; };
  std::erase_if(transfers_, is_of_region);
  MutexLock lock(mutex_);
  std::erase_if(progress_, is_of_region);
}

std::vector<SnapshotProgress> SnapshotSender::Sending() const {
  MutexLock lock(mutex_);
  std::vector<SnapshotProgress> all;
  all.reserve(progress_.size());
  for (const auto& [key, progress] : progress_) all.push_back(progress);
  return all;
}

void SnapshotSender::AddProgress(const Request& request, std::uint64_t bytes) {
  MutexLock lock(mutex_);
  SnapshotProgress& progress = progress_[{request.region, request.to.id}];
  progress = {.region = request.region, .to = request.to.store, .bytes = progress.bytes + bytes};
}

void SnapshotSender::End(const Key& key, bool sent) {
  const auto found = transfers_.find(key);
  const LogId id = found->second.meta.id;
  transfers_.erase(found);
  {
    MutexLock lock(mutex_);
    progress_.erase(key);
  }
  on_end_(key.first, key.second, id, sent);
}

void SnapshotSender::CheckTransfers() {
  const Instant now = clock_.Now();
  std::vector<Key> ended;
  for (auto& [key, transfer] : transfers_) {
    const Duration link_time = transfer_time_(transfer.request.to.store);
    const Duration busy = link_time - std::exchange(transfer.link_time, link_time);
    if (busy >= kResendInterval / 5) transfer.link_busy_until = now + kMaxLinkPause;
    const Duration allowance = LargeEntryAllowance(BytesOfChunks(transfer.sent));
    if (transfer.refused) {
      ended.push_back(key);
    } else if (now < transfer.link_busy_until) {
      transfer.last_progress = std::min(now, transfer.last_progress + kResendInterval);
    } else if (now - transfer.last_progress > options_.snapshot_timeout + allowance) {
      RUTILE_SOMETIMES(true, "store: an outgoing snapshot times out");
      ended.push_back(key);
    } else if (now - transfer.last_sent >= kResendInterval + allowance / 2) {
      RUTILE_SOMETIMES(true, "store: snapshot chunks are resent");
      transfer.last_sent = now;
      for (auto& [number, chunk] : transfer.sent) SendChunk(transfer, &chunk);
    }
  }
  for (const Key& key : ended) End(key, false);
  is_check_scheduled_ = !transfers_.empty();
  if (is_check_scheduled_) background_.PostAfter(kResendInterval, [this] { CheckTransfers(); });
}

}  // namespace rutile::store
