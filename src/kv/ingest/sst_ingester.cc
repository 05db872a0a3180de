#include "kv/ingest/sst_ingester.h"

#include <utility>
#include <variant>

#include "base/diagnostics/probe.h"
#include "kv/changes/timestamped_writes.h"

namespace rutile::kv {
namespace {

constexpr Duration kIngesterTick = Seconds(1);
constexpr Duration kHoldTimeout = Seconds(5);
constexpr Duration kIngestBusyBackoff = Milliseconds(200);
// How long the ingestion of a download waits for compactions. BR would answer ServerIsBusy by
// downloading the files again, and only a few times.
constexpr Duration kDownloadPatience = Seconds(60);

// Returns whether a command with this outcome is certain not to be executed on any replica.
bool HasNoEffect(const TxnReply<Ingested>& outcome) {
  const auto* error = std::get_if<store::RegionError>(&outcome);
  if (error != nullptr) return !std::holds_alternative<store::Undetermined>(*error);
  return std::holds_alternative<Status>(outcome);
}

}  // namespace

Status SstIngester::Open(std::function<void(const std::string&)> on_discard) {
  on_discard_ = std::move(on_discard);
  RUTILE_RETURN_IF_ERROR(staging_.Recover());
  ScheduleTick();
  deps_.store.Watch(weak_from_this());
  return {};
}

void SstIngester::Add(const std::string& id, StagedSsts ssts) {
  staging_.Add(id, std::move(ssts));
  ScheduleTick();
}

// --- The leader.

void SstIngester::Discard(RegionId region, const std::vector<std::string>& ids) {
  HoldMessage message{.kind = HoldMessage::Kind::kDiscard, .ingestion = {.region = region}};
  for (const std::string& id : ids) message.imports.push_back({.id = id});
  Send(deps_.store.id(), message);
  const store::Region known = deps_.store.LastKnownDescriptor(region);
  for (const store::Peer& peer : known.peers) {
    if (peer.store != deps_.store.id()) Send(peer.store, message);
  }
}

// The read validates the header, and returns a descriptor that matches it. A region error takes
// precedence over a missing import, or a client with a stale route would send the import here
// again.
void SstIngester::Ingest(store::RequestHeader header, std::vector<std::string> ids,
                         TxnDone<Ingested> done) {
  header.from_follower = false;
  deps_.store.Read(
      header, [self = shared_from_this(), header, ids = std::move(ids), done = std::move(done)](
                  const store::ReadView* view, const store::RegionError* error) mutable {
        if (view == nullptr) return done(*error);
        Ingestion ingestion{.header = header, .region = view->region, .done = std::move(done)};
        self->deps_.executor.Post(
            [self, ingestion = std::move(ingestion), ids = std::move(ids)]() mutable {
              self->Begin(std::move(ingestion), ids);
            });
      });
}

void SstIngester::Begin(Ingestion ingestion, const std::vector<std::string>& ids) {
  const store::Region& region = ingestion.region;
  const IngestionId id{.region = region.id, .token = next_token_++};
  ingestion.command = {.epoch = region.epoch, .token = id.token};
  for (const std::string& import : ids) {
    const StagedSsts* ssts = staging_.Find(import);
    if (ssts == nullptr) {
      return ingestion.done(
          Status(Code::kNotFound,
                 "import not found: this node was not the leader when it arrived, the node has "
                 "restarted, or the import has expired; write it again"));
    }
    if (!region.Contains(ssts->first_key) || !region.Contains(ssts->last_key)) {
      // This is not a region error, because the same request cannot succeed in any region.
      return ingestion.done(
          Status(Code::kOutOfRange, "the import has keys outside region " + ToString(region.id) +
                                        "; write it again, separately for each region"));
    }
    ingestion.imports.push_back({.id = import, .digest = ssts->contents.digest});
    ingestion.command.imports.push_back(ssts->contents);
    if (ssts->is_download) ingestion.patience = deps_.store.clock().Now() + kDownloadPatience;
  }
  if (TryWriteEntry(ingestion, ids)) return;
  AwaitHolds(ingestion);
  SendToReplicas(HoldMessage::Kind::kHold, id, ingestion);
  ingestions_.emplace(id, std::move(ingestion));
  ScheduleTick();
}

bool SstIngester::TryWriteEntry(Ingestion& ingestion, const std::vector<std::string>& ids) {
  std::size_t bytes = 0;
  for (const std::string& id : ids) {
    const std::string& records = staging_.Find(id)->records;
    bytes += records.size();
    if (records.empty() || bytes > deps_.max_entry_bytes) return false;
  }
  store::Command command;
  for (const std::string& id : ids) {
    const std::vector<pairs::Pair> records = pairs::DecodeList(staging_.Find(id)->records).value();
    for (const pairs::Pair& record : records) {
      command.mutations.push_back({.family = static_cast<engine::ColumnFamily>(record.time),
                                   .key = std::string(record.key),
                                   .value = std::string(record.value)});
    }
  }
  store::WriteDone done = [done = std::move(ingestion.done)](store::WriteOutcome outcome) mutable {
    auto* error = std::get_if<store::RegionError>(&outcome);
    error != nullptr ? done(std::move(*error)) : done(Ingested{});
  };
  Write(ingestion.header, std::move(command), std::move(done));
  return true;
}

void SstIngester::AwaitHolds(Ingestion& ingestion) const {
  for (const store::Peer& peer : ingestion.region.peers) ingestion.awaited.insert(peer.store);
  ingestion.deadline = deps_.store.clock().Now() + kHoldTimeout;
}

void SstIngester::SendToReplicas(HoldMessage::Kind kind, const IngestionId& id,
                                 const Ingestion& ingestion) {
  const HoldMessage message{.kind = kind, .ingestion = id, .imports = ingestion.imports};
  for (const store::Peer& peer : ingestion.region.peers) Send(peer.store, message);
}

void SstIngester::OnReply(StoreId from, const HoldMessage& reply) {
  const auto found = ingestions_.find(reply.ingestion);
  if (found == ingestions_.end() || !found->second.awaited.contains(from)) return;
  // After the deadline, the first holds may have expired. The next tick reports the timeout.
  if (deps_.store.clock().Now() >= found->second.deadline) return;
  const std::string why = "store " + ToString(from) + " cannot ingest the import: " + reply.reason;
  if (reply.kind == HoldMessage::Kind::kBusy) {
    // The next tick asks all stores again.
    if (deps_.store.clock().Now() < found->second.patience) return AwaitHolds(found->second);
    return Finish(reply.ingestion, store::RegionError(store::ServerIsBusy{
                                       .reason = why, .backoff = kIngestBusyBackoff}));
  }
  if (reply.kind == HoldMessage::Kind::kRefused) {
    RUTILE_SOMETIMES(true, "kv: a replica lacks the SSTs of an ingestion");
    return Finish(reply.ingestion, Status(Code::kNotFound, why + "; write it again"));
  }
  found->second.awaited.erase(from);
  if (found->second.awaited.empty()) Propose(reply.ingestion, found->second);
}

void SstIngester::Propose(const IngestionId& id, const Ingestion& ingestion) {
  store::Command command{.mutations = {{.kind = store::Mutation::Kind::kIngest,
                                        .key = ingestion.region.start_key,
                                        .value = EncodeIngestCommand(ingestion.command)}}};
  store::WriteDone done = [self = shared_from_this(), id](store::WriteOutcome outcome) {
    self->deps_.executor.Post([self, id, outcome = std::move(outcome)]() mutable {
      auto* error = std::get_if<store::RegionError>(&outcome);
      error != nullptr ? self->Finish(id, std::move(*error)) : self->Finish(id, Ingested{});
    });
  };
  Write(ingestion.header, std::move(command), std::move(done));
}

void SstIngester::Write(const store::RequestHeader& header, store::Command command,
                        store::WriteDone done) {
  command.is_import = true;
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the hold owns it until it has run.
  deps_.writes.RunOrDefer([&store = deps_.store, writes = deps_.timestamped_writes, header,
                           command = std::move(command), done = std::move(done)]() mutable {
    WriteWithTimestamp(store, writes, header, std::move(command), std::move(done));
  });
}

void SstIngester::Finish(const IngestionId& id, TxnReply<Ingested> outcome) {
  auto node = ingestions_.extract(id);
  Ingestion& ingestion = node.mapped();
  if (HasNoEffect(outcome)) {
    RUTILE_SOMETIMES(ingestion.awaited.empty(), "kv: an ingestion is rejected after its holds");
    SendToReplicas(HoldMessage::Kind::kRelease, id, ingestion);
  }
  if (std::holds_alternative<Ingested>(outcome)) completed_.fetch_add(1, std::memory_order_relaxed);
  ingestion.done(std::move(outcome));
}

// --- The holder.

HoldMessage SstIngester::Hold(const HoldMessage& request) {
  // Each ingestion flushes the engine, and may add files to level 0. Too many of those would stall
  // the writes of all regions.
  if (!staging_.IsHolding(request.ingestion) && deps_.engine.IsCompactionBehind()) {
    return {.kind = HoldMessage::Kind::kBusy,
            .ingestion = request.ingestion,
            .reason = "its compactions are behind"};
  }
  const Status status = staging_.Hold(request.ingestion, request.imports);
  return {.kind = status.ok() ? HoldMessage::Kind::kHeld : HoldMessage::Kind::kRefused,
          .ingestion = request.ingestion,
          .reason = std::string(status.message())};
}

// The leader has stopped renewing the hold, so it knows the outcome or has lost its leadership. In
// both cases, a replica that catches up from now on is past the entry, if that was ever committed.
void SstIngester::ExpireHold(const IngestionId& id) {
  const Instant now = deps_.store.clock().Now();
  // After a power failure, a child region can have a log but no replica until its parent has
  // applied the split again.
  const bool may_get_replica = deps_.store.IsRebuilding();
  if (!deps_.store.GetLeaseState(id.region)) {
    if (!may_get_replica) staging_.RemoveIfExpired(id, now);
    return;
  }
  if (!catching_up_.insert(id).second) return;
  deps_.store.CatchUp(id.region, [self = shared_from_this(), id,
                                  now](const std::optional<store::RegionError>& error) {
    self->deps_.executor.Post([self, id, now, has_caught_up = !error.has_value()] {
      self->catching_up_.erase(id);
      if (has_caught_up) self->staging_.RemoveIfExpired(id, now);
    });
  });
}

// --- Both.

void SstIngester::Send(StoreId to, const HoldMessage& message) {
  if (to != deps_.store.id()) {
    return deps_.store.SendDatagram(
        to, {.channel = HoldMessage::kChannel, .payload = EncodeHoldMessage(message)});
  }
  deps_.executor.Post([self = shared_from_this(), to, message] { self->OnMessage(to, message); });
}

void SstIngester::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != HoldMessage::kChannel) return;
  std::optional<HoldMessage> message = DecodeHoldMessage(datagram.payload);
  if (!message) return;
  deps_.executor.Post([self = shared_from_this(), from, message = *std::move(message)] {
    self->OnMessage(from, message);
  });
}

void SstIngester::OnMessage(StoreId from, const HoldMessage& message) {
  switch (message.kind) {
    case HoldMessage::Kind::kHold: return Send(from, Hold(message));
    case HoldMessage::Kind::kRelease: return staging_.Release(message.ingestion);
    case HoldMessage::Kind::kDiscard:
      for (const ImportRef& import : message.imports) {
        staging_.Remove(import.id);
        on_discard_(import.id);
      }
      return;
    case HoldMessage::Kind::kHeld:
    case HoldMessage::Kind::kBusy:
    case HoldMessage::Kind::kRefused: return OnReply(from, message);
  }
}

void SstIngester::ScheduleTick() {
  if (ingestions_.empty() && staging_.empty()) return;
  if (std::exchange(is_tick_scheduled_, true)) return;
  deps_.executor.PostAfter(kIngesterTick, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Tick();
  });
}

void SstIngester::Tick() {
  is_tick_scheduled_ = false;
  const Instant now = deps_.store.clock().Now();
  for (auto next = ingestions_.begin(); next != ingestions_.end();) {
    const IngestionId id = next->first;
    const Ingestion& ingestion = (next++)->second;
    if (ingestion.awaited.empty() || now < ingestion.deadline) {
      SendToReplicas(HoldMessage::Kind::kHold, id, ingestion);
      continue;
    }
    Finish(id, Status(Code::kUnavailable,
                      "store " + ToString(*ingestion.awaited.begin()) +
                          " has not confirmed that it has the import; write it again"));
  }
  for (const IngestionId& id : staging_.Sweep()) {
    // The proposer keeps its own files however long it has been paused.
    if (!ingestions_.contains(id)) ExpireHold(id);
  }
  ScheduleTick();
}

}  // namespace rutile::kv
