#include "store/snapshot/snapshot_manager.h"

#include <memory>
#include <utility>

#include "store/replica/replica.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {

SnapshotManager::SnapshotManager(const Deps& deps, std::uint64_t first_transfer_number)
    : deps_(deps),
      sender_(
          deps.options, deps.store.engine, deps.store.clock, background(), deps.pacer,
          first_transfer_number,
          [this](StoreId to, std::string message) {
            deps_.store.transport.SendBulk(to, std::move(message));
          },
          [this](StoreId to) { return deps_.store.transport.BulkTransferTime(to); },
          [this](RegionId region, PeerId to, LogId id, bool sent) {
            if (const auto replica = deps_.registry.Find(region)) {
              replica->OnSnapshotSent(to, id, sent);
            }
          }),
      receiver_(
          deps.options, deps.store.files, deps.store.engine, deps.store.clock, deps.disk,
          deps.store.logger,
          [this](StoreId to, std::string message) {
            deps_.store.transport.Send(to, std::move(message));
          },
          [this](const SnapshotChunk& last) { return ClaimRange(last); },
          [this](const SnapshotChunk& last) { NotifyReplica(last); }) {}

// --- Sending.

void SnapshotManager::Send(RegionId region, PeerId from, const Peer& to, Term term) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(region);
  if (replica == nullptr) return;
  SnapshotSender::Request request{
      .region = region,
      .from = from,
      .to = to,
      .term = term,
      .ranges_of = [replica](const Region& stored) { return replica->machine().Ranges(stored); }};
  background().Post(
      [this, request = std::move(request)]() mutable { sender_.Start(std::move(request)); });
}

void SnapshotManager::Cancel(RegionId region, PeerId to) {
  background().Post([this, region, to] { sender_.Cancel(region, to); });
}

void SnapshotManager::OnReply(const SnapshotChunkReply& reply) {
  background().Post([this, reply] { sender_.OnReply(reply); });
}

// --- Receiving.

void SnapshotManager::OnChunk(StoreId from, SnapshotChunk chunk) {
  background().Post([this, from, chunk = std::move(chunk)] { Receive(from, chunk); });
}

void SnapshotManager::Receive(StoreId from, const SnapshotChunk& chunk) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(chunk.region);
  if (replica == nullptr || replica->self() != chunk.to) return;
  if (deps_.disk.RecordWrite(chunk.data.size())) deps_.disk_monitor.MeasureSoon();
  const bool is_needed = replica->committed() < chunk.meta.id.index;
  receiver_.OnChunk(from, chunk, is_needed);
  // The replica's reply to an obsolete snapshot tells the leader how far its log reaches.
  if (!is_needed) NotifyReplica(chunk);
}

bool SnapshotManager::ClaimRange(const SnapshotChunk& last) {
  const Result<Region> descriptor =
      ReadDescriptor(SnapshotFile(deps_.store.files, last.region, last.meta.id), last.region);
  return descriptor.ok() && deps_.registry.ClaimForSnapshot(last.region, descriptor.value());
}

void SnapshotManager::NotifyReplica(const SnapshotChunk& chunk) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(chunk.region);
  if (replica == nullptr) return;
  raft::Message message;
  message.type = raft::MessageType::kSnapshot;
  message.from = chunk.from;
  message.to = chunk.to;
  message.term = chunk.term;
  message.snapshot = chunk.meta;
  replica->OnMessage(StoreId(), std::move(message));
}

}  // namespace rutile::store
