#include "api/tikv/store_service.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/common/convert.h"
#include "api/common/rounded_regions.h"
#include "api/common/split_limits.h"
#include "api/common/store_call.h"
#include "api/tikv/coprocessor_stream.h"
#include "codec/memcomparable.h"

namespace rutile::rpc {
namespace {

// Thresholds for the age of the oldest log write that is not durable yet. The disk is healthy below
// the first and stalled from the second on.
constexpr Duration kSlowLogWait = Milliseconds(100);
constexpr Duration kStalledLogWait = Seconds(1);
constexpr std::int32_t kMaxSlowScore = 100;

// Returns the requested split keys. Older clients send a single key in a separate field.
std::vector<std::string> SplitKeysOf(const kvrpcpb::SplitRegionRequest& request) {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  if (!request.split_key().empty()) return {request.split_key()};
#pragma GCC diagnostic pop
  return ToVector(request.split_keys());
}

// Returns the split keys encoded as region boundaries, sorted and without duplicates.
std::vector<std::string> EncodedSplitKeysOf(const kvrpcpb::SplitRegionRequest& request,
                                            codec::ApiVersion api) {
  std::vector<std::string> keys = SplitKeysOf(request);
  if (!request.is_raw_kv() || api == codec::ApiVersion::kV2) {
    for (std::string& key : keys) key = codec::EncodeMemcomparable(key);
  }
  std::ranges::sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  return keys;
}

void FillSplitResponse(const store::SplitOutcome& outcome, bool is_raw,
                       kvrpcpb::SplitRegionResponse* response) {
  if (const auto* error = std::get_if<store::RegionError>(&outcome)) {
    if (!is_raw) return ToRoundedProto(*error, response->mutable_region_error());
    ToProto(*error, response->mutable_region_error());
  } else if (const auto* status = std::get_if<Status>(&outcome)) {
    response->mutable_region_error()->set_message(std::string(status->message()));
  } else {
    for (const store::Region& child : std::get<std::vector<store::Region>>(outcome)) {
      ToProto(child, response->add_regions());
    }
    if (response->regions_size() != 2) return;
    *response->mutable_left() = response->regions(0);
    *response->mutable_right() = response->regions(1);
  }
}

}  // namespace

void StoreService::SplitRegion(const RequestContext& context,
                               const kvrpcpb::SplitRegionRequest& request,
                               kvrpcpb::SplitRegionResponse* response, Finished done) {
  const bool is_raw = request.is_raw_kv();
  const codec::KeyMode mode = is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
  if (const std::optional<std::string> why = ValidateRequest(request.context(), config_, mode)) {
    response->mutable_region_error()->set_message(*why);
    return done();
  }
  if (const Status status = CheckSplitKeys(SplitKeysOf(request)); !status.ok()) {
    // Clients do not retry this error.
    response->mutable_region_error()->mutable_raft_entry_too_large();
    FillSplitResponse(status, is_raw, response);
    return done();
  }
  store::RequestHeader header = ToHeader(request.context(), context);
  header.from_follower = false;
  // Read first, so that a client with stale routing gets the region error before any error about
  // its keys.
  store_.Read(header, [this, header, is_raw, response,
                       keys = EncodedSplitKeysOf(request, config_.api), done = std::move(done)](
                          const store::ReadView* data, const store::RegionError* error) mutable {
    if (data == nullptr) {
      FillSplitResponse(*error, is_raw, response);
      return done();
    }
    const store::Region& region = data->region;
    std::erase(keys, region.start_key);
    for (const std::string& key : keys) {
      if (region.Contains(key)) continue;
      FillSplitResponse(store::RegionError(store::KeyNotInRegionError(region, key)), is_raw,
                        response);
      return done();
    }
    if (keys.empty()) {
      ToProto(region, response->add_regions());
      return done();
    }
    header.epoch = region.epoch;
    split_(header, std::move(keys),
           [is_raw, response, done = std::move(done)](const store::SplitOutcome& outcome) mutable {
             FillSplitResponse(outcome, is_raw, response);
             done();
           });
  });
}

void StoreService::GetStoreSafeTs(const RequestContext& /*context*/,
                                  const kvrpcpb::StoreSafeTSRequest& request,
                                  kvrpcpb::StoreSafeTSResponse* response, Finished done) {
  const kvrpcpb::KeyRange& range = request.key_range();
  response->set_safe_ts(txn_.MinResolvedTs(range.start_key(), range.end_key()).value());
  done();
}

std::int32_t StoreService::SlowScoreOf(Duration wait) {
  if (wait < kSlowLogWait) return kHealthyScore;
  return static_cast<std::int32_t>(std::min(wait, kStalledLogWait) * kMaxSlowScore /
                                   kStalledLogWait);
}

void StoreService::FillHealth(kvrpcpb::HealthFeedback* out) const {
  out->set_store_id(store_.id().value());
  // Clients use the sequence number to tell which of two reports is newer.
  out->set_feedback_seq_no(store_.clock().WallMillis());
  out->set_slow_score(SlowScore());
}

void StoreService::GetHealthFeedback(const RequestContext& /*context*/,
                                     const kvrpcpb::GetHealthFeedbackRequest& /*request*/,
                                     kvrpcpb::GetHealthFeedbackResponse* response, Finished done) {
  FillHealth(response->mutable_health_feedback());
  done();
}

void StoreService::ShareQueryMemory(IdleMemory& idle) {
  idle_memory_ = &idle;
  idle.AddLender(query_memory_);
}

CoprocessorDeps StoreService::NextQueryDeps() {
  return {.txn = txn_,
          .config = config_,
          .clock = store_.clock(),
          .memory = query_memory_,
          .idle_memory = idle_memory_,
          .seed = next_query_seed_++,
          .metrics = query_metrics_};
}

void StoreService::Coprocessor(const RequestContext& context, const coprocessor::Request& request,
                               coprocessor::Response* response, Finished done) {
  HandleCoprocessorRequest(NextQueryDeps(), context, request, response, std::move(done));
}

void StoreService::Register(Methods* methods) {
  const auto add = [this, methods](const char* name, auto call) {
    HandleStoreCall(methods, name, config_, this, call);
  };
  add("SplitRegion", &StoreService::SplitRegion);
  add("GetStoreSafeTS", &StoreService::GetStoreSafeTs);
  add("GetHealthFeedback", &StoreService::GetHealthFeedback);
  add("Coprocessor", &StoreService::Coprocessor);
  methods->HandleStream<coprocessor::Request>(
      "/tikvpb.Tikv/CoprocessorStream",
      [this](const std::string& /*peer*/, std::shared_ptr<transport::StreamSender> sender) {
        return NewCoprocessorStream(NextQueryDeps(), std::move(sender));
      });
}

}  // namespace rutile::rpc
