#include "transfer/fence/fence.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "codec/reserved_keys.h"
#include "crypto/digest.h"
#include "job/records.h"
#include "job/retry.h"
#include "proto/rutile/jobs.pb.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/repository/ranges.h"

namespace rutile::fence {
namespace {

using Fences = std::vector<codec::Fence>;

Status ChangeFences(job::Cluster& cluster, const std::string& reason,
                    const std::function<Status(Fences*)>& change) {
  return job::ChangeRecord(cluster, codec::kFencesKey, reason, [&](job::Record* record) {
    std::optional<codec::FenceTable> table = codec::DecodeFences(record->value_or(""));
    if (!table) return Status(Code::kCorruption, "the cluster's write fences cannot be decoded");
    const std::string before = codec::EncodeFences(*table);
    RUTILE_RETURN_IF_ERROR(change(&table->fences));
    if (codec::EncodeFences(*table) == before) return Status();
    ++table->revision;
    *record = codec::EncodeFences(*table);
    return Status();
  });
}

codec::Fence FenceAround(const std::vector<BackupRange>& ranges) {
  codec::Fence fence;
  for (const BackupRange& range : ranges) {
    fence.ranges.push_back({range.is_raw(), backup::KeysOf(range)});
  }
  return fence;
}

Status FencedBy(const codec::Fence& other) {
  const std::string name = Printable(other.name);
  return {Code::kFailedPrecondition,
          fmt::format("these keys are fenced for {}; nothing was written. {}",
                      Printable(other.description),
                      name == codec::kStandbyFence
                          ? "Promote the standby first"
                          : "Finish that, or run `rutile fence lift " + name + "`")};
}

// Puts `own` in place of the fence with its name, whose timestamp it inherits.
Status AddFence(const Options& options, codec::Fence* own, Fences* fences) {
  RUTILE_RETURN_IF_ERROR(options.check());
  own->timestamp = 0;
  for (const codec::Fence& other : *fences) {
    if (other.name == own->name) {
      own->timestamp = other.timestamp;
    } else if (other.Overlaps(*own) &&
               (!options.takes_over || other.name == codec::kStandbyFence)) {
      return FencedBy(other);
    }
  }
  std::erase_if(*fences,
                [own](const auto& one) { return one.name == own->name || one.Overlaps(*own); });
  if (fences->size() >= codec::FenceTable::kMaxFences) {
    return {Code::kFailedPrecondition, "the cluster has too many fences; see `rutile fence list`"};
  }
  fences->push_back(*own);
  return {};
}

// A node that placement does not hear from serves no writes until it has caught up.
Status AwaitNodes(job::Cluster& cluster, const std::string& name) {
  RUTILE_ASSIGN_OR_RETURN(const auto connected, backup::ConnectedStores(cluster));
  std::vector<std::string> addresses;
  addresses.reserve(connected.size());
  for (const auto& [store, address] : connected) addresses.push_back(address);
  AwaitFencesRequest request;
  request.set_name(name);
  const auto responses = cluster.CallNodes<JobsDone>(addresses, "/rutile.Jobs/AwaitFences", request,
                                                     job::kBriefTimeout);
  for (std::size_t i = 0; i < responses.size(); ++i) {
    RUTILE_RETURN_IF_ERROR(responses[i].status().WithContext("the node at " + addresses[i]));
  }
  return {};
}

// Waits for the transactions that have prewritten keys of `range`, or rolls back those that have
// expired. A pessimistic lock can no longer become a write.
Status AwaitTransactions(job::Cluster& cluster, const KeyRange& range, std::uint64_t now) {
  constexpr int kLocksPerPage = 1024;
  for (client::RegionCursor cursor = cluster.Walk(/*is_raw=*/false, range); !cursor.is_done();) {
    RUTILE_RETURN_IF_ERROR(cluster.process().CheckStop());
    kvrpcpb::ScanLockRequest request;
    request.set_max_version(now);
    request.set_limit(kLocksPerPage);
    client::Route region;
    const auto clip = [&](const client::Route& route, kvrpcpb::ScanLockRequest* attempt) {
      region = route;
      attempt->set_start_key(cursor.Clip(route).lower);
      attempt->set_end_key(cursor.Clip(route).upper);
    };
    RUTILE_ASSIGN_OR_RETURN(
        const auto page,
        cluster.SendToRegion<kvrpcpb::ScanLockResponse>(
            {.method = "/tikvpb.Tikv/KvScanLock", .key = cursor.RegionKey()}, request, clip));
    if (page.has_error()) return {Code::kUnavailable, "scanning locks: " + page.error().abort()};
    std::vector<kvrpcpb::LockInfo> locks(page.locks().begin(), page.locks().end());
    std::erase_if(locks, [](const kvrpcpb::LockInfo& lock) {
      return lock.lock_type() == kvrpcpb::PessimisticLock ||
             lock.lock_type() == kvrpcpb::SharedLock;
    });
    // As a writer, it cannot pass a lock.
    kvrpcpb::Context unused;
    if (!locks.empty()) RUTILE_RETURN_IF_ERROR(cluster.AwaitLocks(locks, 0, &unused));
    page.locks_size() < kLocksPerPage ? cursor.SkipRegion(region)
                                      : cursor.SkipKey(page.locks().rbegin()->key());
  }
  return {};
}

Status AwaitWriters(job::Cluster& cluster, const codec::Fence& fence, job::WorkOptions work) {
  RUTILE_RETURN_IF_ERROR(job::Retry(cluster.process(), cluster.timeout(),
                                    [&] { return AwaitNodes(cluster, fence.name); }));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  work.on_progress = [](const job::Progress&) {};
  for (const codec::FencedRange& range : fence.ranges) {
    if (range.is_raw) continue;
    RUTILE_ASSIGN_OR_RETURN(const auto parts, cluster.DivideAtRegions(false, range.keys));
    RUTILE_RETURN_IF_ERROR(
        job::WorkRunner(work, parts.size()).Run(parts.size(), [&](std::size_t i) {
          return AwaitTransactions(cluster, parts[i], now);
        }));
  }
  return {};
}

}  // namespace

Result<std::uint64_t> Raise(job::Cluster& cluster, const Options& options,
                            const job::WorkOptions& work) {
  codec::Fence own = FenceAround(options.ranges);
  own.name = options.name;
  own.description = options.description;
  own.holder = cluster.process().NewSeed() | 1;  // Most clients send zero.
  RUTILE_RETURN_IF_ERROR(ChangeFences(cluster, "fence raised for " + own.description,
                                      [&](Fences* all) { return AddFence(options, &own, all); }));
  cluster.SetTaskId(own.holder);
  RUTILE_RETURN_IF_ERROR(AwaitWriters(cluster, own, work).WithContext("raising the fence"));
  if (own.timestamp != 0) return own.timestamp;
  RUTILE_ASSIGN_OR_RETURN(own.timestamp, cluster.GetTimestamp());
  RUTILE_RETURN_IF_ERROR(ChangeFences(cluster, "fence in effect", [&](Fences* all) {
    const auto found = std::ranges::find(*all, own.holder, &codec::Fence::holder);
    if (found == all->end()) {
      return Status(Code::kFailedPrecondition, "the fence was lifted or taken over meanwhile");
    }
    found->timestamp = own.timestamp;
    return Status();
  }));
  return own.timestamp;
}

Result<std::uint64_t> RaiseIfPossible(job::Cluster& cluster, const Options& options,
                                      const job::WorkOptions& work) {
  Result<std::uint64_t> raised = Raise(cluster, options, work);
  if (client::IsDenial(raised.status())) {
    work.on_note("warning: only an administrator can fence the keys, so keep other writers away");
  } else if (raised.status().code() != Code::kUnimplemented) {
    return raised;
  }
  return std::uint64_t{0};
}

Status Lift(job::Cluster& cluster, const std::string& name, const Fences& successors) {
  bool existed = false;
  const Status lifted = ChangeFences(cluster, "fence " + name + " lifted", [&](Fences* all) {
    if (std::erase_if(*all, [&](const codec::Fence& one) { return one.name == name; }) > 0) {
      existed = true;
      all->insert(all->end(), successors.begin(), successors.end());
    }
    return Status();
  });
  // Whoever cannot even read the fences has raised none.
  if (!existed && (lifted.code() == Code::kUnimplemented || client::IsDenial(lifted))) return {};
  RUTILE_RETURN_IF_ERROR(lifted);
  // A node that does not respond follows within moments of its return.
  if (existed) static_cast<void>(AwaitNodes(cluster, name));
  return {};
}

Status LiftOverlapping(job::Cluster& cluster, const std::vector<BackupRange>& ranges) {
  const Result<job::Record> record = job::ReadRecord(cluster, codec::kFencesKey);
  if (record.status().code() == Code::kUnimplemented || client::IsDenial(record.status()))
    return {};
  RUTILE_RETURN_IF_ERROR(record.status());
  const codec::FenceTable table =
      codec::DecodeFences(record.value().value_or("")).value_or(codec::FenceTable());
  for (const codec::Fence& other : table.fences) {
    if (!other.Overlaps(FenceAround(ranges))) continue;
    RUTILE_RETURN_IF_ERROR(other.name == codec::kStandbyFence ? FencedBy(other)
                                                              : Lift(cluster, other.name));
  }
  return {};
}

std::string NameFor(const std::string& kind, const std::vector<BackupRange>& ranges) {
  return kind + "-" + crypto::Sha256(codec::EncodeFields(FenceAround(ranges).ranges)).substr(0, 12);
}

}  // namespace rutile::fence
