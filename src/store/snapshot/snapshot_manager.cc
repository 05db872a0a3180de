#include "store/snapshot/snapshot_manager.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>

#include "base/diagnostics/probe.h"
#include "store/replica/replica.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {

SnapshotManager::Worker::Worker(SnapshotManager& manager, Executor& runs_on,
                                std::uint64_t first_transfer_number)
    : executor(runs_on),
      queue(manager.deps_.options.max_snapshots_per_store),
      sender(manager.deps_.options, manager.deps_.store.engine, manager.deps_.store.clock, runs_on,
             manager.deps_.pacer, first_transfer_number,
             std::bind_front(&Transport::SendBulk, &manager.deps_.store.transport),
             std::bind_front(&Transport::BulkTransferTime, &manager.deps_.store.transport),
             std::bind_front(&SnapshotManager::OnTransferEnded, &manager)),
      receiver(manager.deps_.options, manager.deps_.store.files, manager.deps_.store.engine,
               manager.deps_.store.clock, manager.deps_.disk, manager.deps_.store.logger,
               std::bind_front(&Transport::Send, &manager.deps_.store.transport),
               std::bind_front(&SnapshotManager::ClaimRange, &manager),
               std::bind_front(&SnapshotManager::NotifyReplica, &manager)) {}

SnapshotManager::SnapshotManager(const Deps& deps, std::uint64_t first_transfer_number)
    : deps_(deps) {
  std::vector<Executor*> executors = deps.store.executors.maintenance;
  if (executors.empty()) executors = {deps.store.executors.background};
  for (Executor* executor : executors) {
    workers_.emplace_back(*this, *executor, first_transfer_number);
  }
}

// --- Sending.

void SnapshotManager::Send(RegionId region, PeerId from, const Peer& to, Term term) {
  const SnapshotQueue::Request request{.region = region, .from = from, .to = to, .term = term};
  Worker& worker = WorkerOf(region);
  worker.executor.Post([this, &worker, request] {
    if (worker.queue.Add(request)) StartTransfer(request);
  });
}

void SnapshotManager::StartTransfer(const SnapshotQueue::Request& request) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(request.region);
  if (replica == nullptr) return OnTransferEnded(request.region, request.to.id, {}, /*sent=*/false);
  const auto ranges_of = [&replica](const Region& stored) {
    return replica->apply_queue().machine().Ranges(stored);
  };
  WorkerOf(request.region)
      .sender.Start({.region = request.region,
                     .from = request.from,
                     .to = request.to,
                     .term = request.term,
                     .ranges_of = ranges_of,
                     .may_send_ssts = deps_.has_sst_snapshots()});
}

void SnapshotManager::OnTransferEnded(RegionId region, PeerId to, LogId id, bool sent) {
  Worker& worker = WorkerOf(region);
  worker.queue.Remove(region, to);
  if (const auto replica = deps_.registry.Find(region)) replica->OnSnapshotSent(to, id, sent);
  StartWaitingSoon(worker);
}

// This posts a task, because the sender may be in the middle of a call.
void SnapshotManager::StartWaitingSoon(Worker& worker) {
  if (!worker.queue.has_waiting()) return;
  worker.executor.Post([this, &worker] {
    const std::optional<SnapshotQueue::Request> next = worker.queue.TakeNext();
    if (!next) return;
    const std::shared_ptr<Replica> replica = deps_.registry.Find(next->region);
    const LeaseState state = replica != nullptr ? replica->lease_state() : LeaseState();
    const bool still_leads = state.is_leader && state.term == next->term;
    RUTILE_SOMETIMES(!still_leads, "store: a leader steps down while its snapshot waits");
    if (!still_leads) return OnTransferEnded(next->region, next->to.id, {}, /*sent=*/false);
    StartTransfer(*next);
    StartWaitingSoon(worker);
  });
}

void SnapshotManager::Cancel(RegionId region, PeerId to) {
  Worker& worker = WorkerOf(region);
  worker.executor.Post([this, &worker, region, to] {
    if (worker.queue.IsWaiting(region, to)) return OnTransferEnded(region, to, {}, /*sent=*/false);
    worker.sender.Cancel(region, to);
  });
}

void SnapshotManager::StopSending(RegionId region) {
  Worker& worker = WorkerOf(region);
  worker.executor.Post([this, &worker, region] {
    worker.sender.Forget(region);
    worker.queue.RemoveRegion(region);
    StartWaitingSoon(worker);
  });
}

void SnapshotManager::OnReply(const SnapshotChunkReply& reply) {
  Worker& worker = WorkerOf(reply.region);
  worker.executor.Post([&worker, reply] { worker.sender.OnReply(reply); });
}

std::vector<SnapshotProgress> SnapshotManager::Sending() const {
  std::vector<SnapshotProgress> all;
  for (const Worker& worker : workers_) {
    std::ranges::move(worker.sender.Sending(), std::back_inserter(all));
  }
  return all;
}

// --- Receiving.

void SnapshotManager::OnChunk(StoreId from, SnapshotChunk chunk) {
  Executor& executor = WorkerOf(chunk.region).executor;
  executor.Post([this, from, chunk = std::move(chunk)] { Receive(from, chunk); });
}

void SnapshotManager::Receive(StoreId from, const SnapshotChunk& chunk) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(chunk.region);
  if (replica == nullptr || replica->self() != chunk.to) return;
  if (deps_.disk.RecordWrite(chunk.data.size())) deps_.disk_monitor.MeasureSoon();
  const bool is_needed = replica->published().committed() < chunk.meta.id.index;
  WorkerOf(chunk.region).receiver.OnChunk(from, chunk, is_needed);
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
