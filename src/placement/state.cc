#include "placement/state.h"

#include <algorithm>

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
  std::string out;
  codec::PutBytes(&out, lowest.service);
  return out + EncodeServicePoint(lowest.point);
}

Result<LowestSafePoint> DecodeLowestSafePoint(std::string_view bytes) {
  codec::Reader reader(bytes);
  LowestSafePoint lowest;
  lowest.service = reader.Bytes();
  lowest.point.safe_point = reader.Varint();
  lowest.point.expires_at = reader.Varint();
  if (!reader.Done()) return Status(Code::kCorruption, "lowest safe point: wrong length");
  return lowest;
}

std::string EncodeStore(const StoreInfo& store) {
  std::string out;
  codec::PutVarint(&out, store.id.value());
  codec::PutBytes(&out, store.name);
  codec::PutBytes(&out, store.address);
  codec::PutBytes(&out, store.version);
  return out;
}

StoreInfo GetStore(codec::Reader& reader) {
  StoreInfo store;
  store.id = StoreId(reader.Varint());
  store.name = reader.Bytes();
  store.address = reader.Bytes();
  store.version = reader.Bytes();
  return store;
}

std::string EncodeServicePoint(const ServiceSafePoint& point) {
  std::string out;
  codec::PutVarint(&out, point.safe_point);
  codec::PutVarint(&out, point.expires_at);
  return out;
}

std::string EncodeMove(const Move& move) {
  std::string out;
  codec::PutFixed8(&out, static_cast<std::uint8_t>(move.kind));
  codec::PutVarint(&out, move.from.value());
  codec::PutVarint(&out, move.to.value());
  codec::PutVarint(&out, move.peer.value());
  return out;
}

Move GetMove(codec::Reader& reader) {
  Move move;
  move.kind = static_cast<OperatorKind>(reader.Fixed8());
  move.from = StoreId(reader.Varint());
  move.to = StoreId(reader.Varint());
  move.peer = PeerId(reader.Varint());
  return move;
}

}  // namespace rutile::placement
