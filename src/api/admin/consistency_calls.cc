#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "api/admin/services.h"
#include "kv/consistency/listed_record.h"
#include "proto/rutile/consistency.pb.h"

namespace rutile::rpc {
namespace {

constexpr std::uint32_t kMaxDifferingRecords = 100;

void FillComparedRegion(const store::Region& region, ComparedRegion* out) {
  out->set_id(region.id.value());
  out->set_start_key(region.start_key);
  out->set_end_key(region.end_key);
}

void FillDifferingRecord(const kv::RegionCheckReport::Versions& versions, codec::ApiVersion api,
                         CheckRegionResponse::Record* out) {
  const kv::RecordName name = kv::NameRecord(versions.begin()->second, api);
  out->set_kind(std::string(name.kind));
  out->set_key(name.key);
  if (name.keyspace) out->set_keyspace(*name.keyspace);
  out->set_timestamp(name.timestamp.value());
  for (const auto& [peer, record] : versions) {
    CheckRegionResponse::Value& value = (*out->mutable_values())[peer.value()];
    value.set_digest(record.digest);
    value.set_prefix(record.prefix);
    value.set_bytes(record.bytes);
    value.set_detail(record.detail);
  }
}

void HandleCheckRegion(node::Node& node, const CheckRegionRequest& request,
                       CheckRegionResponse* response, Done done) {
  const auto fill = [response, api = node.identity().api](const kv::RegionCheckReport& report) {
    FillComparedRegion(report.region, response->mutable_region());
    for (const store::Peer& peer : report.region.peers) {
      CheckRegionResponse::Replica& replica = *response->add_replicas();
      replica.set_peer_id(peer.id.value());
      replica.set_store_id(peer.store.value());
      replica.set_is_silent(report.silent.contains(peer.id));
    }
    response->set_bytes(report.bytes);
    response->set_differs(!report.differed.IsZero());
    response->set_outvoted_peer_id(report.outvoted.value_or(PeerId()).value());
    for (const auto& versions : report.records) {
      FillDifferingRecord(versions, api, response->add_records());
    }
    response->set_has_more_records(report.has_more_records);
  };
  node.consistency_checker().CheckNow(
      {.region = RegionId(request.region_id()),
       .max_records = std::min(request.max_records(), kMaxDifferingRecords),
       .repairs = request.repairs()},
      FinishWith(std::move(done), fill));
}

void HandleListDiverged(node::Node& node, const ListDivergedRequest& /*request*/,
                        ListDivergedResponse* response, Done done) {
  for (const store::LeaseState& replica : node.consistency_checker().ListDiverged()) {
    FillComparedRegion(*replica.region, response->add_regions());
  }
  done();
}

}  // namespace

void RegisterConsistencyCalls(node::Node& node, Methods* methods) {
  methods->HandleWith("/rutile.Consistency/CheckRegion", HandleCheckRegion, node);
  methods->HandleWith("/rutile.Consistency/ListDiverged", HandleListDiverged, node);
}

}  // namespace rutile::rpc
