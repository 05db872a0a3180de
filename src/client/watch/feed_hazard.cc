#include "client/watch/feed_hazard.h"

#include <cstdint>
#include <utility>

#include "client/routing/tikv_errors.h"
#include "codec/memcomparable.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::client {
namespace {

FeedHazard HazardOfTikvV1(const WatchOptions& options, const KeyRange& range) {
  if (options.is_raw) {
    return "this TiKV has no change feed of raw keys, which needs storage.api-version = 2 and a "
           "keyspace";
  }
  const std::string cause = "this TiKV uses API V1, in which a change feed ";
  const std::string crash =
      "crashes a store when any application puts a raw key of under 8 bytes into its region";
  const std::string loss = "loses commits to keys that begin with 'r'";
  const std::string promise = "--assume-no-raw-writes (in C++, assumes_no_raw_writes)";
  if (range.Intersect(KeyRange::WithPrefix("r")).empty()) {
    if (options.assumes_no_raw_writes) return std::nullopt;
    return cause + crash + ". If nothing ever writes raw keys there, " + promise +
           " allows the feed";
  }
  const std::string remedy = ". The feed needs a range without keys that begin with 'r'";
  if (options.assumes_no_raw_writes) return cause + loss + remedy;
  return cause + loss + ", and " + crash + remedy + ", and " + promise;
}

// Only a rejection of API V1 proves API V2, because an old TiKV ignores a request's version.
void AskTikvForItsApi(const std::shared_ptr<TxnCore>& core, const std::string& key,
                      const std::function<void(Result<bool> is_v2)>& done) {
  kvrpcpb::RawGetRequest request;
  request.set_key(codec::EncodeMemcomparable(key));
  core->Send<kvrpcpb::RawGetResponse>(
      {.method = "RawGet", .effect = RequestSpec::Effect::kNone, .deadline = core->NewDeadline()},
      key, std::move(request),
      [](const Route&, kvrpcpb::RawGetRequest* attempt) {
        attempt->mutable_context()->set_api_version(kvrpcpb::V1);
      },
      [done](const Result<kvrpcpb::RawGetResponse>& response, const Route&) {
        if (response.ok()) return done(RevealsTikvV2(response.value().error()));
        done(response.status().WithContext("asking TiKV for its API version"));
      });
}

}  // namespace

void FindFeedHazard(const std::shared_ptr<TxnCore>& core, const WatchOptions& options,
                    const KeyRange& range, const std::function<void(Result<FeedHazard>)>& done) {
  // Any of Rutile's own calls tells it from PD, and this one waits for nothing.
  const auto encode = [](std::uint64_t /*cluster*/) {
    ListRegionsRequest request;
    request.set_limit(1);
    return request.SerializeAsString();
  };
  const auto on_api = [hazard = HazardOfTikvV1(options, range), done](const Result<bool>& is_v2) {
    if (!is_v2.ok()) return done(is_v2.status());
    done(is_v2.value() ? FeedHazard() : hazard);
  };
  core->CallEncoded(
      {.method = "/rutile.Node/ListRegions",
       .request = encode,
       .timeout = core->txn_options().timeout},
      [core, key = range.lower, on_api, done](const Result<std::string>& response) {
        const Status& status = response.status();
        if (IsFromPd(status)) return AskTikvForItsApi(core, key, on_api);
        // Only Rutile has access control. A node without this call has other words than PD.
        const bool is_rutile =
            status.ok() || IsDenial(status) || status.code() == Code::kUnimplemented;
        done(is_rutile ? Result<FeedHazard>(FeedHazard()) : Result<FeedHazard>(status));
      });
}

}  // namespace rutile::client
