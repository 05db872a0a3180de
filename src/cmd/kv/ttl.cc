#include "cmd/kv/ttl.h"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "client/await.h"
#include "job/process.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::RawClient;

constexpr std::size_t kMaxConcurrentCalls = 128;

// Runs start(i, done) for each i below `count`, in groups of kMaxConcurrentCalls. Stops after the
// first group in which a call fails.
Status ForEach(std::size_t count,
               const std::function<void(std::size_t, std::function<void(Status)>)>& start) {
  for (std::size_t begin = 0; begin < count; begin += kMaxConcurrentCalls) {
    RUTILE_RETURN_IF_ERROR(job::ThisProcess().CheckStop());
    std::vector<std::future<Status>> calls;
    for (std::size_t i = begin; i < std::min(begin + kMaxConcurrentCalls, count); ++i) {
      const auto reply = std::make_shared<std::promise<Status>>();
      calls.push_back(reply->get_future());
      start(i, [reply](Status status) { reply->set_value(std::move(status)); });
    }
    for (const std::future<Status>& call : calls) call.wait();
    for (std::future<Status>& call : calls) RUTILE_RETURN_IF_ERROR(call.get());
  }
  return {};
}

}  // namespace

Result<std::vector<std::optional<std::uint64_t>>> FetchTtls(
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

Status PutPairsWithTtl(RawClient& client, std::vector<PairWithTtl> pairs) {
  std::vector<RawClient::Pair> without_ttl;
  std::map<std::string, PairWithTtl> with_ttl;  // Holds the last pair for each key.
  for (PairWithTtl& one : pairs) {
    if (one.ttl_seconds == 0) {
      with_ttl.erase(one.pair.first);
      without_ttl.push_back(std::move(one.pair));
    } else {
      with_ttl.insert_or_assign(one.pair.first, std::move(one));
    }
  }
  RUTILE_RETURN_IF_ERROR(Await(client, &RawClient::BatchPut, std::move(without_ttl)));
  auto next = with_ttl.begin();
  return ForEach(with_ttl.size(), [&](std::size_t /*i*/, std::function<void(Status)> done) {
    auto& [pair, ttl_seconds] = (next++)->second;
    client.Put(std::move(pair.first), std::move(pair.second), ttl_seconds, std::move(done));
  });
}

}  // namespace rutile::cmd
