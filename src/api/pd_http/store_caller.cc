#include "api/pd_http/store_caller.h"

#include <chrono>
#include <future>
#include <optional>

namespace rutile::rpc {

std::set<StoreId> StoreCaller::StoresWithStatistics() {
  constexpr Duration kMaxHeartbeatAge = Seconds(5);
  std::set<StoreId> stores = {placement().self()};
  for (const placement::StoreStatus& store : placement().Stores()) {
    const bool is_connected = store.heartbeat_age && *store.heartbeat_age <= kMaxHeartbeatAge;
    // The releases that do not report their start time do not have the calls either.
    if (is_connected && store.heartbeat.process_info.started_ms != 0) stores.insert(store.info.id);
  }
  return stores;
}

std::map<StoreId, std::string> StoreCaller::CallOthers(
    const std::string& method, const std::map<StoreId, std::string>& requests, Duration timeout,
    const std::function<void()>& meanwhile) {
  using Reply = std::optional<std::string>;
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  std::map<StoreId, std::future<Reply>> calls;
  for (const placement::StoreStatus& store : placement().Stores()) {
    const auto request = requests.find(store.info.id);
    if (request == requests.end() || !connect_) continue;
    // The callback may run after this function has timed out.
    const auto promise = std::make_shared<std::promise<Reply>>();
    calls[store.info.id] = promise->get_future();
    ChannelTo(store.info.address)
        .Call(method, request->second, timeout, [promise](const Status& status, std::string bytes) {
          promise->set_value(status.ok() ? Reply(std::move(bytes)) : std::nullopt);
        });
  }
  meanwhile();
  std::map<StoreId, std::string> responses;
  for (auto& [store, call] : calls) {
    if (call.wait_until(deadline) != std::future_status::ready) continue;
    if (Reply reply = call.get()) responses[store] = *std::move(reply);
  }
  return responses;
}

Result<std::string> StoreCaller::CallEncoded(StoreId store, const std::string& method,
                                             std::string request) {
  constexpr Duration kTimeout = Seconds(10);
  const std::string name = "store " + ToString(store);
  const std::optional<placement::Member> member = placement().FindNode(store);
  if (!member || !connect_) return Status(Code::kUnavailable, name + " cannot be reached");
  // The callback may run after this function has timed out.
  const auto promise = std::make_shared<std::promise<Result<std::string>>>();
  std::future<Result<std::string>> reply = promise->get_future();
  ChannelTo(member->address)
      .Call(method, std::move(request), kTimeout,
            [promise, name](const Status& status, std::string bytes) {
              if (status.ok()) return promise->set_value(std::move(bytes));
              promise->set_value(Status(status).WithContext(name));
            });
  if (reply.wait_for(kTimeout) == std::future_status::ready) return reply.get();
  return Status(Code::kDeadlineExceeded, name + " did not answer in time; the outcome is unknown");
}

client::Channel& StoreCaller::ChannelTo(const std::string& address) {
  MutexLock lock(mutex_);
  std::unique_ptr<client::Channel>& channel = channels_[address];
  if (channel == nullptr) channel = connect_(address);
  return *channel;
}

}  // namespace rutile::rpc
