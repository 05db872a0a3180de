#include "sim/workloads/mistaken_resolver.h"

#include <utility>

#include "codec/keys.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"
#include "proto/kvrpcpb.pb.h"
#include "sim/cluster/random_delay.h"

namespace rutile::sim {
namespace {

template <class Response, class Message>
void SendMistake(client::TxnCore& core, const char* method, const std::string& key, Message request,
                 const std::function<void(Status)>& done) {
  core.Send<Response>(
      {.method = method, .deadline = core.NewDeadline()}, key, std::move(request),
      [](const client::Route&, Message*) {},
      [done](const Result<Response>& reply, const client::Route&) { done(reply.status()); });
}

}  // namespace

MistakenResolver::MistakenResolver(World& world, Cluster& cluster)
    : world_(world),
      cluster_(cluster),
      random_(world.NewRandom()),
      network_(world, cluster, Milliseconds(1)),
      core_(std::make_shared<client::TxnCore>(
          client::TxnClientOptions{.endpoints = network_.Endpoints(0)},
          network_.Connector([](StoreId) {}), network_.clock(), random_, network_.executor())) {}

void MistakenResolver::Start(Duration interval) {
  world_.After(RandomDelay(random_, 2 * interval), [this, interval] {
    if (stopped_) return;
    const std::vector<Lock> locks = LocksOn(random_.Below(cluster_.size()));
    if (locks.empty()) return Start(interval);
    const Lock& lock = locks[random_.Below(locks.size())];
    constexpr auto kRequests = static_cast<std::uint64_t>(Request::kResolveRegion) + 1;
    RollBack(lock, static_cast<Request>(random_.Below(kRequests)),
             [this, interval](const Status&) { Start(interval); });
  });
}

std::vector<MistakenResolver::Lock> MistakenResolver::LocksOn(std::size_t node) {
  std::vector<Lock> locks;
  if (!cluster_.is_up(node)) return locks;
  const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
  const auto records = snapshot->NewIterator(engine::ColumnFamily::kLock, {});
  for (records->Seek(codec::DataKey("")); records->Valid(); records->Next()) {
    const Result<std::string> key = mvcc::UserKeyOf(records->key());
    const Result<mvcc::Lock> stored = mvcc::DecodeLock(records->value());
    if (!key.ok() || !stored.ok()) continue;
    const bool is_shared = stored.value().kind == mvcc::Lock::Kind::kShared;
    for (const mvcc::Lock& lock :
         is_shared ? stored.value().holders : std::vector{stored.value()}) {
      if (lock.kind == mvcc::Lock::Kind::kPessimistic) continue;
      locks.push_back({.key = key.value(), .start_ts = lock.start_ts.value()});
    }
  }
  return locks;
}

void MistakenResolver::RollBack(const Lock& lock, Request request,
                                const std::function<void(Status)>& done) {
  if (request == Request::kCleanup) {
    kvrpcpb::CleanupRequest cleanup;
    cleanup.set_key(lock.key);
    cleanup.set_start_version(lock.start_ts);
    return SendMistake<kvrpcpb::CleanupResponse>(*core_, "KvCleanup", lock.key, cleanup, done);
  }
  if (request == Request::kForcedStatusCheck) {
    kvrpcpb::CheckTxnStatusRequest check;
    check.set_primary_key(lock.key);
    check.set_lock_ts(lock.start_ts);
    check.set_current_ts(UINT64_MAX);
    check.set_rollback_if_not_exist(true);
    check.set_force_sync_commit(true);
    return SendMistake<kvrpcpb::CheckTxnStatusResponse>(*core_, "KvCheckTxnStatus", lock.key, check,
                                                        done);
  }
  kvrpcpb::ResolveLockRequest resolve;
  resolve.set_start_version(lock.start_ts);
  if (request == Request::kResolveKey) resolve.add_keys(lock.key);
  SendMistake<kvrpcpb::ResolveLockResponse>(*core_, "KvResolveLock", lock.key, resolve, done);
}

}  // namespace rutile::sim
