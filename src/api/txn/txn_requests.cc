#include "api/txn/txn_requests.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "api/common/convert.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::rpc {
namespace {

using mvcc::Timestamp;

std::optional<txn::Mutation::Kind> KindOf(kvrpcpb::Op op) {
  using Kind = txn::Mutation::Kind;
  switch (op) {
    case kvrpcpb::Put: return Kind::kPut;
    case kvrpcpb::Insert: return Kind::kInsert;
    case kvrpcpb::Del: return Kind::kDelete;
    case kvrpcpb::Lock: return Kind::kLock;
    case kvrpcpb::SharedLock: return Kind::kSharedLock;
    case kvrpcpb::CheckNotExists: return Kind::kCheckNotExists;
    default: return std::nullopt;  // It is not valid in a prewrite.
  }
}

// Sets the conflict check and the expected for_update_ts of each mutation of a pessimistic
// transaction.
//
// As in TiKV, surplus actions are ignored. The Rust and Python clients send the actions of the
// whole transaction with each batch; all of them are equal, so it does not matter that they are not
// aligned with its mutations. With too few actions, TiKV would drop the remaining mutations.
Status SetChecks(const kvrpcpb::PrewriteRequest& request, txn::PrewriteRequest* out) {
  using Check = txn::Mutation::Check;
  if (request.for_update_ts() == 0) return {};
  const int count = request.mutations_size();
  const int actions = std::min(count, request.pessimistic_actions_size());
  if (actions != 0 && actions != count) {
    return Status(Code::kInvalidArgument,
                  fmt::format("{} pessimistic actions for {} mutations; give one for each, or none",
                              actions, count));
  }
  for (int i = 0; i < actions; ++i) {
    Check& check = out->mutations[static_cast<std::size_t>(i)].check;
    switch (request.pessimistic_actions(i)) {
      case kvrpcpb::PrewriteRequest::DO_PESSIMISTIC_CHECK: check = Check::kLocked; break;
      case kvrpcpb::PrewriteRequest::DO_CONSTRAINT_CHECK: check = Check::kConstraint; break;
      default: break;
    }
  }
  for (const auto& constraint : request.for_update_ts_constraints()) {
    if (constraint.index() >= out->mutations.size()) {
      return Status(
          Code::kInvalidArgument,
          fmt::format(
              "a for_update_ts constraint refers to mutation {}, but there are only {} mutations",
              constraint.index(), count));
    }
    out->mutations[constraint.index()].expected_for_update_ts =
        Timestamp(constraint.expected_for_update_ts());
  }
  return {};
}

txn::Assertion AssertionOf(kvrpcpb::Assertion assertion) {
  switch (assertion) {
    case kvrpcpb::Exist: return txn::Assertion::kExists;
    case kvrpcpb::NotExist: return txn::Assertion::kAbsent;
    default: return txn::Assertion::kNone;
  }
}

txn::PrewriteRequest::Assertions LevelOf(kvrpcpb::AssertionLevel level) {
  using Assertions = txn::PrewriteRequest::Assertions;
  switch (level) {
    case kvrpcpb::Fast: return Assertions::kFast;
    case kvrpcpb::Strict: return Assertions::kStrict;
    default: return Assertions::kOff;
  }
}

// Each lock, and each conflict error, holds a copy of the primary key.
Status CheckPrimaryCopies(const std::string& primary, int keys) {
  constexpr std::size_t kMaxBytes = std::size_t{64} << 20;
  if (primary.size() * static_cast<std::size_t>(keys) <= kMaxBytes) return {};
  return Status(Code::kInvalidArgument, fmt::format("{} locks with a primary key of {} bytes take "
                                                    "more than {} bytes; send fewer keys at once",
                                                    keys, primary.size(), kMaxBytes));
}

Result<std::vector<txn::Mutation>> ToMutations(
    const google::protobuf::RepeatedPtrField<kvrpcpb::Mutation>& mutations) {
  std::vector<txn::Mutation> out;
  out.reserve(static_cast<std::size_t>(mutations.size()));
  for (const kvrpcpb::Mutation& mutation : mutations) {
    const std::optional<txn::Mutation::Kind> kind = KindOf(mutation.op());
    if (!kind) {
      return Status(Code::kInvalidArgument,
                    fmt::format("invalid prewrite operation {}; use Put, Insert, Del, Lock, "
                                "SharedLock or CheckNotExists",
                                static_cast<int>(mutation.op())));
    }
    out.push_back({.kind = *kind,
                   .key = mutation.key(),
                   .value = mutation.value(),
                   .assertion = AssertionOf(mutation.assertion())});
  }
  return out;
}

// Merges the entries of `keys` that have the same key into the strictest of them. Returns the new
// index of each entry, or nothing if no key was repeated.
std::vector<std::size_t> MergeRepeatedKeys(std::vector<txn::PessimisticLockRequest::Key>* keys) {
  using Key = txn::PessimisticLockRequest::Key;
  if (std::ranges::adjacent_find(*keys, std::greater_equal<>(), &Key::key) == keys->end())
    return {};
  std::map<std::string_view, std::size_t> indexes;
  std::vector<Key> merged;
  std::vector<std::size_t> positions;
  positions.reserve(keys->size());
  for (const Key& key : *keys) {
    const auto [found, is_new] = indexes.try_emplace(key.key, merged.size());
    if (is_new) merged.push_back(key);
    Key& first = merged[found->second];
    first.must_not_exist = first.must_not_exist || key.must_not_exist;
    first.is_shared = first.is_shared && key.is_shared;
    positions.push_back(found->second);
  }
  if (merged.size() == keys->size()) return {};
  *keys = std::move(merged);
  return positions;
}

}  // namespace

std::vector<std::string> DistinctKeys(std::vector<std::string> keys) {
  // Clients usually send their keys in ascending order.
  if (std::ranges::adjacent_find(keys, std::greater_equal<>()) == keys.end()) return keys;
  std::set<std::string_view> seen;
  std::vector<std::string> distinct;
  for (const std::string& key : keys) {
    if (seen.insert(key).second) distinct.push_back(key);
  }
  return distinct;
}

Result<mvcc::View> ToView(const kvrpcpb::Context& context, std::uint64_t version,
                          bool needs_commit_ts) {
  mvcc::View view{.at = Timestamp(version)};
  for (const std::uint64_t start : context.resolved_locks()) {
    view.bypassed.insert(Timestamp(start));
  }
  for (const std::uint64_t start : context.committed_locks()) {
    if (!needs_commit_ts) view.committed.insert(Timestamp(start));
  }
  switch (context.isolation_level()) {
    case kvrpcpb::SI: return view;
    case kvrpcpb::RC: view.ignores_locks = true; return view;
    case kvrpcpb::RCCheckTS: view.must_be_latest = true; return view;
    default: break;
  }
  return Status(
      Code::kInvalidArgument,
      fmt::format("reads at isolation level {} are not supported; use SI, RC or RCCheckTS",
                  static_cast<int>(context.isolation_level())));
}

Result<txn::PrewriteRequest> ToPrewrite(const kvrpcpb::PrewriteRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckPrimaryCopies(request.primary_lock(), request.mutations_size()));
  // Clients resolve the locks of a small transaction one by one, which is slow for a large one.
  // Some clients leave txn_size unset, so the number of mutations is a lower bound.
  const auto min_txn_size = static_cast<std::uint64_t>(request.mutations_size());
  txn::PrewriteRequest out{
      .primary = request.primary_lock(),
      .start_ts = Timestamp(request.start_version()),
      .ttl_ms = request.lock_ttl(),
      .txn_size = std::max(request.txn_size(), min_txn_size),
      .min_commit_ts = Timestamp(request.min_commit_ts()),
      .use_async_commit = request.use_async_commit(),
      .secondaries = ToVector(request.secondaries()),
      .try_one_pc = request.try_one_pc(),
      .max_commit_ts = Timestamp(request.max_commit_ts()),
      .for_update_ts = Timestamp(request.for_update_ts()),
      .assertions = LevelOf(request.assertion_level()),
      .is_retry = request.context().is_retry_request(),
      .skip_constraint_check = request.skip_constraint_check() && request.for_update_ts() == 0};
  RUTILE_ASSIGN_OR_RETURN(out.mutations, ToMutations(request.mutations()));
  RUTILE_RETURN_IF_ERROR(SetChecks(request, &out));
  return out;
}

Result<txn::PrewriteRequest> ToPrewrite(const kvrpcpb::FlushRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckPrimaryCopies(request.primary_key(), request.mutations_size()));
  if (request.generation() == 0) {
    return Status(Code::kInvalidArgument,
                  "a flush cannot have generation zero; generations start at 1");
  }
  const Timestamp start(request.start_ts());
  txn::PrewriteRequest out{
      .primary = request.primary_key(),
      .start_ts = start,
      .ttl_ms = request.lock_ttl(),
      // The size is not known yet. The maximum makes clients resolve the locks region by region.
      .txn_size = UINT64_MAX,
      // Without a min_commit_ts, readers could not push it and bypass the locks.
      .min_commit_ts = std::max(Timestamp(request.min_commit_ts()), start.Next()),
      .assertions = LevelOf(request.assertion_level()),
      .generation = request.generation()};
  RUTILE_ASSIGN_OR_RETURN(out.mutations, ToMutations(request.mutations()));
  return out;
}

Result<kv::LockRequest> ToLockRequest(const kvrpcpb::PessimisticLockRequest& request,
                                      std::vector<std::size_t>* positions) {
  RUTILE_RETURN_IF_ERROR(CheckPrimaryCopies(request.primary_lock(), request.mutations_size()));
  kv::LockRequest out{
      .lock = {.primary = request.primary_lock(),
               .start_ts = Timestamp(request.start_version()),
               .for_update_ts = Timestamp(request.for_update_ts()),
               .ttl_ms = request.lock_ttl(),
               .min_commit_ts = Timestamp(request.min_commit_ts()),
               .return_values = request.return_values(),
               .check_existence = request.check_existence(),
               .lock_only_if_exists = request.lock_only_if_exists(),
               .allow_lock_with_conflict = request.wake_up_mode() == kvrpcpb::WakeUpModeForceLock},
      .wait_ms = request.wait_timeout(),
      .tag = request.context().resource_group_tag()};
  // The C++ client sets the flag on all batches of its first statement, although it then holds the
  // primary.
  out.is_first_lock = request.is_first_lock() && request.mutations_size() == 1 &&
                      request.mutations(0).key() == request.primary_lock();
  for (const kvrpcpb::Mutation& mutation : request.mutations()) {
    const bool is_shared = mutation.op() == kvrpcpb::SharedPessimisticLock;
    if (mutation.op() != kvrpcpb::PessimisticLock && !is_shared) {
      return Status(
          Code::kInvalidArgument,
          fmt::format(
              "invalid pessimistic lock operation {}; use PessimisticLock or SharedPessimisticLock",
              static_cast<int>(mutation.op())));
    }
    out.lock.keys.push_back({.key = mutation.key(),
                             .must_not_exist = mutation.assertion() == kvrpcpb::NotExist,
                             .is_shared = is_shared});
  }
  *positions = MergeRepeatedKeys(&out.lock.keys);
  return out;
}

kv::TxnStatuses ToTxnStatuses(const kvrpcpb::ResolveLockRequest& request) {
  kv::TxnStatuses statuses;
  if (request.start_version() != 0) {
    statuses.emplace(request.start_version(), request.commit_version());
  }
  for (const kvrpcpb::TxnInfo& info : request.txn_infos())
    statuses.emplace(info.txn(), info.status());
  return statuses;
}

}  // namespace rutile::rpc
