#pragma once

#include <algorithm>
#include <string>
#include <utility>

#include "api/common/admission_gate.h"
#include "api/common/convert.h"
#include "api/common/request_validation.h"
#include "kv/fence/write_fences.h"

namespace rutile::rpc {

// These requests destroy keys of both kinds where API V1 mixes them.
template <class Request>
concept RangeDeletion = OneOf<Request, kvrpcpb::RawDeleteRangeRequest, kvrpcpb::DeleteRangeRequest,
                              kvrpcpb::UnsafeDestroyRangeRequest>;
// A fence stops these requests. It lets transactions that are prewritten commit or roll back, but
// not live on.
template <class Request>
concept FencedRequest =
    PacedRequest<Request> || RangeDeletion<Request> ||
    OneOf<Request, kvrpcpb::PessimisticLockRequest, kvrpcpb::TxnHeartBeatRequest,
          kvrpcpb::PrepareFlashbackToVersionRequest>;

// Returns whether `message`, or an element of it, writes a key of `range`.
template <class Message>
bool WritesTo(const Message& message, const KeyRange& range) {
  const auto any_of = [&range](const auto& elements) {
    return std::ranges::any_of(elements, [&](const auto& one) { return WritesTo(one, range); });
  };
  if constexpr (std::is_same_v<Message, std::string>) {
    return range.Contains(message);
  } else if constexpr (requires { message.key(); }) {
    return range.Contains(message.key());
  } else if constexpr (requires { message.start_key(); }) {
    return !range.Intersect({message.start_key(), message.end_key()}).empty();
  } else if constexpr (requires { message.mutations_size(); }) {
    return any_of(message.mutations());
  } else if constexpr (requires { message.pairs_size(); }) {
    return any_of(message.pairs());
  } else if constexpr (requires { message.keys_size(); }) {
    return any_of(message.keys());
  } else {
    return range.Contains(message.primary_lock());
  }
}

// Returns true if a fence stops the request. It has then set a region error in `response` if the
// request may be retried, and has otherwise called `set_error(status)`.
template <FencedRequest Request, class Response, class SetError>
bool RejectIfFenced(const Request& request, const ServingConfig& config, codec::KeyMode mode,
                    Response* response, const SetError& set_error) {
  if (config.fences == nullptr || !config.fences->is_active()) return false;
  const Status status =
      config.fences->Check(request.context().task_id(), [&](const codec::FencedRange& range) {
        const bool has_kind = range.is_raw == (mode == codec::KeyMode::kRaw);
        return (has_kind || RangeDeletion<Request>)&&WritesTo(request, range.keys);
      });
  if (status.code() == Code::kUnavailable) {
    ToProto(store::BusyError(std::string(status.message())), response->mutable_region_error());
  } else if (!status.ok()) {
    set_error(status);
  }
  return !status.ok();
}

}  // namespace rutile::rpc
