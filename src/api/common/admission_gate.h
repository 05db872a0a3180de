#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "admission/controller.h"
#include "admission/tenants.h"
#include "base/diagnostics/request_trace.h"
#include "base/task.h"
#include "codec/api_version.h"
#include "proto/coprocessor.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/caller.h"
#include "transport/stream.h"

namespace rutile::rpc {

template <class T, class... Listed>
concept OneOf = (std::is_same_v<T, Listed> || ...);

// These requests add to the engine's backlog.
template <class Request>
concept PacedRequest =
    OneOf<Request, kvrpcpb::PrewriteRequest, kvrpcpb::FlushRequest, kvrpcpb::RawPutRequest,
          kvrpcpb::RawBatchPutRequest, kvrpcpb::RawDeleteRequest, kvrpcpb::RawBatchDeleteRequest,
          kvrpcpb::RawCASRequest>;
// These requests pass through admission. All others finish transactions, resolve locks, free whole
// ranges or are administrative, so they never wait.
template <class Request>
concept GatedRequest =
    PacedRequest<Request> ||
    OneOf<Request, kvrpcpb::GetRequest, kvrpcpb::BatchGetRequest, kvrpcpb::ScanRequest,
          kvrpcpb::BufferBatchGetRequest, kvrpcpb::PessimisticLockRequest, coprocessor::Request,
          kvrpcpb::RawGetRequest, kvrpcpb::RawBatchGetRequest, kvrpcpb::RawScanRequest,
          kvrpcpb::RawBatchScanRequest, kvrpcpb::RawGetKeyTTLRequest, kvrpcpb::RawChecksumRequest>;

// Returns the level of a resource group's priority, which is from 1 to 16, or 0 for the default.
admission::Level LevelOfGroupPriority(std::uint64_t priority);
// Returns the level that a request asks for, if any. The priority of its resource group comes
// first. `has_low_group` says whether the cluster has a group of low priority.
std::optional<admission::Level> LevelOf(const kvrpcpb::Context& context, bool has_low_group);

// Makes a requester the current one of this thread, while a handler decodes its request.
class RequesterScope {
 public:
  explicit RequesterScope(const admission::Requester& who)
      : outer_(std::exchange(current_, &who)) {}
  ~RequesterScope() { current_ = outer_; }
  RequesterScope(const RequesterScope&) = delete;
  RequesterScope& operator=(const RequesterScope&) = delete;

  // Returns null outside a scope.
  static const admission::Requester* Current() { return current_; }

 private:
  // NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
  static inline thread_local const admission::Requester* current_ = nullptr;
  const admission::Requester* const outer_;
};

// Presents the requests of TiKV's protocol to a node's admission::Controller. Thread-safe.
class AdmissionGate {
 public:
  // All that is referenced outlives the gate.
  struct Deps {
    admission::Controller& controller;
    admission::Tenants& tenants;
    const Clock& clock;
    codec::ApiVersion api = codec::ApiVersion::kV1;
    // Returns the caller's user, or an empty string if it has none.
    std::function<std::string(const transport::Caller&)> user_of = {};
  };
  struct Client {
    const transport::Caller* caller = nullptr;
    std::uintptr_t connection = 0;
  };
  struct Ticket {
    admission::Controller::Request request = {};
    bool is_admitted = false;
  };
  // The argument is null if the request may start.
  using Resume = UniqueFunction<void(const errorpb::Error*)>;

  explicit AdmissionGate(Deps deps) : deps_(std::move(deps)) {}

  template <GatedRequest Request>
  Ticket Check(const Request& request, const Client& client) const {
    const bool has_keyspaces = deps_.api == codec::ApiVersion::kV2;
    return Check(request, request.context(), PacedRequest<Request>,
                 has_keyspaces ? AnyKeyOf(request) : std::string_view(), client);
  }
  // Queues a request that Check() has not admitted. `resume` runs in the scopes of its requester
  // and of `trace`, which may be null. An exception destroys it.
  void Wait(const Ticket& ticket, std::shared_ptr<RequestTrace> trace, Resume resume) const;

 private:
  // Returns a key or a boundary that lies in the request's keyspace.
  template <class Message>
  static std::string_view AnyKeyOf(const Message& message) {
    if constexpr (requires { message.key(); }) {
      return message.key();
    } else if constexpr (requires { message.start_key(); }) {
      if constexpr (requires { message.reverse(); }) {
        if (message.reverse()) return message.end_key();
      }
      return message.start_key();
    } else if constexpr (requires { message.start(); }) {
      return message.start();
    } else if constexpr (requires { message.keys_size(); }) {
      return message.keys_size() == 0 ? std::string_view() : std::string_view(message.keys(0));
    } else if constexpr (requires { message.pairs_size(); }) {
      return message.pairs_size() == 0 ? std::string_view() : AnyKeyOf(message.pairs(0));
    } else if constexpr (requires { message.mutations_size(); }) {
      return message.mutations_size() == 0 ? std::string_view() : AnyKeyOf(message.mutations(0));
    } else {
      return message.ranges_size() == 0 ? std::string_view() : AnyKeyOf(message.ranges(0));
    }
  }

  Ticket Check(const transport::Message& request, const kvrpcpb::Context& context, bool is_write,
               std::string_view key, const Client& client) const;

  const Deps deps_;
};

}  // namespace rutile::rpc
