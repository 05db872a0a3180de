#include "transfer/copy/txn_side.h"

#include <fmt/core.h>

#include <thread>
#include <utility>
#include <variant>

#include "client/await.h"
#include "env/posix/posix_clock.h"
#include "proto/coprocessor.pb.h"
#include "proto/tipb.pb.h"
#include "transport/message_text.h"

namespace rutile::copy {
namespace {

constexpr std::int64_t kChecksumRequestType = 105;
constexpr int kMaxCommitAttempts = 4;
constexpr Duration kLockRetryDelay = Milliseconds(50);
// TiCDC marks its writes with the source id of its upstream cluster, which is 1 by default.
constexpr std::uint64_t kReplicatedSource = 1;

client::TxnResult<client::Timestamp> CommitChanges(client::TxnClient& writer,
                                                   const Changes& changes, std::uint64_t source) {
  using Begun = client::TxnResult<std::shared_ptr<client::Transaction>>;
  Begun begun =
      client::Await<Begun>([&](const auto& done) { writer.Begin({.source = source}, done); });
  if (auto* error = std::get_if<client::TxnError>(&begun)) return std::move(*error);
  client::Transaction& txn = *std::get<0>(begun);
  for (const Pair& pair : changes.puts) txn.Put(pair.key, pair.value);
  for (const std::string& key : changes.deletes) txn.Delete(key);
  return client::Await(txn, &client::Transaction::Commit);
}

}  // namespace

Result<std::unique_ptr<TxnSide>> TxnSide::Open(const SideOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(Connection connection, Connect(options));
  return std::unique_ptr<TxnSide>(new TxnSide(std::move(connection), options.client.txn.timeout));
}

TxnSide::TxnSide(Connection connection, Duration timeout)
    : ClusterSide(std::move(connection), codec::KeyMode::kTransactional),
      timeout_(timeout),
      writer_(cluster().NewTxnClient(keyspace())) {}

Status TxnSide::ReadPastLocks(const ReadAttempt& attempt) {
  std::uint64_t timestamp = timestamp_;
  if (timestamp == 0) {
    RUTILE_ASSIGN_OR_RETURN(timestamp, cluster().GetTimestamp());
  }
  const posix::BootClock clock;
  Instant deadline = clock.Now() + timeout_;
  kvrpcpb::Context context;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const Locks locks, attempt(timestamp, context));
    if (locks.empty()) return {};
    RUTILE_ASSIGN_OR_RETURN(const bool is_resolved,
                            cluster().ResolveLocks(locks, timestamp, &context));
    if (is_resolved) {
      deadline = clock.Now() + timeout_;
    } else if (clock.Now() < deadline) {
      std::this_thread::sleep_for(kLockRetryDelay);
    } else {
      return Status(Code::kUnavailable,
                    fmt::format("transaction {} is still running and holds a lock on the key {}; "
                                "give a longer --timeout-ms",
                                locks[0].lock_version(), client::DisplayKey(locks[0].key())));
    }
  }
}

Result<ClusterSide::KvPairs> TxnSide::ScanRegion(const KeyRange& range, std::uint32_t limit,
                                                 bool keys_only, RegionPart* part) {
  const auto set_bounds = [](const KeyRange& bounds, kvrpcpb::ScanRequest* attempt) {
    attempt->set_start_key(bounds.lower);
    attempt->set_end_key(bounds.upper);
  };
  KvPairs pairs;
  const auto scan = [&](std::uint64_t timestamp, const kvrpcpb::Context& context) -> Result<Locks> {
    kvrpcpb::ScanRequest request;
    *request.mutable_context() = context;
    request.set_version(timestamp);
    request.set_limit(limit);
    request.set_key_only(keys_only);
    RUTILE_ASSIGN_OR_RETURN(auto response,
                            SendToFirstRegion<kvrpcpb::ScanResponse>("/tikvpb.Tikv/KvScan", range,
                                                                     request, part, set_bounds));
    if (response.has_error()) *response.add_pairs()->mutable_error() = response.error();
    Locks locks;
    for (const kvrpcpb::KvPair& pair : response.pairs()) {
      if (!pair.has_error()) continue;
      const kvrpcpb::KeyError& error = pair.error();
      if (!error.has_locked()) {
        return error.abort().empty()
                   ? Status(Code::kFailedPrecondition, transport::MessageLine(error))
                   : Status(Code::kInvalidArgument, error.abort());
      }
      locks.push_back(error.locked());
    }
    pairs = std::move(*response.mutable_pairs());
    return locks;
  };
  RUTILE_RETURN_IF_ERROR(ReadPastLocks(scan));
  return pairs;
}

Result<Checksum> TxnSide::ChecksumRegion(const KeyRange& range, RegionPart* part) {
  const auto set_bounds = [](const KeyRange& bounds, coprocessor::Request* attempt) {
    attempt->mutable_ranges(0)->set_start(bounds.lower);
    attempt->mutable_ranges(0)->set_end(bounds.upper);
  };
  tipb::ChecksumRequest query;
  query.set_algorithm(tipb::Crc64_Xor);
  query.mutable_rule()->set_new_prefix(key_codec().EncodeKey(""));
  tipb::ChecksumResponse sums;
  const auto ask = [&](std::uint64_t timestamp, const kvrpcpb::Context& context) -> Result<Locks> {
    coprocessor::Request request;
    *request.mutable_context() = context;
    request.set_tp(kChecksumRequestType);
    request.set_data(query.SerializeAsString());
    request.set_start_ts(timestamp);
    request.add_ranges();
    RUTILE_ASSIGN_OR_RETURN(const auto response,
                            SendToFirstRegion<coprocessor::Response>(
                                "/tikvpb.Tikv/Coprocessor", range, request, part, set_bounds));
    if (response.has_locked()) return Locks{response.locked()};
    if (!response.other_error().empty()) {
      return Status(Code::kFailedPrecondition, response.other_error());
    }
    if (sums.ParseFromString(response.data())) return Locks();
    return Status(Code::kInternal, "cannot parse the coprocessor's response");
  };
  RUTILE_RETURN_IF_ERROR(ReadPastLocks(ask));
  return Checksum{
      .crc64_xor = sums.checksum(), .pairs = sums.total_kvs(), .bytes = sums.total_bytes()};
}

Status TxnSide::Write(Changes changes) {
  // The changes are blind writes, so even a commit with an unknown outcome can be repeated.
  for (int attempts = 1;; ++attempts) {
    const client::TxnResult<client::Timestamp> result =
        CommitChanges(*writer_, changes, is_replica_ ? kReplicatedSource : 0);
    const auto* error = std::get_if<client::TxnError>(&result);
    if (error == nullptr) return {};
    using client::TxnCode;
    if (error->code == TxnCode::kUnavailable) return Status(Code::kUnavailable, ToString(*error));
    const bool is_transient = error->code == TxnCode::kUndetermined ||
                              error->code == TxnCode::kWriteConflict ||
                              error->code == TxnCode::kRolledBack;
    if (!is_transient || attempts == kMaxCommitAttempts) {
      const bool may_retry = is_replica_ && (is_transient || error->code == TxnCode::kLocked);
      return Status(may_retry ? Code::kUnavailable : Code::kFailedPrecondition, ToString(*error));
    }
  }
}

}  // namespace rutile::copy
