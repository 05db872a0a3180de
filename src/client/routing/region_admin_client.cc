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

// The limit for one request, which becomes one Raft command.
constexpr std::size_t kMaxSplitKeys = 64;

}  // namespace

// The state of one SplitAt() call.
struct RegionAdminClient::SplitJob {
  std::set<std::string> remaining = {};
  std::vector<std::string> sent = {};  // The split keys of the current request.
  Instant deadline = {};
  RegionsByStartKey regions = {};
  Status error = {};
  SplitDone done = {};
};

void RegionAdminClient::SplitAt(std::vector<std::string> split_keys, SplitDone done) {
  auto job = std::make_shared<SplitJob>();
  for (std::string& split_key : split_keys) {
    std::string_view rest = split_key;
    const bool is_valid = options().api == codec::ApiVersion::kV1 ||
                          (codec::DecodeMemcomparable(&rest) && rest.empty());
    if (is_valid && !split_key.empty()) {
      job->remaining.insert(std::move(split_key));
    } else {
      job->error =
          Status(Code::kInvalidArgument, "no region can begin at " + DisplayKey(split_key));
    }
  }
  job->deadline = clock().Now() + options().timeout;
  job->done = std::move(done);
  executor().Post([self = Self(), job] { self->SplitNextRegion(job); });
}

void RegionAdminClient::SplitNextRegion(const std::shared_ptr<SplitJob>& job) {
  if (job->remaining.empty()) return job->done(job->regions, job->error);
  RequestSpec where{.method = "/tikvpb.Tikv/SplitRegion",
                    .key = *job->remaining.begin(),
                    .effect = RequestSpec::Effect::kWrite,
                    .deadline = job->deadline};
  // All split keys of one region go into the same request.
  const auto fill = [job, api = options().api](const Route& route,
                                               kvrpcpb::SplitRegionRequest* request) {
    request->set_is_raw_kv(true);
    request->clear_split_keys();
    job->sent.clear();
    for (const std::string& split_key : job->remaining) {
      if (!route.Contains(split_key) || job->sent.size() == kMaxSplitKeys) break;
      job->sent.push_back(split_key);
      std::string_view rest = split_key;
      // With API V2, the store applies the memcomparable encoding itself.
      request->add_split_keys(api == codec::ApiVersion::kV2
                                  ? codec::DecodeMemcomparable(&rest).value_or("")
                                  : split_key);
    }
  };
  Run<kvrpcpb::SplitRegionResponse>(
      std::move(where), kvrpcpb::SplitRegionRequest(), fill,
      [self = Self(), job](const Result<kvrpcpb::SplitRegionResponse>& response,
                           const Route& /*route*/) {
        if (!response.ok()) {
          job->error = response.status();
          job->remaining.erase(job->remaining.begin());
        } else {
          for (const metapb::Region& region : response.value().regions()) {
            if (job->remaining.contains(region.start_key())) {
              job->regions[region.start_key()] = RegionId(region.id());
            }
          }
          for (const std::string& split_key : job->sent) job->remaining.erase(split_key);
        }
        self->SplitNextRegion(job);
      });
}

void RegionAdminClient::TransferLeadership(const std::string& leader_address, RegionId region,
                                           PeerId to, std::function<void(Status)> done) {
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
