#include "client/routing/region_admin_client.h"

#include <cstddef>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "client/routing/key_codec.h"
#include "codec/memcomparable.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::client {
namespace {

// In one request, which is one command of the region's log.
constexpr std::size_t kMostPlaces = 64;

}  // namespace

struct RegionCalls::Cutting {
  std::set<std::string> left = {};
  std::vector<std::string> sent = {};
  Instant deadline = {};
  Begun begun = {};
  Status why = {};
  SplitDone done = {};
};

void RegionCalls::SplitAt(std::vector<std::string> places, SplitDone done) {
  auto cutting = std::make_shared<Cutting>();
  for (std::string& place : places) {
    std::string_view rest = place;
    const bool is_border = options().api == codec::ApiVersion::kV1 ||
                           (codec::TakeMemcomparable(&rest) && rest.empty());
    if (is_border && !place.empty()) {
      cutting->left.insert(std::move(place));
    } else {
      cutting->why = Status(Code::kInvalidArgument, "no region can begin at " + ShownKey(place));
    }
  }
  cutting->deadline = clock().Now() + options().timeout;
  cutting->done = std::move(done);
  executor().Post([self = Self(), cutting] { self->GoOn(cutting); });
}

void RegionCalls::GoOn(const std::shared_ptr<Cutting>& cutting) {
  if (cutting->left.empty()) return cutting->done(cutting->begun, cutting->why);
  Where where{.method = "/tikvpb.Tikv/SplitRegion",
              .key = *cutting->left.begin(),
              .effect = Where::Effect::kWrite,
              .deadline = cutting->deadline};
  // Those of one region go together.
  const auto fill = [cutting, api = options().api](const Route& route,
                                                   kvrpcpb::SplitRegionRequest* request) {
    request->set_is_raw_kv(true);
    request->clear_split_keys();
    cutting->sent.clear();
    for (const std::string& place : cutting->left) {
      if (!route.Contains(place) || cutting->sent.size() == kMostPlaces) break;
      cutting->sent.push_back(place);
      std::string_view rest = place;
      // Stores of V2 encode what they get.
      request->add_split_keys(
          api == codec::ApiVersion::kV2 ? codec::TakeMemcomparable(&rest).value_or("") : place);
    }
  };
  Run<kvrpcpb::SplitRegionResponse>(
      std::move(where), kvrpcpb::SplitRegionRequest(), fill,
      [self = Self(), cutting](const Result<kvrpcpb::SplitRegionResponse>& response,
                               const Route& /*route*/) {
        if (!response.ok()) {
          cutting->why = response.status();
          cutting->left.erase(cutting->left.begin());
        } else {
          for (const metapb::Region& region : response.value().regions()) {
            if (cutting->left.contains(region.start_key())) {
              cutting->begun[region.start_key()] = RegionId(region.id());
            }
          }
          for (const std::string& place : cutting->sent) cutting->left.erase(place);
        }
        self->GoOn(cutting);
      });
}

void RegionCalls::TransferLeadership(const std::string& leader_address, RegionId region, PeerId to,
                                     std::function<void(Status)> done) {
  TransferLeadershipRequest request;
  request.set_region_id(region.value());
  request.set_peer_id(to.value());
  connections()
      .To(leader_address)
      .Call(
          "/rutile.Node/TransferLeadership", request.SerializeAsString(), options().attempt_timeout,
          [done = std::move(done)](Status status, const std::string&) { done(std::move(status)); });
}

}  // namespace rutile::client
