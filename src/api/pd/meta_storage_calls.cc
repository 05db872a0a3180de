#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/etcd/etcd_convert.h"
#include "api/etcd/protect_log_task.h"
#include "api/etcd/reserved_keys.h"
#include "api/etcd/watch_sender.h"
#include "api/pd/placement_call.h"
#include "api/pd/placement_service.h"
#include "codec/reserved_keys.h"
#include "placement/etcd/apply.h"
#include "placement/etcd/watch_feed.h"
#include "proto/meta_storagepb.pb.h"

namespace rutile::rpc {
namespace {

namespace meta = meta_storagepb;

using placement::EtcdError;
using placement::EtcdOutcome;
using placement::Placement;

// The size limit of one watch response, unless a single revision is larger.
constexpr std::size_t kMetaResponseBytes = 1u << 20;

void SetMetaError(EtcdError error, meta::ResponseHeader* header) {
  header->mutable_error()->set_type(error == EtcdError::kCompacted ? meta::DATA_COMPACTED
                                                                   : meta::UNKNOWN);
  header->mutable_error()->set_message(std::string(ToStatus(error).message()));
}

// Puts the revision and any error into the header. Returns whether the operation succeeded.
bool FillMetaHeader(const EtcdOutcome& outcome, meta::ResponseHeader* header) {
  header->set_revision(outcome.revision);
  if (outcome.error == EtcdError::kNone) return true;
  SetMetaError(outcome.error, header);
  return false;
}

Status Get(const meta::GetRequest& request, const placement::State& state,
           meta::GetResponse* response) {
  if (request.key().empty()) return Status(Code::kInvalidArgument, "key is not provided");
  RUTILE_ASSIGN_OR_RETURN(
      const EtcdOutcome outcome,
      placement::ReadTxn(state.etcd, SingleOpTxn(placement::EtcdRangeOp{
                                         .keys = {.key = request.key(), .end = request.range_end()},
                                         .revision = request.revision(),
                                         .limit = request.limit()})));
  if (!FillMetaHeader(outcome, response->mutable_header())) return {};
  const placement::EtcdOpResult& found = outcome.result.results.front();
  for (const placement::EtcdKeyValuePtr& pair : found.kvs) FillPair(*pair, response->add_kvs());
  response->set_more(found.more);
  response->set_count(found.count);
  return {};
}

// Executes a write and completes the call. `fill` puts the operation's result into the response.
template <class Request, class Response, class Fill>
void Write(Placement& placement, const Request& request, placement::EtcdOp operation,
           Response* response, Done done, Fill fill) {
  if (request.key().empty()) return done(Status(Code::kInvalidArgument, "key is not provided"));
  if (Status size = CheckSize(request); !size.ok()) return done(std::move(size));
  ExecuteAndDecode(placement, placement::EtcdCommand(SingleOpTxn(std::move(operation))),
                   placement::DecodeEtcdOutcome,
                   FinishWith(std::move(done), [response, fill](const EtcdOutcome& outcome) {
                     if (FillMetaHeader(outcome, response->mutable_header())) {
                       fill(outcome.result.results.front());
                     }
                   }));
}

// The single watch of a MetaStorage Watch stream. Thread-safe.
class MetaWatch final : public WatchSender {
 public:
  using WatchSender::WatchSender;

  // Starts the watch. Clients send only one request, and any later one is ignored.
  void OnRequest(const meta::WatchRequest& request) {
    Status status = CheckCluster(request.header().cluster_id(), placement().cluster());
    if (status.ok()) status = CheckSize(request);
    if (!status.ok()) return sender().Finish(status);
    {
      MutexLock lock(mutex_);
      if (feed_) return;
      const placement::Revision from = request.start_revision();
      feed_.emplace(placement::WatchFeed::Options{
          .keys = {.key = request.key().empty() ? std::string(1, '\0') : request.key(),
                   .end = request.range_end()},
          .from = from > 0 ? from : placement().View()->etcd.revision() + 1,
          .prev_kv = request.prev_kv()});
    }
    Pump();
  }

 private:
  std::unique_ptr<transport::Message> NextMessage(const placement::State& state) override
      REQUIRES(mutex_) {
    if (!feed_) return nullptr;
    const placement::WatchFeed::Batch batch = feed_->Poll(state.etcd, kMetaResponseBytes);
    if (batch.events.empty() && !batch.compacted) return nullptr;
    auto response = std::make_unique<meta::WatchResponse>();
    response->mutable_header()->set_cluster_id(placement().cluster().value());
    response->mutable_header()->set_revision(batch.up_to);
    if (batch.compacted) {
      feed_.reset();
      EndAfterThis(ToStatus(EtcdError::kCompacted));
      SetMetaError(EtcdError::kCompacted, response->mutable_header());
      response->set_compact_revision(state.etcd.compacted());
    }
    for (const placement::WatchEvent& event : batch.events) {
      meta::Event* out = response->add_events();
      out->set_type(event.kv->deleted ? meta::Event::DELETE : meta::Event::PUT);
      FillPair(*event.kv, out->mutable_kv());
      if (event.prev_kv != nullptr) FillPair(*event.prev_kv, out->mutable_prev_kv());
    }
    return response;
  }

  // It is empty before the request arrives and after the watched revision has been compacted.
  std::optional<placement::WatchFeed> feed_ GUARDED_BY(mutex_);
};

void DeleteMetaKeys(placement::Placement& placement, const meta::DeleteRequest& request,
                    meta::DeleteResponse* response, Done done) {
  const placement::EtcdDeleteOp deletion{.keys = {.key = request.key(), .end = request.range_end()},
                                         .prev_kv = request.prev_kv()};
  const bool is_record = request.range_end().empty() && codec::IsCommandRecord(request.key());
  Result<placement::EtcdOp> operation =
      is_record ? placement::EtcdOp(deletion) : WithoutReservedKeys(deletion);
  if (!operation.ok()) return done(operation.status());
  Write(placement, request, std::move(operation).value(), response, std::move(done),
        [response](const placement::EtcdOpResult& result) { FillDelete(result, response); });
}

}  // namespace

void RegisterMetaStorageCalls(Placement& placement, Methods* methods) {
  const PlacementCalls pd{placement, methods, "/meta_storagepb.MetaStorage/"};
  pd.Handle<meta::GetRequest, meta::GetResponse>("Get", FromView(placement, Get));
  pd.Handle<meta::PutRequest, meta::PutResponse>(
      "Put", [&placement](const auto& request, auto* response, Done done) {
        const bool is_record = request.lease() == 0 && codec::IsCommandRecord(request.key());
        const Status allowed = is_record ? Status() : CheckNotReserved(request.key());
        if (!allowed.ok()) return done(allowed);
        Write(placement, request,
              placement::EtcdPutOp{.key = request.key(),
                                   .value = request.value(),
                                   .lease = request.lease(),
                                   .prev_kv = request.prev_kv()},
              response, std::move(done), [response](const placement::EtcdOpResult& result) {
                for (const auto& pair : result.kvs) FillPair(*pair, response->mutable_prev_kv());
              });
      });
  pd.Handle<meta::DeleteRequest, meta::DeleteResponse>("Delete",
                                                       ProtectLogTask(placement, DeleteMetaKeys));
  methods->HandleStreamWith<meta::WatchRequest, WatchStream<meta::WatchRequest, MetaWatch>>(
      pd.service + "Watch", std::ref(placement));
}

}  // namespace rutile::rpc
