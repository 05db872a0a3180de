#include <fmt/core.h>

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "api/etcd/etcd_convert.h"
#include "api/etcd/watch_sender.h"
#include "api/pd/placement_call.h"
#include "api/pd/placement_service.h"
#include "placement/etcd/apply.h"
#include "placement/etcd/watch_feed.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

constexpr int kMaxGlobalConfigNames = 128;
constexpr std::size_t kMaxGlobalConfigPathBytes = 4096;
constexpr std::size_t kMaxGlobalConfigResponseBytes = std::size_t{4} << 20;
// The size limit of one watch response, unless a single revision is larger.
constexpr std::size_t kGlobalConfigWatchBytes = std::size_t{1} << 20;

std::string GlobalConfigPath(const std::string& requested) {
  return requested.empty() ? "/global/config/" : requested;
}

// Joins the path and the name with exactly one slash.
std::string GlobalConfigKey(const std::string& requested_path, std::string_view name) {
  std::string key = GlobalConfigPath(requested_path);
  while (key.ends_with('/')) key.pop_back();
  while (name.starts_with('/')) name.remove_prefix(1);
  return key.append("/").append(name);
}

Status CheckGlobalConfigRequest(const std::string& path, int items) {
  if (path.size() <= kMaxGlobalConfigPathBytes && items <= kMaxGlobalConfigNames) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format(
          "a global config request may have a path of {} bytes and {} items; send fewer at once",
          kMaxGlobalConfigPathBytes, kMaxGlobalConfigNames));
}

// Builds an etcd transaction request first, so that etcd's limits apply.
Result<placement::EtcdTxn> GlobalConfigTxn(const pdpb::StoreGlobalConfigRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckGlobalConfigRequest(request.config_path(), request.changes_size()));
  etcdserverpb::TxnRequest txn;
  for (const pdpb::GlobalConfigItem& item : request.changes()) {
    const std::string key = GlobalConfigKey(request.config_path(), item.name());
    if (item.kind() == pdpb::DELETE) {
      txn.add_success()->mutable_request_delete_range()->set_key(key);
    } else if (item.kind() == pdpb::PUT) {
      etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
      put.set_key(key);
      put.set_value(item.value().empty() ? item.payload() : item.value());
    } else {
      return Status(Code::kInvalidArgument, "a global config change must be PUT or DELETE");
    }
  }
  return ToTxn(txn);
}

// Adds the values of `keys` to the response. Each item is named `name`, or after its key if `name`
// is null. `bytes` accumulates the size of the items.
Status AddGlobalConfigItems(const placement::State& state, placement::EtcdKeyRange keys,
                            const std::string* name, std::size_t* bytes,
                            pdpb::LoadGlobalConfigResponse* response) {
  RUTILE_ASSIGN_OR_RETURN(
      const placement::EtcdOutcome outcome,
      placement::ReadTxn(state.etcd, SingleOpTxn(placement::EtcdRangeOp{.keys = std::move(keys)})));
  RUTILE_RETURN_IF_ERROR(ToStatus(outcome.error));
  response->set_revision(outcome.revision);
  for (const placement::EtcdKeyValuePtr& pair : outcome.result.results.front().kvs) {
    *bytes += pair->key.size() + pair->value.size();
    if (*bytes > kMaxGlobalConfigResponseBytes) {
      return Status(Code::kOutOfRange,
                    "the global config items exceed 4 MiB; ask for fewer names or a longer path");
    }
    pdpb::GlobalConfigItem& item = *response->add_items();
    item.set_name(name == nullptr ? pair->key : *name);
    item.set_payload(PublicValueOf(*pair));
  }
  return {};
}

Status LoadGlobalConfig(const pdpb::LoadGlobalConfigRequest& request, const placement::State& state,
                        pdpb::LoadGlobalConfigResponse* response) {
  const std::string& path = request.config_path();
  RUTILE_RETURN_IF_ERROR(CheckGlobalConfigRequest(path, request.names_size()));
  std::size_t bytes = 0;
  if (request.names().empty()) {
    return AddGlobalConfigItems(state, placement::EtcdKeyRange::WithPrefix(GlobalConfigPath(path)),
                                nullptr, &bytes, response);
  }
  for (const std::string& name : request.names()) {
    const int before = response->items_size();
    RUTILE_RETURN_IF_ERROR(
        AddGlobalConfigItems(state, {.key = GlobalConfigKey(path, name)}, &name, &bytes, response));
    if (response->items_size() > before) continue;
    pdpb::GlobalConfigItem& missing = *response->add_items();
    missing.set_name(name);
    missing.mutable_error()->set_type(pdpb::GLOBAL_CONFIG_NOT_FOUND);
    missing.mutable_error()->set_message("key not found");
  }
  return {};
}

// Reports the changes below one path. Thread-safe.
class GlobalConfigWatch final : public WatchSender {
 public:
  using WatchSender::WatchSender;

  // Starts the watch. The call has only one request.
  void OnRequest(const pdpb::WatchGlobalConfigRequest& request) {
    if (Status status = CheckGlobalConfigRequest(request.config_path(), 0); !status.ok()) {
      return sender().Finish(std::move(status));
    }
    {
      MutexLock lock(mutex_);
      if (feed_) return;
      const placement::Revision from = request.revision();
      feed_.emplace(placement::WatchFeed::Options{
          .keys = placement::EtcdKeyRange::WithPrefix(GlobalConfigPath(request.config_path())),
          .from = from > 0 ? from : placement().View()->etcd.revision() + 1,
          .prev_kv = true});
    }
    Pump();
  }

 private:
  std::unique_ptr<transport::Message> NextMessage(const placement::State& state) override
      REQUIRES(mutex_) {
    if (!feed_) return nullptr;
    placement::WatchFeed::Batch batch = feed_->Poll(state.etcd, kGlobalConfigWatchBytes);
    while (batch.events.empty() && batch.more && !batch.compacted) {
      batch = feed_->Poll(state.etcd, kGlobalConfigWatchBytes);
    }
    if (batch.events.empty() && !batch.compacted) return nullptr;
    auto response = std::make_unique<pdpb::WatchGlobalConfigResponse>();
    response->set_revision(batch.up_to);
    if (batch.compacted) {
      feed_.reset();
      EndAfterThis(ToStatus(placement::EtcdError::kCompacted));
      pdpb::Error& error = *response->mutable_header()->mutable_error();
      error.set_type(pdpb::DATA_COMPACTED);
      error.set_message(fmt::format(
          "the global config's history is compacted up to revision {}; load the items again",
          state.etcd.compacted()));
    }
    for (const placement::WatchEvent& event : batch.events) {
      pdpb::GlobalConfigItem& item = *response->add_changes();
      item.set_name(event.kv->key);
      item.set_kind(event.kv->deleted ? pdpb::DELETE : pdpb::PUT);
      const placement::EtcdKeyValuePtr& pair = event.kv->deleted ? event.prev_kv : event.kv;
      if (pair != nullptr) item.set_payload(PublicValueOf(*pair));
    }
    return response;
  }

  // It is empty before the request arrives and after the watched revision has been compacted.
  std::optional<placement::WatchFeed> feed_ GUARDED_BY(mutex_);
};

}  // namespace

void RegisterGlobalConfigCalls(placement::Placement& placement, Methods* methods) {
  methods->Handle<pdpb::LoadGlobalConfigRequest, pdpb::LoadGlobalConfigResponse>(
      "/pdpb.PD/LoadGlobalConfig", FromView(placement, LoadGlobalConfig));
  // PD's client ignores the response's error field, so a failure must fail the call.
  methods->Handle<pdpb::StoreGlobalConfigRequest, pdpb::StoreGlobalConfigResponse>(
      "/pdpb.PD/StoreGlobalConfig",
      [&placement](const auto& request, auto* /*response*/, Done done) {
        Result<placement::EtcdTxn> txn = GlobalConfigTxn(request);
        if (!txn.ok()) return done(txn.status());
        ExecuteEtcd(
            placement, std::move(txn).value(),
            [done = std::move(done)](const auto& outcome) mutable { done(outcome.status()); });
      });
  methods->HandleStreamWith<pdpb::WatchGlobalConfigRequest,
                            WatchStream<pdpb::WatchGlobalConfigRequest, GlobalConfigWatch>>(
      "/pdpb.PD/WatchGlobalConfig", std::ref(placement));
}

}  // namespace rutile::rpc
