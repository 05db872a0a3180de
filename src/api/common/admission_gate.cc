#include "api/common/admission_gate.h"

#include <algorithm>

#include "api/common/convert.h"
#include "base/exceptions.h"
#include "store/busy_backoff.h"

namespace rutile::rpc {
namespace {

// A key of API V2 begins with its mode, and three bytes of its keyspace's id.
std::optional<std::uint32_t> KeyspaceOfRequestKey(std::string_view key) {
  if (key.size() < 4) return std::nullopt;
  std::uint32_t id = 0;
  for (const char byte : key.substr(1, 3)) id = id << 8U | static_cast<std::uint8_t>(byte);
  return id;
}

}  // namespace

admission::Level LevelOfGroupPriority(std::uint64_t priority) {
  if (priority > 10) return admission::Level::kHigh;
  return priority == 0 || priority > 5 ? admission::Level::kMedium : admission::Level::kLow;
}

// TiDB itself gives point reads a high priority, and large queries a low one. Neither may change
// the order of the groups.
std::optional<admission::Level> LevelOf(const kvrpcpb::Context& context, bool has_low_group) {
  const bool is_low = context.priority() == kvrpcpb::Low;
  if (context.has_resource_control_context()) {
    const kvrpcpb::ResourceControlContext& control = context.resource_control_context();
    const admission::Level level = LevelOfGroupPriority(control.override_priority());
    // Without this, the priority of a statement would do nothing in a cluster that has no groups.
    if (is_low && !has_low_group && level == admission::Level::kMedium &&
        control.resource_group_name() == admission::kDefaultGroup) {
      return admission::Level::kLow;
    }
    if (control.override_priority() != 0) return level;
    if (!control.resource_group_name().empty()) return std::nullopt;
  }
  if (is_low) return admission::Level::kLow;
  if (context.priority() == kvrpcpb::High) return admission::Level::kHigh;
  return std::nullopt;
}

AdmissionGate::Ticket AdmissionGate::Check(const transport::Message& request,
                                           const kvrpcpb::Context& route, bool is_write,
                                           std::string_view key, const Client& client,
                                           RequestContext* context) const {
  const std::string user =
      client.caller != nullptr && deps_.user_of ? deps_.user_of(*client.caller) : std::string();
  admission::Origin origin{.user = user,
                           .keyspace = KeyspaceOfRequestKey(key),
                           .level = LevelOf(route, deps_.tenants.has_low_group()),
                           .connection = client.connection};
  if (route.has_resource_control_context()) {
    origin.group = route.resource_control_context().resource_group_name();
    origin.source = route.request_source();
  }
  context->requester = deps_.tenants.Identify(origin);
  Ticket ticket{
      .request = {.who = context->requester, .is_write = is_write, .deadline = context->deadline}};
  ticket.is_admitted = deps_.controller.TryAdmitUnchecked(ticket.request.who, is_write);
  if (ticket.is_admitted) return ticket;
  ticket.request.bytes = request.ByteSizeLong();
  ticket.is_admitted = deps_.controller.TryAdmit(ticket.request);
  return ticket;
}

void AdmissionGate::Wait(const Ticket& ticket, std::shared_ptr<RequestTrace> trace,
                         Resume resume) const {
  if (trace) trace->Enter(RequestTrace::Stage::kQueue, deps_.clock.Now());
  auto decide = [&clock = deps_.clock, trace = std::move(trace), resume = std::move(resume)](
                    const admission::Controller::Rejection* rejection) mutable {
    static_cast<void>(CatchExceptions("starting a request that has waited", [&] {
      Resume owned = std::move(resume);
      if (trace) trace->Enter(RequestTrace::Stage::kWork, clock.Now());
      if (rejection == nullptr) return owned(nullptr);
      // Without an estimate, client-go would take the whole store for slow.
      const Duration wait = std::max(rejection->estimated_wait, store::kBusyBackoff);
      errorpb::Error error;
      ToProto(
          store::RegionError(store::ServerIsBusy{
              .reason = rejection->reason, .backoff = store::kBusyBackoff, .estimated_wait = wait}),
          &error);
      owned(&error);
    }));
  };
  deps_.controller.Enqueue(ticket.request, std::move(decide));
}

}  // namespace rutile::rpc
