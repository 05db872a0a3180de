#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "codec/crc64.h"
#include "sim/cluster/random_delay.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {

using CallKind = RegisterCall::Kind;

struct RegisterWorkload::Client {
  std::size_t index = 0;
  std::unique_ptr<client::RawClient> raw = {};
  bool is_relaxed = false;
  bool is_calling = false;
  std::string key = {};
  RegisterCall call = {};
  std::optional<std::string> last_seen = {};  // The expected value of this client's next swap.
};

RegisterWorkload::RegisterWorkload(World& world, Cluster& cluster, const Options& options)
    : world_(world),
      options_(options),
      random_(world.NewRandom()),
      network_(world, cluster, options.max_one_way) {
  for (std::size_t i = 0; i < options_.clients; ++i) {
    clients_.push_back(std::make_unique<Client>());
    Client& client = *clients_.back();
    client.index = i;
    client.raw = NewRawClient(client, options_.timeout);
  }
}

std::unique_ptr<client::RawClient> RegisterWorkload::NewRawClient(Client& client,
                                                                  Duration timeout) {
  // Writes must not be retried: a write that takes effect twice is not a single register operation.
  return std::make_unique<client::RawClient>(
      client::RawClientOptions{.endpoints = network_.Endpoints(client.index),
                               .timeout = 4 * timeout,
                               .attempt_timeout = timeout,
                               .repeat_writes = false,
                               .follower_reads = options_.follower_reads},
      network_.Connector([&client](StoreId store) { client.call.store = store.value(); }),
      network_.clock(), network_.executor());
}

RegisterWorkload::~RegisterWorkload() = default;

void RegisterWorkload::Start() {
  stopped_ = false;
  for (const auto& client : clients_) ScheduleNextCall(*client);
}

void RegisterWorkload::ResetMaxLatency() {
  max_latency_ = {};
  measured_since_ = world_.Now();
}

Duration RegisterWorkload::oldest_call_age() const {
  Duration oldest = {};
  for (const auto& client : clients_) {
    if (!client->is_calling || client->call.invoked < measured_since_) continue;
    oldest = std::max(oldest, world_.Now() - client->call.invoked);
  }
  return oldest;
}

void RegisterWorkload::ScheduleNextCall(Client& client) {
  world_.After(RandomDelay(random_, options_.max_think), [this, &client] {
    if (!stopped_) Begin(client);
  });
}

void RegisterWorkload::BeginFresh(Client& client) {
  client.call = {.client = client.index, .invoked = world_.Now()};
  if (!fresh_.empty() && random_.Below(100) < options_.read_percent) {
    client.key = fresh_[random_.Below(fresh_.size())];
    client.call.kind = CallKind::kGet;
  } else {
    client.key = fmt::format("set-{}", fresh_.size());
    client.call.kind = CallKind::kPut;
    client.call.value = "v" + std::to_string(next_value_++);
    fresh_.push_back(client.key);
  }
  Attempt(client);
}

void RegisterWorkload::Begin(Client& client) {
  if (is_relaxed_ && !std::exchange(client.is_relaxed, true) &&
      options_.timeout < kRelaxedTimeout) {
    client.raw = NewRawClient(client, kRelaxedTimeout);
  }
  ++in_flight_;
  client.is_calling = true;
  if (random_.Below(100) < options_.fresh_percent) return BeginFresh(client);
  client.key = "key-" + std::to_string(first_key_ + random_.Below(options_.keys));
  client.call = {.client = client.index, .invoked = world_.Now()};
  RegisterCall& call = client.call;
  if (random_.Below(100) < options_.read_percent) {
    call.kind = CallKind::kGet;
  } else if (random_.OneIn(5)) {
    call.kind = CallKind::kDelete;
  } else {
    call.kind = random_.OneIn(3) ? CallKind::kCompareAndSwap : CallKind::kPut;
    call.value = "v" + std::to_string(next_value_++);
    call.value->resize(std::max(call.value->size(), options_.value_bytes), '.');
    call.expected = client.last_seen;
  }
  Attempt(client);
}

std::optional<std::string> RegisterWorkload::Padded(std::optional<std::string> value) const {
  // The values of the set do not end with a dot, and stay as they are.
  if (options_.max_padding_bytes == 0 || !value || !value->ends_with('.')) return value;
  SeededRandom random(codec::Crc64(*value, 0));
  if (random.OneIn(8)) value->append(options_.max_padding_bytes >> random.Below(16), '+');
  return value;
}

std::optional<std::string> RegisterWorkload::Unpadded(std::optional<std::string> stored) const {
  if (options_.max_padding_bytes == 0 || !stored) return stored;
  const std::string value = stored->substr(0, stored->find('+'));
  return Padded(value) == stored ? value : value + " with the wrong padding";
}

void RegisterWorkload::Attempt(Client& client) {
  // The client waits for the result in every case, because it makes one call at a time.
  client::RawClient& raw = *client.raw;
  const RegisterCall& call = client.call;
  switch (call.kind) {
    case CallKind::kGet:
      return raw.Get(client.key, [this, &client](Result<std::optional<std::string>> reply) {
        if (!reply.ok()) return OnFailed(client, reply.status());
        client.last_seen = client.call.seen = Unpadded(std::move(reply).value());
        Finish(client, /*answered=*/true);
      });
    case CallKind::kPut:
      return raw.Put(client.key, Padded(call.value).value_or(""), /*ttl_seconds=*/0,
                     [this, &client](const Status& status) { OnWritten(client, status); });
    case CallKind::kDelete:
      return raw.Delete(client.key,
                        [this, &client](const Status& status) { OnWritten(client, status); });
    case CallKind::kCompareAndSwap:
      return raw.CompareAndSwap(client.key, Padded(call.expected), Padded(call.value).value_or(""),
                                [this, &client](Result<client::RawClient::Swapped> reply) {
                                  if (!reply.ok()) return OnFailed(client, reply.status());
                                  client.call.swapped = reply.value().swapped;
                                  client.call.seen = Unpadded(std::move(reply.value().previous));
                                  client.last_seen =
                                      client.call.swapped ? client.call.value : client.call.seen;
                                  Finish(client, /*answered=*/true);
                                });
  }
}

void RegisterWorkload::OnWritten(Client& client, const Status& status) {
  status.ok() ? Finish(client, /*answered=*/true) : OnFailed(client, status);
}

void RegisterWorkload::OnFailed(Client& client, const Status& status) {
  last_failure_ = client.key + ": " + status.ToString();
  const bool unknown = status.code() == Code::kDeadlineExceeded;
  if (!unknown && status.code() != Code::kUnavailable) {
    problems_.push_back(ToString(client.call) + " failed: " + status.ToString());
  } else if (!unknown || client.call.kind == CallKind::kGet) {
    return Retry(client);  // The failed attempt cannot take effect later.
  }
  Finish(client, /*answered=*/false);
}

void RegisterWorkload::Retry(Client& client) {
  if (stopped_) {
    // The call is a read or certainly had no effect, so it is left out of the history.
    --in_flight_;
    client.is_calling = false;
    return;
  }
  world_.After(RandomDelay(random_, Milliseconds(50)), [this, &client] { Attempt(client); });
}

void RegisterWorkload::Finish(Client& client, bool answered) {
  --in_flight_;
  client.is_calling = false;
  if (answered) {
    client.call.returned = world_.Now();
    ++completed_;
    if (client.call.kind == CallKind::kPut && client.key.starts_with("set-")) {
      acknowledged_[client.key] = *client.call.value;
    }
    if (client.call.invoked >= measured_since_) {
      max_latency_ = std::max(max_latency_, world_.Now() - client.call.invoked);
    }
  }
  history_[client.key].push_back(client.call);
  ScheduleNextCall(client);
}

std::vector<std::string> RegisterWorkload::Check() const {
  std::vector<std::string> problems = problems_;
  for (const auto& [key, calls] : history_) {
    if (auto found = FindNonLinearizable(calls)) problems.push_back(key + ": " + *found);
  }
  return problems;
}

}  // namespace rutile::sim
