#include "placement/state.h"

#include <algorithm>

#include "codec/fields.h"
#include "placement/state_fields.h"

namespace rutile::placement {

std::string ExplainJoinRejection(const State& state, const StoreInfo& joining) {
  if (state.StateOf(joining.id) == StoreState::kTombstone) return "it was removed from the cluster";
  for (const auto& [id, info] : state.stores) {
    if (id == joining.id || state.StateOf(id) == StoreState::kTombstone) continue;
    if (info.name == joining.name) {
      return "the cluster has a node " + info.name + ", at " + info.address +
             "; choose another --name";
    }
    if (info.address == joining.address) {
      return "node " + info.name + " has the address " + info.address +
             "; choose another --listen, or remove that node first if it no longer exists";
    }
  }
  return {};
}

LowestSafePoint FindLowestSafePoint(const State& state, std::uint64_t now_seconds) {
  const auto& points = state.service_safe_points;
  LowestSafePoint lowest{
      .service = std::string(kGcWorker),
      .point = {.safe_point = state.gc_safe_point, .expires_at = ServiceSafePoint::kNever}};
  const auto worker = points.find(lowest.service);
  if (worker != points.end() && worker->second.expires_at > now_seconds) {
    lowest.point = worker->second;
  }
  for (const auto& [service, point] : points) {
    if (point.expires_at > now_seconds && point.safe_point < lowest.point.safe_point) {
      lowest = {.service = service, .point = point};
    }
  }
  // Versions below the GC safe point may be deleted already, even if a service has asked for them.
  lowest.point.safe_point = std::max(lowest.point.safe_point, state.gc_safe_point);
  return lowest;
}

std::string EncodeLowestSafePoint(const LowestSafePoint& lowest) {
  return codec::EncodeFields(lowest.service, lowest.point);
}

Result<LowestSafePoint> DecodeLowestSafePoint(std::string_view bytes) {
  LowestSafePoint lowest;
  if (codec::DecodeFields(bytes, lowest.service, lowest.point)) return lowest;
  return Status(Code::kCorruption, "lowest safe point: wrong length");
}

}  // namespace rutile::placement
