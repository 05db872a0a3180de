#include "console/api/gatherer.h"

#include <chrono>
#include <future>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "console/api/local_parts.h"

namespace rutile::rpc::console {

std::map<std::string, Json> Gathered::json() const {
  std::map<std::string, Json> all;
  for (const auto& [name, part] : parts) all[name] = ParseJson<Json>(part.json());
  return all;
}

std::map<std::string, std::vector<monitoring::Sample>> Gathered::samples() const {
  std::map<std::string, std::vector<monitoring::Sample>> all;
  for (const auto& [name, part] : parts) {
    std::vector<monitoring::Sample>& samples = all[name];
    for (const std::string& bytes : part.samples()) {
      if (auto sample = monitoring::DecodeSample(bytes)) samples.push_back(*std::move(sample));
    }
  }
  return all;
}

Json Gatherer::DescribeCluster() {
  const Clock& clock = node().regions().clock();
  // Concurrent callers wait here, and then share one result.
  MutexLock lock(mutex_);
  if (const Instant began = clock.Now(); began >= described_until_) {
    description_ = node().DescribeCluster();
    described_until_ = began + 10 * (clock.Now() - began);
  }
  return ParseJson<Json>(description_);
}

Gathered Gatherer::Gather(GatherRequest::Part part, const std::set<StoreId>& only) {
  GatherRequest request;
  request.set_part(part);
  return Gather(request, only);
}

Gathered Gatherer::Gather(const GatherRequest& request, const std::set<StoreId>& only) {
  const auto deadline = std::chrono::steady_clock::now() + kGatherTimeout;
  const auto is_wanted = [&only](StoreId store) { return only.empty() || only.contains(store); };
  const StoreId self = node().identity().store;
  // The local part may arrive after this function has timed out.
  const auto promise = std::make_shared<std::promise<Result<GatherResponse>>>();
  std::future<Result<GatherResponse>> local = promise->get_future();
  const auto collect_local = [&] {
    if (!is_wanted(self)) return;
    CollectLocalPart(sources_, request, [promise](Result<GatherResponse> part) {
      promise->set_value(std::move(part));
    });
  };
  std::map<StoreId, std::string> requests;
  for (const StoreId store : caller_.StoresWithStatistics()) {
    if (store != self && is_wanted(store)) requests[store] = request.SerializeAsString();
  }
  std::map<StoreId, GatherResponse> responses;
  for (const auto& [store, bytes] :
       caller_.CallOthers(kGatherCall, requests, kGatherTimeout, collect_local)) {
    if (!responses[store].ParseFromString(bytes)) responses.erase(store);
  }
  if (is_wanted(self) && local.wait_until(deadline) == std::future_status::ready) {
    Result<GatherResponse> part = local.get();
    if (part.ok()) responses[self] = std::move(part).value();
  }

  Gathered gathered;
  for (const placement::StoreStatus& store : node().placement().Stores()) {
    if (const auto found = responses.find(store.info.id); found != responses.end()) {
      gathered.parts[store.info.name] = std::move(found->second);
    } else if (is_wanted(store.info.id)) {
      gathered.unreachable.push_back(store.info.name);
    }
  }
  return gathered;
}

}  // namespace rutile::rpc::console
