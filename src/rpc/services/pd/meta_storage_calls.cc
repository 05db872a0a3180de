#include "rpc/services/pd/meta_storage_calls.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "placement/etcd/apply.h"
#include "placement/etcd/watch_feed.h"
#include "proto/meta_storagepb.pb.h"
#include "rpc/services/etcd/etcd_convert.h"
#include "rpc/services/etcd/watch_sender.h"
#include "rpc/services/pd/placement_call.h"

namespace rutile::rpc {
namespace {

namespace meta = meta_storagepb;

using placement::Placement;
using placement::ValueError;
using placement::ValueOutcome;

// What one answer of a watch has, unless a single revision is larger.
constexpr std::size_t kMetaAnswerBytes = 1u << 20;

void SetMetaError(ValueError error, meta::ResponseHeader* header) {
  header->mutable_error()->set_type(error == ValueError::kCompacted ? meta::DATA_COMPACTED
                                                                    : meta::UNKNOWN);
  header->mutable_error()->set_message(std::string(ToStatus(error).message()));
}

// Whether there is a result. What was refused is told in the header.
bool HasResult(const ValueOutcome& outcome, meta::ResponseHeader* header) {
  header->set_revision(outcome.revision);
  if (outcome.error == ValueError::kNone) return true;
  SetMetaError(outcome.error, header);
  return false;
}

Status Get(const meta::GetRequest& request, const placement::State& state,
           meta::GetResponse* response) {
  if (request.key().empty()) return Status(Code::kInvalidArgument, "key is not provided");
  RUTILE_ASSIGN_OR_RETURN(
      const ValueOutcome outcome,
      placement::ReadTxn(
          state.values,
          Alone(placement::ReadValues{.keys = {.key = request.key(), .end = request.range_end()},
                                      .revision = request.revision(),
                                      .limit = request.limit()})));
  if (!HasResult(outcome, response->mutable_header())) return {};
  const placement::ValueResult& found = outcome.result.results.front();
  for (const placement::ValuePtr& pair : found.pairs) FillPair(*pair, response->add_kvs());
  response->set_more(found.more);
  response->set_count(found.count);
  return {};
}

// Carries out a write; `fill` takes its result.
template <class Request, class Response, class Fill>
void Write(Placement& placement, const Request& request, placement::ValueOperation operation,
           Response* response, Done done, Fill fill) {
  if (request.key().empty()) return done(Status(Code::kInvalidArgument, "key is not provided"));
  if (Status size = CheckSize(request); !size.ok()) return done(std::move(size));
  placement.Execute(
      placement::ValueCommand(Alone(std::move(operation))),
      [response, fill, done = std::move(done)](const Result<std::string>& result) mutable {
        if (!result.ok()) return done(result.status());
        const Result<ValueOutcome> outcome = placement::DecodeValueOutcome(result.value());
        if (!outcome.ok()) return done(outcome.status());
        if (HasResult(outcome.value(), response->mutable_header())) {
          fill(outcome.value().result.results.front());
        }
        done();
      });
}

class MetaWatch final : public ValueStream {
 public:
  MetaWatch(Placement& placement, std::shared_ptr<transport::StreamSender> sender)
      : ValueStream(placement, std::move(sender)) {}

  // The first request counts; a client has no other.
  void Begin(const meta::WatchRequest& request) {
    Status status = CheckCluster(request.header().cluster_id(), placement().cluster());
    if (status.ok()) status = CheckSize(request);
    if (!status.ok()) return sender().Finish(status);
    {
      MutexLock lock(mutex_);
      if (feed_) return;
      const placement::Revision from = request.start_revision();
      feed_.emplace(placement::ValueFeed::Options{
          .keys = {.key = request.key().empty() ? std::string(1, '\0') : request.key(),
                   .end = request.range_end()},
          .from = from > 0 ? from : placement().View()->values.revision() + 1,
          .previous = request.prev_kv()});
    }
    Pump();
  }

 private:
  std::unique_ptr<transport::Message> Next(const placement::State& state) override
      REQUIRES(mutex_) {
    if (!feed_) return nullptr;
    const placement::ValueFeed::News news = feed_->Take(state.values, kMetaAnswerBytes);
    if (news.events.empty() && !news.compacted) return nullptr;
    auto response = std::make_unique<meta::WatchResponse>();
    response->mutable_header()->set_cluster_id(placement().cluster().value());
    response->mutable_header()->set_revision(news.up_to);
    if (news.compacted) {
      feed_.reset();
      EndAfterThis(ToStatus(ValueError::kCompacted));
      SetMetaError(ValueError::kCompacted, response->mutable_header());
      response->set_compact_revision(state.values.compacted());
    }
    for (const placement::ValueEvent& event : news.events) {
      meta::Event* out = response->add_events();
      out->set_type(event.now->deleted ? meta::Event::DELETE : meta::Event::PUT);
      FillPair(*event.now, out->mutable_kv());
      if (event.before != nullptr) FillPair(*event.before, out->mutable_prev_kv());
    }
    return response;
  }

  std::optional<placement::ValueFeed> feed_ GUARDED_BY(mutex_);
};

class MetaWatchStream final : public transport::TypedStreamHandler<meta::WatchRequest> {
 public:
  explicit MetaWatchStream(std::shared_ptr<MetaWatch> watch) : watch_(std::move(watch)) {}

  void OnTyped(const meta::WatchRequest& request) override { watch_->Begin(request); }
  void OnDrained() override { watch_->OnDrained(); }
  void OnClosed(const Status& /*status*/) override { watch_->Close(); }

 private:
  const std::shared_ptr<MetaWatch> watch_;
};

}  // namespace

void RegisterMetaStorageCalls(Placement& placement, Methods* methods) {
  const std::string service = "/meta_storagepb.MetaStorage/";
  HandlePlacementCall<meta::GetRequest, meta::GetResponse>(
      methods, placement.cluster(), service + "Get",
      FromView<meta::GetRequest, meta::GetResponse>(placement, Get));
  HandlePlacementCall<meta::PutRequest, meta::PutResponse>(
      methods, placement.cluster(), service + "Put",
      [&placement](const meta::PutRequest& request, meta::PutResponse* response, Done done) {
        Write(placement, request,
              placement::WriteValue{.key = request.key(),
                                    .value = request.value(),
                                    .lease = request.lease(),
                                    .wants_previous = request.prev_kv()},
              response, std::move(done), [response](const placement::ValueResult& result) {
                for (const auto& pair : result.pairs) FillPair(*pair, response->mutable_prev_kv());
              });
      });
  HandlePlacementCall<meta::DeleteRequest, meta::DeleteResponse>(
      methods, placement.cluster(), service + "Delete",
      [&placement](const meta::DeleteRequest& request, meta::DeleteResponse* response, Done done) {
        Write(placement, request,
              placement::DeleteValues{.keys = {.key = request.key(), .end = request.range_end()},
                                      .wants_previous = request.prev_kv()},
              response, std::move(done), [response](const placement::ValueResult& result) {
                response->set_deleted(result.count);
                for (const auto& pair : result.pairs) FillPair(*pair, response->add_prev_kvs());
              });
      });
  methods->HandleStream<meta::WatchRequest>(
      service + "Watch",
      [&placement](const std::string&, std::shared_ptr<transport::StreamSender> sender) {
        auto watch = std::make_shared<MetaWatch>(placement, std::move(sender));
        placement.watchers().Add(watch);
        return std::make_unique<MetaWatchStream>(std::move(watch));
      });
}

}  // namespace rutile::rpc
