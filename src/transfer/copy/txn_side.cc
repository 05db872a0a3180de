#include "transfer/copy/txn_side.h"

#include <fmt/core.h>

#include <utility>
#include <variant>

#include "client/routing/tikv_errors.h"
#include "client/txn/txn_commit.h"
#include "client/txn/txn_reads.h"
#include "job/retry.h"
#include "proto/coprocessor.pb.h"
#include "proto/tipb.pb.h"
#include "transport/message_text.h"

namespace rutile::copy {
namespace {

constexpr std::int64_t kChecksumRequestType = 105;
// TiCDC marks its writes with the source id of its upstream cluster, which is 1 by default.
constexpr std::uint64_t kReplicatedSource = 1;

template <class T>
Result<T> ToResult(client::TxnResult<T> result) {
  const auto* error = std::get_if<client::TxnError>(&result);
  if (error == nullptr) return std::get<0>(std::move(result));
  const bool is_final =
      error->code == client::TxnCode::kRefused || error->code == client::TxnCode::kInternal;
  return Status(is_final ? Code::kFailedPrecondition : Code::kUnavailable, error->reason,
                ToString(*error));
}

}  // namespace

Status TxnSide::ReadPastLocks(const ReadAttempt& attempt) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, ReadTimestamp());
  for (kvrpcpb::Context context;;) {
    RUTILE_ASSIGN_OR_RETURN(const Locks locks, attempt(timestamp, context));
    if (locks.empty()) return {};
    RUTILE_RETURN_IF_ERROR(cluster().AwaitLocks(locks, timestamp, &context));
  }
}

Result<ClusterSide::KvPairs> TxnSide::ScanRegion(const KeyRange& range, std::uint32_t limit,
                                                 bool keys_only, RegionPart* part) {
  std::optional<std::string> rejected_end;
  const auto set_bounds = [&](const KeyRange& bounds, kvrpcpb::ScanRequest* attempt) {
    attempt->set_start_key(bounds.lower);
    attempt->set_end_key(bounds.upper == rejected_end ? "" : bounds.upper);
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
                   : Status(Code::kInvalidArgument, client::WithTikvAdvice(error.abort()));
      }
      locks.push_back(error.locked());
    }
    pairs = std::move(*response.mutable_pairs());
    return locks;
  };
  Status status = ReadPastLocks(scan);
  if (client::ExceedsRegion(status.message())) {
    rejected_end = part->encoded.upper;
    status = ReadPastLocks(scan);
  }
  RUTILE_RETURN_IF_ERROR(status);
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
    if (const std::string& error = response.other_error(); !error.empty()) {
      // Releases before cluster version 6 have no checksums in API V2.
      const bool is_unsupported = client::ExceedsRegion(error) ||
                                  error.find("not supported in keyspaces") != std::string::npos;
      return Status(is_unsupported ? Code::kUnimplemented : Code::kFailedPrecondition, error);
    }
    if (sums.ParseFromString(response.data())) return Locks();
    return Status(Code::kInternal, "cannot parse the coprocessor's response");
  };
  RUTILE_RETURN_IF_ERROR(ReadPastLocks(ask));
  return Checksum{
      .crc64_xor = sums.checksum(), .pairs = sums.total_kvs(), .bytes = sums.total_bytes()};
}

Result<ClusterSide::Values> TxnSide::Get(std::vector<std::string> keys) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, ReadTimestamp());
  return ToResult(cluster().Await<client::TxnResult<Values>>([&](const auto& core, auto done) {
    client::ReadKeys(core, client::Timestamp(timestamp), std::move(keys), std::move(done));
  }));
}

// The changes are blind writes, so even a commit with an unknown outcome can be repeated.
Status TxnSide::Apply(const Changes& changes) {
  return job::Retry(cluster().process(), cluster().timeout(), [&] {
    RUTILE_RETURN_IF_ERROR(CheckMayWrite());
    client::CommitArgs args{.began = cluster().Now(),
                            .options = {.source = is_replica_ ? kReplicatedSource : 0}};
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t start_ts, cluster().GetTimestamp());
    args.start_ts = client::Timestamp(start_ts);
    for (const Pair& pair : changes.puts) {
      args.writes[key_codec().EncodeKey(pair.key)].value = pair.value;
    }
    for (const std::string& key : changes.deletes) {
      args.writes[key_codec().EncodeKey(key)].kind = client::BufferedWrite::Kind::kDelete;
    }
    const auto commit = [&](const auto& core, const auto& done) {
      client::CommitTransaction(core, std::move(args), done);
    };
    return ToResult(cluster().Await<client::TxnResult<client::Timestamp>>(commit)).status();
  });
}

}  // namespace rutile::copy
