#include "client/raw_client.h"

#include <algorithm>
#include <set>
#include <utility>

#include "client/raw/raw_batch.h"
#include "client/raw/raw_core.h"
#include "client/routing/region_cursor.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::client {
RawCore::RawCore(const RawClientOptions& options, Connect connect, const Clock& clock,
                 Executor& executor)
    : RegionRequestSender(options, std::move(connect), clock, executor),
      key_codec_(options.api, codec::KeyMode::kRaw, options.keyspace) {}

RawClient::RawClient(const RawClientOptions& options, Connect connect, const Clock& clock,
                     Executor& executor)
    : core_(std::make_shared<RawCore>(options, std::move(connect), clock, executor)) {}

RawClient::~RawClient() = default;

void RawClient::Close(std::function<void()> done) {
  core_->SetOnDestroyed(std::move(done));
  core_ = nullptr;
}

void RawClient::Get(std::string key, Done<std::optional<std::string>> done) {
  key = core_->key_codec().EncodeKey(key);
  kvrpcpb::RawGetRequest request;
  request.set_key(key);
  core_->Run<kvrpcpb::RawGetResponse>(
      {.method = "/tikvpb.Tikv/RawGet", .key = core_->key_codec().EncodeRegionKey(key)},
      std::move(request),
      [done = std::move(done)](Result<kvrpcpb::RawGetResponse> reply, const Route&) {
        if (!reply.ok()) return done(reply.status());
        kvrpcpb::RawGetResponse& response = reply.value();
        if (!response.error().empty()) return done(StoreError(response.error()));
        if (response.not_found()) return done(std::optional<std::string>());
        done(std::optional(std::move(*response.mutable_value())));
      });
}

void RawClient::GetTimeToLive(std::string key, Done<std::optional<std::uint64_t>> done) {
  key = core_->key_codec().EncodeKey(key);
  kvrpcpb::RawGetKeyTTLRequest request;
  request.set_key(key);
  core_->Run<kvrpcpb::RawGetKeyTTLResponse>(
      {.method = "/tikvpb.Tikv/RawGetKeyTTL", .key = core_->key_codec().EncodeRegionKey(key)},
      std::move(request),
      [done = std::move(done)](const Result<kvrpcpb::RawGetKeyTTLResponse>& reply, const Route&) {
        if (!reply.ok()) return done(reply.status());
        const kvrpcpb::RawGetKeyTTLResponse& response = reply.value();
        if (!response.error().empty()) return done(StoreError(response.error()));
        if (response.not_found()) return done(std::optional<std::uint64_t>());
        done(std::optional<std::uint64_t>(response.ttl()));
      });
}

void RawClient::Put(std::string key, std::string value, std::uint64_t ttl_seconds,
                    StatusDone done) {
  key = core_->key_codec().EncodeKey(key);
  kvrpcpb::RawPutRequest request;
  request.set_key(key);
  request.set_value(std::move(value));
  request.set_ttl(ttl_seconds);
  request.set_for_cas(true);
  core_->Run<kvrpcpb::RawPutResponse>(
      {.method = "/tikvpb.Tikv/RawPut",
       .key = core_->key_codec().EncodeRegionKey(key),
       .effect = RequestSpec::Effect::kWrite},
      std::move(request),
      [done = std::move(done)](const Result<kvrpcpb::RawPutResponse>& reply, const Route&) {
        if (!reply.ok()) return done(reply.status());
        done(reply.value().error().empty() ? Status() : StoreError(reply.value().error()));
      });
}

void RawClient::BatchPut(std::vector<Pair> pairs, StatusDone done) {
  for (Pair& pair : pairs) pair.first = core_->key_codec().EncodeKey(pair.first);
  // Reversing first makes the last pair of each key the one that std::unique keeps.
  std::reverse(pairs.begin(), pairs.end());
  const auto is_less = [](const Pair& a, const Pair& b) { return a.first < b.first; };
  std::stable_sort(pairs.begin(), pairs.end(), is_less);
  const auto is_same = [](const Pair& a, const Pair& b) { return a.first == b.first; };
  pairs.erase(std::unique(pairs.begin(), pairs.end(), is_same), pairs.end());
  WriteBatch(core_, std::move(pairs), std::move(done));
}

void RawClient::BatchDelete(const std::vector<std::string>& keys, StatusDone done) {
  DeleteBatch(core_, EncodeAndSort(keys), std::move(done));
}

void RawClient::BatchGet(const std::vector<std::string>& keys, Done<std::vector<Pair>> done) {
  ReadBatch(core_, EncodeAndSort(keys), std::move(done));
}

std::vector<std::string> RawClient::EncodeAndSort(const std::vector<std::string>& keys) const {
  std::set<std::string> encoded;
  for (const std::string& key : keys) encoded.insert(core_->key_codec().EncodeKey(key));
  return {encoded.begin(), encoded.end()};
}

void RawClient::Delete(std::string key, StatusDone done) {
  key = core_->key_codec().EncodeKey(key);
  kvrpcpb::RawDeleteRequest request;
  request.set_key(key);
  request.set_for_cas(true);
  core_->Run<kvrpcpb::RawDeleteResponse>(
      {.method = "/tikvpb.Tikv/RawDelete",
       .key = core_->key_codec().EncodeRegionKey(key),
       .effect = RequestSpec::Effect::kWrite},
      std::move(request),
      [done = std::move(done)](const Result<kvrpcpb::RawDeleteResponse>& reply, const Route&) {
        if (!reply.ok()) return done(reply.status());
        done(reply.value().error().empty() ? Status() : StoreError(reply.value().error()));
      });
}

namespace {

// Deletes a range with one request per region, sequentially in key order.
class RangeDeletion : public std::enable_shared_from_this<RangeDeletion> {
 public:
  RangeDeletion(std::shared_ptr<RawCore> core, std::string from, std::string end,
                RawClient::StatusDone done)
      : core_(std::move(core)),
        done_(std::move(done)),
        cursor_({std::move(from), std::move(end)},
                {.is_encoded = !core_->key_codec().is_identity()}) {}

  void Run() {
    core_->Run<kvrpcpb::RawDeleteRangeResponse>(
        {.method = "/tikvpb.Tikv/RawDeleteRange",
         .key = cursor_.RegionKey(),
         .effect = RequestSpec::Effect::kWrite},
        kvrpcpb::RawDeleteRangeRequest(),
        [self = shared_from_this()](const Route& route, kvrpcpb::RawDeleteRangeRequest* request) {
          request->set_start_key(self->cursor_.start());
          request->set_end_key(self->cursor_.Clip(route).upper);
        },
        [self = shared_from_this()](const Result<kvrpcpb::RawDeleteRangeResponse>& reply,
                                    const Route& route) { self->OnResponse(reply, route); });
  }

 private:
  void OnResponse(const Result<kvrpcpb::RawDeleteRangeResponse>& reply, const Route& route) {
    if (!reply.ok()) return Fail(reply.status());
    if (!reply.value().error().empty()) return Fail(StoreError(reply.value().error()));
    cursor_.SkipRegion(route);
    if (cursor_.is_done()) return done_(Status());
    has_deleted_some_ = true;
    Run();
  }
  void Fail(const Status& why) {
    if (!has_deleted_some_) return done_(why);
    done_(Status(why.code(), std::string(why.message()) + "; the keys below " +
                                 DisplayKey(core_->key_codec().DecodeKey(cursor_.start())) +
                                 " are deleted"));
  }

  const std::shared_ptr<RawCore> core_;
  const RawClient::StatusDone done_;
  RegionCursor cursor_;
  bool has_deleted_some_ = false;
};

}  // namespace

void RawClient::DeleteRange(const std::string& start, const std::string& end, StatusDone done) {
  std::make_shared<RangeDeletion>(core_, core_->key_codec().EncodeKey(start),
                                  core_->key_codec().EncodeEndKey(end), std::move(done))
      ->Run();
}

void RawClient::CompareAndSwap(std::string key, std::optional<std::string> expected,
                               std::string value, Done<Swapped> done) {
  key = core_->key_codec().EncodeKey(key);
  kvrpcpb::RawCASRequest request;
  request.set_key(key);
  request.set_value(std::move(value));
  request.set_previous_not_exist(!expected);
  if (expected) request.set_previous_value(std::move(*expected));
  core_->Run<kvrpcpb::RawCASResponse>(
      {.method = "/tikvpb.Tikv/RawCompareAndSwap",
       .key = core_->key_codec().EncodeRegionKey(key),
       .effect = RequestSpec::Effect::kAtMostOnce},
      std::move(request),
      [done = std::move(done)](Result<kvrpcpb::RawCASResponse> reply, const Route&) {
        if (!reply.ok()) return done(reply.status());
        kvrpcpb::RawCASResponse& response = reply.value();
        if (!response.error().empty()) return done(StoreError(response.error()));
        Swapped swapped{.swapped = response.succeed()};
        if (!response.previous_not_exist()) {
          swapped.previous = std::move(*response.mutable_previous_value());
        }
        done(std::move(swapped));
      });
}

}  // namespace rutile::client
