#include "client/raw_client.h"

#include <algorithm>
#include <set>
#include <utility>

#include "client/raw/raw_batch.h"
#include "client/raw/raw_core.h"
#include "client/raw/raw_format.h"
#include "client/routing/region_cursor.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::client {
namespace {

// Sends `request` for one user key. `done` receives an error, or what `convert` makes of the
// response.
template <class Response, class Request, class Done, class Convert>
void SendForKey(RawCore& core, const char* method, RequestSpec::Effect effect, std::string key,
                Request request, Done done, Convert convert) {
  request.set_key(core.key_codec().is_identity() ? std::move(key)
                                                 : core.key_codec().EncodeKey(key));
  RequestSpec spec{
      .method = method, .key = core.key_codec().EncodeRegionKey(request.key()), .effect = effect};
  core.Run<Response>(std::move(spec), std::move(request),
                     [done = std::move(done), convert](Result<Response> reply, const Route&) {
                       if (!reply.ok()) return done(reply.status());
                       if (!reply.value().error().empty())
                         return done(StoreError(reply.value().error()));
                       done(convert(reply.value()));
                     });
}

// TiKV panics on RawGetKeyTTL unless it stores TTLs, so any other store gets a plain read.
void ReadTtl(RawCore& core, std::string key, RawClient::Done<std::optional<std::uint64_t>> done) {
  const RawCore::TtlSupport support = core.ttl_support();
  if (support == RawCore::TtlSupport::kYes) {
    return SendForKey<kvrpcpb::RawGetKeyTTLResponse>(
        core, "/tikvpb.Tikv/RawGetKeyTTL", RequestSpec::Effect::kNone, std::move(key),
        kvrpcpb::RawGetKeyTTLRequest(), std::move(done),
        [](auto& reply) { return reply.not_found() ? std::nullopt : std::optional(reply.ttl()); });
  }
  SendForKey<kvrpcpb::RawGetResponse>(
      core, "/tikvpb.Tikv/RawGet", RequestSpec::Effect::kNone, std::move(key),
      kvrpcpb::RawGetRequest(), std::move(done),
      [support](auto& reply) -> Result<std::optional<std::uint64_t>> {
        if (reply.not_found()) return std::optional<std::uint64_t>();
        if (support == RawCore::TtlSupport::kNo) return std::optional<std::uint64_t>(0);
        return Status(Code::kFailedPrecondition,
                      "the cluster does not reveal whether it stores TTLs, and asking for one can "
                      "crash a TiKV that does not; upgrade it, or read the keys without TTLs");
      });
}

}  // namespace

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
  SendForKey<kvrpcpb::RawGetResponse>(
      *core_, "/tikvpb.Tikv/RawGet", RequestSpec::Effect::kNone, std::move(key),
      kvrpcpb::RawGetRequest(), std::move(done), [](auto& reply) {
        return reply.not_found() ? std::nullopt : std::optional(std::move(*reply.mutable_value()));
      });
}

void RawClient::GetTimeToLive(std::string key, Done<std::optional<std::uint64_t>> done) {
  if (core_->ttl_support() != RawCore::TtlSupport::kUnknown) {
    return ReadTtl(*core_, std::move(key), std::move(done));
  }
  // The store's rejection of API V2 says whether it has TTLs.
  kvrpcpb::RawGetRequest probe;
  probe.set_key(key);
  core_->Run<kvrpcpb::RawGetResponse>(
      {.method = "/tikvpb.Tikv/RawGet", .key = key}, std::move(probe),
      [](const Route&, auto* request) { request->mutable_context()->set_api_version(kvrpcpb::V2); },
      [core = core_, key, done = std::move(done)](const Result<kvrpcpb::RawGetResponse>& reply,
                                                  const Route&) {
        if (!reply.ok()) return done(reply.status());
        if (const std::optional<RawFormat> format = RawFormatFromRejection(reply.value().error())) {
          core->set_ttl_support(format->has_ttls ? RawCore::TtlSupport::kYes
                                                 : RawCore::TtlSupport::kNo);
        }
        ReadTtl(*core, key, done);
      });
}

void RawClient::Put(std::string key, std::string value, std::uint64_t ttl_seconds,
                    StatusDone done) {
  kvrpcpb::RawPutRequest request;
  request.set_value(std::move(value));
  request.set_ttl(ttl_seconds);
  request.set_for_cas(true);
  SendForKey<kvrpcpb::RawPutResponse>(*core_, "/tikvpb.Tikv/RawPut", RequestSpec::Effect::kWrite,
                                      std::move(key), std::move(request), std::move(done),
                                      [](auto&) { return Status(); });
}

void RawClient::BatchPut(std::vector<Pair> pairs, StatusDone done) {
  for (Pair& pair : pairs) pair.first = core_->key_codec().EncodeKey(pair.first);
  // Reversing first makes the last pair of each key the one that std::unique keeps.
  std::reverse(pairs.begin(), pairs.end());
  std::ranges::stable_sort(pairs, {}, &Pair::first);
  pairs.erase(std::ranges::unique(pairs, {}, &Pair::first).begin(), pairs.end());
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
  kvrpcpb::RawDeleteRequest request;
  request.set_for_cas(true);
  SendForKey<kvrpcpb::RawDeleteResponse>(
      *core_, "/tikvpb.Tikv/RawDelete", RequestSpec::Effect::kWrite, std::move(key),
      std::move(request), std::move(done), [](auto&) { return Status(); });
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
    done_(why.WithMessage(std::string(why.message()) + "; the keys below " +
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
  kvrpcpb::RawCASRequest request;
  request.set_value(std::move(value));
  request.set_previous_not_exist(!expected);
  if (expected) request.set_previous_value(std::move(*expected));
  SendForKey<kvrpcpb::RawCASResponse>(
      *core_, "/tikvpb.Tikv/RawCompareAndSwap", RequestSpec::Effect::kAtMostOnce, std::move(key),
      std::move(request), std::move(done), [](auto& reply) {
        if (reply.previous_not_exist()) return Swapped{.swapped = reply.succeed()};
        return Swapped{reply.succeed(), std::move(*reply.mutable_previous_value())};
      });
}

}  // namespace rutile::client
