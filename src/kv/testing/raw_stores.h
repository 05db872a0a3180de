#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/raw/raw_kv.h"
#include "store/testing/simulated_stores.h"

namespace rutile::kv::testing {

// Collects the pairs of a scan.
class VectorPairSink final : public RawPairSink {
 public:
  void Add(std::string_view key, std::string_view value) override {
    pairs.push_back({std::string(key), std::string(value)});
  }
  void Clear() override { pairs.clear(); }

  std::vector<KeyValue> pairs;
};

// Runs RawKv::Scan() and replies with the pairs. It expects that a failed scan leaves none.
inline void StartScan(RawKv& raw, const store::RequestHeader& header, std::vector<RawRange> ranges,
                      RawScanOptions options, RawDone<std::vector<KeyValue>> done) {
  auto sink = std::make_unique<VectorPairSink>();
  std::vector<KeyValue>& pairs = sink->pairs;
  raw.Scan(header, std::move(ranges), options, std::move(sink),
           [&pairs, done = std::move(done)](RawReply<Done> reply) mutable {
             if (std::holds_alternative<Done>(reply)) return done(std::move(pairs));
             EXPECT_TRUE(pairs.empty()) << "a failed scan has left pairs in its sink";
             if (const auto* status = std::get_if<Status>(&reply)) return done(*status);
             done(std::get<store::RegionError>(std::move(reply)));
           });
}

// A fixture with three simulated stores, their raw APIs, and one region that covers all keys.
class RawStores : public store::testing::SimulatedStores {
 protected:
  void SetUp() override {
    store::testing::SimulatedStores::SetUp();
    if (IsSkipped()) return;
    Begin(1);
    for (std::size_t i = 0; i < kStores; ++i) {
      raw_[i] = std::make_unique<RawKv>(store(i), clock(i), RawLimits());
    }
    leader_ = AwaitLeaderOf(0);
  }
  std::string StartKeyOf(std::uint64_t /*number*/) const override { return ""; }

  RawKv& raw() { return *raw_[leader_]; }
  sim::SimClock& clock(std::size_t i) { return processes_[i].machine->clock(); }
  static store::RequestHeader Header() { return {.region = RegionOf(0)}; }

  // Holds a reply that arrives asynchronously.
  template <class T>
  struct PendingReply {
    std::optional<RawReply<T>> reply = {};
  };
  // Returns a callback that stores its reply in the given holder.
  template <class T>
  static RawDone<T> Into(const std::shared_ptr<PendingReply<T>>& response) {
    return [response](RawReply<T> reply) {
      EXPECT_FALSE(response->reply.has_value()) << "answered twice";
      response->reply = std::move(reply);
    };
  }
  template <class T>
  RawReply<T> Await(const std::shared_ptr<PendingReply<T>>& response) {
    EXPECT_TRUE(world_.RunUntil([&] { return response->reply.has_value(); }, Seconds(10)));
    return *response->reply;
  }
  template <class T>
  static std::string ErrorOf(const RawReply<T>& reply) {
    if (const auto* error = std::get_if<store::RegionError>(&reply)) return ToString(*error);
    if (const auto* status = std::get_if<Status>(&reply)) return status->ToString();
    return "none";
  }

  RawReply<Done> Put(std::vector<RawPair> pairs) {
    const auto response = std::make_shared<PendingReply<Done>>();
    raw().Put(Header(), std::move(pairs), Into(response));
    return Await(response);
  }
  void MustPut(std::string key, std::string value, std::uint64_t ttl_seconds = 0) {
    EXPECT_EQ("none", ErrorOf(Put({{std::move(key), std::move(value), ttl_seconds}})));
  }
  // Returns the value, "absent", or the error.
  std::string Get(std::string key) {
    const auto response = std::make_shared<PendingReply<std::optional<std::string>>>();
    raw().Get(Header(), std::move(key), Into(response));
    const auto reply = Await(response);
    const auto* value = std::get_if<std::optional<std::string>>(&reply);
    return value == nullptr ? ErrorOf(reply) : value->value_or("absent");
  }

  // Returns the pairs as "key=value", or the error.
  static std::vector<std::string> Show(const RawReply<std::vector<KeyValue>>& reply) {
    const auto* pairs = std::get_if<std::vector<KeyValue>>(&reply);
    if (pairs == nullptr) return {ErrorOf(reply)};
    std::vector<std::string> shown;
    for (const KeyValue& pair : *pairs) shown.push_back(pair.key + "=" + pair.value);
    return shown;
  }
  std::shared_ptr<PendingReply<std::vector<KeyValue>>> Scan(
      std::vector<RawRange> ranges, RawScanOptions options,
      const store::RequestHeader& header = Header()) {
    auto response = std::make_shared<PendingReply<std::vector<KeyValue>>>();
    StartScan(raw(), header, std::move(ranges), options, Into(response));
    return response;
  }

  std::unique_ptr<RawKv> raw_[kStores];
  std::size_t leader_ = 0;
};

}  // namespace rutile::kv::testing
