#include "api/etcd/etcd_convert.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/etcd/reserved_keys.h"
#include "placement/command_limits.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;

using placement::EtcdCompare;
using placement::EtcdError;
using placement::EtcdOp;
using placement::EtcdRangeOp;
using placement::EtcdTxn;

// A request must fit into one placement command. The limit on operations is etcd's default.
constexpr std::size_t kMaxRequestBytes = 3u << 20;
constexpr int kMaxOperations = 128;

Status EmptyKey() { return Status(Code::kInvalidArgument, "etcdserver: key is not provided"); }

Result<EtcdCompare> ToCompare(const etcd::Compare& compare) {
  if (compare.key().empty()) return EmptyKey();
  EtcdCompare out{.keys = {.key = compare.key(), .end = compare.range_end()},
                  .result = static_cast<EtcdCompare::Result>(compare.result()),
                  .target = static_cast<EtcdCompare::Target>(compare.target())};
  switch (compare.target()) {
    case etcd::Compare::VERSION: out.number = compare.version(); break;
    case etcd::Compare::CREATE: out.number = compare.create_revision(); break;
    case etcd::Compare::MOD: out.number = compare.mod_revision(); break;
    case etcd::Compare::LEASE: out.number = compare.lease(); break;
    case etcd::Compare::VALUE: out.value = compare.value(); break;
    default:
      return Status(Code::kInvalidArgument,
                    fmt::format("unknown compare target: {}", static_cast<int>(compare.target())));
  }
  if (!etcd::Compare::CompareResult_IsValid(compare.result())) {
    return Status(Code::kInvalidArgument,
                  fmt::format("unknown compare result: {}", static_cast<int>(compare.result())));
  }
  return out;
}

Result<EtcdTxn> ToLimitedTxn(const etcd::TxnRequest& request, int max_operations);

template <class T>
Result<EtcdOp> ToOperation(Result<T> operation) {
  if (!operation.ok()) return operation.status();
  return EtcdOp(std::move(operation).value());
}

Result<EtcdOp> ToOperation(const etcd::RequestOp& op, int max_operations) {
  switch (op.request_case()) {
    case etcd::RequestOp::kRequestRange: return ToOperation(ToRangeOp(op.request_range()));
    case etcd::RequestOp::kRequestPut: return ToOperation(ToPutOp(op.request_put()));
    case etcd::RequestOp::kRequestDeleteRange: return ToDeleteOp(op.request_delete_range());
    case etcd::RequestOp::kRequestTxn: {
      RUTILE_ASSIGN_OR_RETURN(EtcdTxn txn, ToLimitedTxn(op.request_txn(), max_operations));
      std::vector<EtcdTxn> nested;
      nested.push_back(std::move(txn));
      return EtcdOp(std::move(nested));
    }
    case etcd::RequestOp::REQUEST_NOT_SET: break;
  }
  return Status(Code::kInvalidArgument, "a transaction contains an empty or unknown operation");
}

// `max_operations` limits the operations of this level and the nested levels together.
Result<EtcdTxn> ToLimitedTxn(const etcd::TxnRequest& request, int max_operations) {
  const int size =
      std::max({request.compare_size(), request.success_size(), request.failure_size()});
  if (size > max_operations) {
    return Status(Code::kInvalidArgument, "etcdserver: too many operations in txn request");
  }
  EtcdTxn txn;
  for (const etcd::Compare& compare : request.compare()) {
    RUTILE_ASSIGN_OR_RETURN(EtcdCompare out, ToCompare(compare));
    txn.compare.push_back(std::move(out));
  }
  for (const auto& [from, to] :
       {std::pair(&request.success(), &txn.success), std::pair(&request.failure(), &txn.failure)}) {
    for (const etcd::RequestOp& op : *from) {
      RUTILE_ASSIGN_OR_RETURN(EtcdOp out, ToOperation(op, max_operations - size));
      to->push_back(std::move(out));
    }
  }
  return txn;
}

void FillOperation(const placement::Placement& placement, placement::Revision revision,
                   const etcd::RequestOp& op, const placement::EtcdOpResult& result,
                   etcd::ResponseOp* out) {
  switch (op.request_case()) {
    case etcd::RequestOp::kRequestRange:
      FillHeader(placement, revision, out->mutable_response_range()->mutable_header());
      return FillRange(op.request_range(), result, out->mutable_response_range());
    case etcd::RequestOp::kRequestPut:
      FillHeader(placement, revision, out->mutable_response_put()->mutable_header());
      return FillPut(result, out->mutable_response_put());
    case etcd::RequestOp::kRequestDeleteRange:
      FillHeader(placement, revision, out->mutable_response_delete_range()->mutable_header());
      return FillDelete(result, out->mutable_response_delete_range());
    case etcd::RequestOp::kRequestTxn:
      return FillTxn(placement, revision, op.request_txn(), result, out->mutable_response_txn());
    case etcd::RequestOp::REQUEST_NOT_SET: return;
  }
}

}  // namespace

void FillHeader(const placement::Placement& placement, placement::Revision revision,
                etcd::ResponseHeader* header) {
  header->set_cluster_id(placement.cluster().value());
  header->set_member_id(placement.self().value());
  header->set_revision(revision);
}

Status ToStatus(EtcdError error) {
  switch (error) {
    case EtcdError::kNone: return {};
    case EtcdError::kCompacted:
      return Status(Code::kOutOfRange, "etcdserver: mvcc: required revision has been compacted");
    case EtcdError::kFutureRevision:
      return Status(Code::kOutOfRange, "etcdserver: mvcc: required revision is a future revision");
    case EtcdError::kKeyNotFound:
      return Status(Code::kInvalidArgument, "etcdserver: key not found");
    case EtcdError::kLeaseNotFound:
      return Status(Code::kNotFound, "etcdserver: requested lease not found");
    case EtcdError::kLeaseExists:
      return Status(Code::kFailedPrecondition, "etcdserver: lease already exists");
    case EtcdError::kNoSpace:
      return Status(Code::kResourceExhausted, "etcdserver: mvcc: database space exceeded");
    case EtcdError::kTooManyLeases:
      return Status(Code::kResourceExhausted, "etcdserver: too many requests");
    case EtcdError::kDuplicateKey:
      return Status(Code::kInvalidArgument, "etcdserver: duplicate key given in txn request");
  }
  return Status(Code::kInternal, "unknown etcd error code; it may come from a newer version");
}

Status ToEtcdStatus(const Status& status) {
  if (status.code() == Code::kUnavailable) {
    return Status(Code::kUnavailable, "etcdserver: no leader");
  }
  if (status.code() == Code::kDeadlineExceeded) {
    return Status(Code::kUnavailable, "etcdserver: request timed out");
  }
  return status;
}

void ExecuteEtcd(placement::Placement& placement, placement::EtcdCommand command,
                 UniqueFunction<void(Result<placement::EtcdOutcome>)> done) {
  placement.Execute(std::move(command), [done = std::move(done)](const auto& result) mutable {
    if (!result.ok()) return done(ToEtcdStatus(result.status()));
    Result<placement::EtcdOutcome> outcome = placement::DecodeEtcdOutcome(result.value());
    const bool is_rejected = outcome.ok() && outcome.value().error != EtcdError::kNone;
    if (is_rejected) return done(ToStatus(outcome.value().error));
    done(std::move(outcome));
  });
}

Status CheckSize(const google::protobuf::Message& request) {
  if (request.ByteSizeLong() <= kMaxRequestBytes) return {};
  return Status(Code::kInvalidArgument, "etcdserver: request is too large");
}

Result<EtcdRangeOp> ToRangeOp(const etcd::RangeRequest& request) {
  if (request.key().empty()) return EmptyKey();
  if (!etcd::RangeRequest::SortOrder_IsValid(request.sort_order()) ||
      !etcd::RangeRequest::SortTarget_IsValid(request.sort_target())) {
    return Status(Code::kInvalidArgument, "etcdserver: invalid sort option");
  }
  return EtcdRangeOp{.keys = {.key = request.key(), .end = request.range_end()},
                     .revision = request.revision(),
                     .limit = request.limit(),
                     .sort = static_cast<EtcdRangeOp::Sort>(request.sort_order()),
                     .sort_by = static_cast<EtcdRangeOp::SortBy>(request.sort_target()),
                     .count_only = request.count_only(),
                     .min_mod_revision = request.min_mod_revision(),
                     .max_mod_revision = request.max_mod_revision(),
                     .min_create_revision = request.min_create_revision(),
                     .max_create_revision = request.max_create_revision()};
}

Result<placement::EtcdPutOp> ToPutOp(const etcd::PutRequest& request) {
  if (request.key().empty()) return EmptyKey();
  if (request.ignore_value() && !request.value().empty()) {
    return Status(Code::kInvalidArgument, "etcdserver: value is provided");
  }
  if (request.ignore_lease() && request.lease() != 0) {
    return Status(Code::kInvalidArgument, "etcdserver: lease is provided");
  }
  RUTILE_RETURN_IF_ERROR(CheckSize(request));
  RUTILE_RETURN_IF_ERROR(CheckNotReserved(request.key()));
  return placement::EtcdPutOp{.key = request.key(),
                              .value = request.value(),
                              .lease = request.lease(),
                              .ignore_value = request.ignore_value(),
                              .ignore_lease = request.ignore_lease(),
                              .prev_kv = request.prev_kv()};
}

Result<EtcdOp> ToDeleteOp(const etcd::DeleteRangeRequest& request) {
  if (request.key().empty()) return EmptyKey();
  RUTILE_RETURN_IF_ERROR(CheckSize(request));
  return WithoutReservedKeys(
      {.keys = {.key = request.key(), .end = request.range_end()}, .prev_kv = request.prev_kv()});
}

Result<EtcdTxn> ToTxn(const etcd::TxnRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckSize(request));
  RUTILE_ASSIGN_OR_RETURN(EtcdTxn txn, ToLimitedTxn(request, kMaxOperations));
  // This comes first because the search for duplicates takes quadratic time.
  RUTILE_RETURN_IF_ERROR(placement::CheckTxnShape(txn));
  if (placement::HasDuplicateKey(txn)) return ToStatus(EtcdError::kDuplicateKey);
  return txn;
}

EtcdTxn SingleOpTxn(EtcdOp operation) {
  EtcdTxn txn;
  txn.success.push_back(std::move(operation));
  return txn;
}

void FillRange(const etcd::RangeRequest& request, const placement::EtcdOpResult& result,
               etcd::RangeResponse* response) {
  for (const placement::EtcdKeyValuePtr& pair : result.kvs) {
    mvccpb::KeyValue* out = response->add_kvs();
    FillPair(*pair, out);
    // Clearing the value would keep its memory.
    if (request.keys_only()) std::string().swap(*out->mutable_value());
  }
  response->set_more(result.more);
  response->set_count(result.count);
}

void FillPut(const placement::EtcdOpResult& result, etcd::PutResponse* response) {
  for (const placement::EtcdKeyValuePtr& pair : result.kvs) {
    FillPair(*pair, response->mutable_prev_kv());
  }
}

void FillTxn(const placement::Placement& placement, placement::Revision revision,
             const etcd::TxnRequest& request, const placement::EtcdOpResult& result,
             etcd::TxnResponse* response) {
  FillHeader(placement, revision, response->mutable_header());
  response->set_succeeded(result.succeeded);
  const auto& operations = result.succeeded ? request.success() : request.failure();
  for (int i = 0; i < operations.size(); ++i) {
    const auto position = static_cast<std::size_t>(i);
    if (position == result.results.size()) return;
    FillOperation(placement, revision, operations[i], result.results[position],
                  response->add_responses());
  }
}

}  // namespace rutile::rpc
