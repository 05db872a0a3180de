#include "cmd/kv/ttl.h"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "client/await.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::RawClient;

constexpr std::size_t kAtOnce = 128;

// Calls that are waited for together.
class Calls {
 public:
  Calls(std::size_t count, std::function<void(Status)> done)
      : left_(count), done_(std::move(done)) {}

  // Any thread.
  void OnAnswer(Status status) {
    const std::unique_lock lock(mutex_);
    if (first_.ok()) first_ = std::move(status);
    if (--left_ == 0) done_(std::move(first_));
  }

 private:
  std::mutex mutex_;
  std::size_t left_;
  Status first_ = {};  // Of those that failed.
  const std::function<void(Status)> done_;
};

// Runs start(i, done) for each i below `count`, until one has failed.
Status ForEach(std::size_t count,
               const std::function<void(std::size_t, std::function<void(Status)>)>& start) {
  for (std::size_t begin = 0; begin < count; begin += kAtOnce) {
    const std::size_t end = std::min(begin + kAtOnce, count);
    RUTILE_RETURN_IF_ERROR(Await<Status>([&](std::function<void(Status)> done) {
      const auto calls = std::make_shared<Calls>(end - begin, std::move(done));
      for (std::size_t i = begin; i < end; ++i) {
        start(i, [calls](Status status) { calls->OnAnswer(std::move(status)); });
      }
    }));
  }
  return {};
}

}  // namespace

Result<std::vector<std::optional<std::uint64_t>>> TimesToLive(
    RawClient& client, const std::vector<RawClient::Pair>& pairs) {
  std::vector<std::optional<std::uint64_t>> found(pairs.size());
  RUTILE_RETURN_IF_ERROR(
      ForEach(pairs.size(), [&](std::size_t i, std::function<void(Status)> done) {
        client.GetTimeToLive(pairs[i].first, [&found, i, done = std::move(done)](
                                                 const Result<std::optional<std::uint64_t>>& ttl) {
          if (ttl.ok()) found[i] = ttl.value();
          done(ttl.status());
        });
      }));
  return found;
}

Status PutTimed(RawClient& client, std::vector<TimedPair> pairs) {
  std::vector<RawClient::Pair> for_good;
  std::map<std::string, TimedPair> timed;  // By key, the last of each.
  for (TimedPair& one : pairs) {
    if (one.ttl_seconds == 0) {
      timed.erase(one.pair.first);
      for_good.push_back(std::move(one.pair));
    } else {
      timed.insert_or_assign(one.pair.first, std::move(one));
    }
  }
  RUTILE_RETURN_IF_ERROR(Await(client, &RawClient::BatchPut, std::move(for_good)));
  auto next = timed.begin();
  return ForEach(timed.size(), [&](std::size_t /*i*/, std::function<void(Status)> done) {
    auto& [pair, ttl_seconds] = (next++)->second;
    client.Put(std::move(pair.first), std::move(pair.second), ttl_seconds, std::move(done));
  });
}

}  // namespace rutile::cmd
