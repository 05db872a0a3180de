#pragma once

#include <functional>
#include <optional>
#include <string>
#include <type_traits>

#include "base/ids.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::kv {
class WriteFences;
}

namespace rutile::rpc {

class AdmissionGate;

// The cluster settings that each request is validated against.
struct ServingConfig {
  ClusterId cluster = {};
  codec::ApiVersion api = codec::ApiVersion::kV1;
  // Returns whether all nodes understand shared locks. An empty function means that they do.
  std::function<bool()> shared_locks_enabled = {};
  // Returns whether all nodes can read records that have a transaction source. An empty function
  // means that they can.
  std::function<bool()> txn_source_enabled = {};
  // Returns whether all nodes know codec::kExtraRawCfs. An empty function means that they do.
  std::function<bool()> extra_raw_cfs_enabled = {};
  const AdmissionGate* gate = nullptr;      // If it is null, every request starts at once.
  const kv::WriteFences* fences = nullptr;  // If it is null, no key is fenced.
};

// Returns kInvalidArgument if `context` names another cluster.
Status CheckCluster(const kvrpcpb::Context& context, ClusterId cluster);

// Applies CheckCluster() to any request of tikvpb.Tikv. As in TiKV, a mismatch fails the gRPC call
// itself.
struct ClusterCheck {
  template <class Request>
  Status operator()(const Request& request) const {
    if constexpr (requires { request.context(); }) return CheckCluster(request.context(), cluster);
    return {};
  }

  ClusterId cluster = {};
};

// Checks the cluster id and API version in `context`. Returns an error message for the user, or
// nothing if the request is acceptable.
std::optional<std::string> ValidateRequest(const kvrpcpb::Context& context,
                                           const ServingConfig& config, codec::KeyMode mode);

namespace internal {

template <class Keys>
Status CheckAllKeys(const Keys& keys, codec::KeyMode mode) {
  for (const auto& element : keys) {
    if constexpr (requires { element.key(); }) {
      RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(mode, element.key()));
    } else {
      RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(mode, element));
    }
  }
  return {};
}

// In a reverse scan, the start key is the upper bound of the range.
template <class Range>
Status CheckOneRange(const Range& range, bool reverse, codec::KeyMode mode) {
  return reverse ? codec::CheckRangeMode(mode, range.end_key(), range.start_key())
                 : codec::CheckRangeMode(mode, range.start_key(), range.end_key());
}

template <class Request>
bool IsReverse(const Request& request) {
  if constexpr (requires { request.reverse(); }) return request.reverse();
  return false;
}

template <class Request>
Status CheckRanges(const Request& request, codec::KeyMode mode) {
  const bool reverse = IsReverse(request);
  if constexpr (requires { request.start_key(); }) {
    RUTILE_RETURN_IF_ERROR(CheckOneRange(request, reverse, mode));
  }
  if constexpr (requires { request.ranges_size(); }) {
    for (const auto& range : request.ranges()) {
      RUTILE_RETURN_IF_ERROR(CheckOneRange(range, reverse, mode));
    }
  }
  return {};
}

template <class Request>
bool UsesSharedLocks(const Request& request) {
  if constexpr (requires { request.mutations(0).op(); }) {
    for (const kvrpcpb::Mutation& mutation : request.mutations()) {
      if (mutation.op() == kvrpcpb::SharedLock || mutation.op() == kvrpcpb::SharedPessimisticLock) {
        return true;
      }
    }
  }
  return false;
}

}  // namespace internal

// Checks that every key in a request has the API V2 key mode of its call. It finds the keys by
// field name, because all messages of the protocol use the same few names. Returns OK if the
// request has no keys.
template <class Request>
Status CheckKeys(const Request& request, codec::KeyMode mode) {
  if constexpr (requires { request.key(); }) {
    RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(mode, request.key()));
  }
  if constexpr (requires { request.keys_size(); }) {
    RUTILE_RETURN_IF_ERROR(internal::CheckAllKeys(request.keys(), mode));
  }
  if constexpr (requires { request.pairs_size(); }) {
    RUTILE_RETURN_IF_ERROR(internal::CheckAllKeys(request.pairs(), mode));
  }
  if constexpr (requires { request.mutations_size(); }) {
    RUTILE_RETURN_IF_ERROR(internal::CheckAllKeys(request.mutations(), mode));
  }
  if constexpr (requires { request.secondaries_size(); }) {
    RUTILE_RETURN_IF_ERROR(internal::CheckAllKeys(request.secondaries(), mode));
  }
  if constexpr (requires { request.primary_lock(); }) {
    RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(mode, request.primary_lock()));
  }
  if constexpr (requires { request.primary_key(); }) {
    // The primary key is optional in a commit, and most clients omit it.
    const bool is_optional = std::is_same_v<Request, kvrpcpb::CommitRequest>;
    if (!is_optional || !request.primary_key().empty()) {
      RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(mode, request.primary_key()));
    }
  }
  return internal::CheckRanges(request, mode);
}

// Checks a whole request: its context, its use of shared locks and, under API V2, its keys. Returns
// an error message for the user, or nothing if the request is acceptable.
template <class Request>
std::optional<std::string> ValidateRequest(const Request& request, const ServingConfig& config,
                                           codec::KeyMode mode) {
  if (std::optional<std::string> why = ValidateRequest(request.context(), config, mode)) return why;
  if (config.shared_locks_enabled && internal::UsesSharedLocks(request) &&
      !config.shared_locks_enabled()) {
    return "shared locks are not available yet: a node of the cluster runs an earlier version, or "
           "runs with --cluster-version 1";
  }
  if (config.api == codec::ApiVersion::kV1) return std::nullopt;
  const Status status = CheckKeys(request, mode);
  if (status.ok()) return std::nullopt;
  return std::string(status.message());
}

}  // namespace rutile::rpc
