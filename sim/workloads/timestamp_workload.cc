#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "sim/cluster/random_delay.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {

TimestampWorkload::TimestampWorkload(World& world, Cluster& cluster, const Options& options)
    : world_(world),
      cluster_(cluster),
      options_(options),
      random_(world.NewRandom()),
      clients_(options.clients) {}

void TimestampWorkload::Start() {
  stopped_ = false;
  for (std::size_t i = 0; i < clients_.size(); ++i) SendRequest(i);
}

void TimestampWorkload::SendRequest(std::size_t index) {
  const std::uint64_t attempt = ++clients_[index].attempt;
  world_.After(RandomDelay(random_, options_.max_think), [this, index, attempt] {
    Client& client = clients_[index];
    if (stopped_ || client.attempt != attempt) return;
    client.floor = highest_;
    const auto count = static_cast<std::uint32_t>(1 + random_.Below(50));
    world_.After(RandomDelay(random_, options_.max_one_way), [this, index, attempt, count,
                                                              target = client.target] {
      if (!cluster_.is_up(target)) return;
      cluster_.requests(target).Post([this, index, attempt, count, target] {
        cluster_.node(target)->placement().tso().GetTimestamps(
            count, [this, index, attempt, count](Result<placement::Timestamp> response) {
              world_.After(RandomDelay(random_, options_.max_one_way),
                           [this, index, attempt, count, response = std::move(response)] {
                             OnResponse(index, attempt, count, response);
                           });
            });
      });
    });
    world_.After(options_.timeout, [this, index, attempt] {
      Client& waiting = clients_[index];
      if (waiting.attempt != attempt) return;
      waiting.target = random_.Below(cluster_.size());
      SendRequest(index);
    });
  });
}

void TimestampWorkload::OnResponse(std::size_t index, std::uint64_t attempt, std::uint32_t count,
                                   const Result<placement::Timestamp>& response) {
  Client& client = clients_[index];
  if (response.ok()) {
    // The range must be unique even if its client has given up on the request.
    const std::uint64_t last = response.value().Compose();
    const std::uint64_t first = last - count + 1;
    const auto next = granted_.lower_bound(first);
    if (next != granted_.end() && next->second <= last) {
      problems_.push_back(fmt::format("timestamps {}..{} were allocated twice", first, last));
    }
    granted_[last] = first;
    highest_ = std::max(highest_, last);
    if (client.attempt == attempt && first <= client.floor) {
      problems_.push_back(
          fmt::format("timestamp {} is not above {}, which a client had received earlier", first,
                      client.floor));
    }
  }
  if (client.attempt != attempt) return;
  if (response.ok()) {
    ++completed_;
  } else {
    client.target = random_.Below(cluster_.size());
  }
  SendRequest(index);
}

std::vector<std::string> TimestampWorkload::Check() const { return problems_; }

}  // namespace rutile::sim
