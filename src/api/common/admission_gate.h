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
#include "store/request_context.h"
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
// A follower may serve these requests.
template <class Request>
concept ReadRequest =
    OneOf<Request, kvrpcpb::GetRequest, kvrpcpb::BatchGetRequest, kvrpcpb::ScanRequest,
          kvrpcpb::BufferBatchGetRequest, coprocessor::Request, kvrpcpb::RawGetRequest,
          kvrpcpb::RawBatchGetRequest, kvrpcpb::RawScanRequest, kvrpcpb::RawBatchScanRequest,
          kvrpcpb::RawGetKeyTTLRequest, kvrpcpb::RawChecksumRequest>;
// These requests pass through admission. All others finish transactions, resolve locks, free whole
// ranges or are administrative, so they never wait.
template <class Request>
concept GatedRequest = PacedRequest<Request> || ReadRequest<Request> ||
                       std::is_same_v<Request, kvrpcpb::PessimisticLockRequest>;

// Returns the level of a resource group's priority, which is from 1 to 16, or 0 for the default.
admission::Level LevelOfGroupPriority(std::uint64_t priority);
// Returns the level that a request asks for, if any. The priority of its resource group comes
// first. `has_low_group` says whether the cluster has a group of low priority.
std::optional<admission::Level> LevelOf(const kvrpcpb::Context& context, bool has_low_group);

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

  // Also sets the requester of `context`.
  template <GatedRequest Request>
  Ticket Check(const Request& request, const Client& client, store::RequestContext* context) const {
    const bool has_keyspaces = deps_.api == codec::ApiVersion::kV2;
    return Check(request, request.context(), PacedRequest<Request>,
                 has_keyspaces ? AnyKeyOf(request) : std::string_view(), client, context);
  }
  // Queues a request that Check() has not admitted. `trace` may be null. An exception destroys
  // `resume`.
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

  Ticket Check(const transport::Message& request, const kvrpcpb::Context& route, bool is_write,
               std::string_view key, const Client& client, store::RequestContext* context) const;

  const Deps deps_;
};

}  // namespace rutile::rpc
