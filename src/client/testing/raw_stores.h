#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "client/channel.h"
#include "client/testing/strict_placement.h"
#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {

// A fake cluster for raw key tests. It has two regions, split at "m", on stores "s1" and "s2". Like
// real stores, they limit the size of writes and of responses. Not thread-safe.
class RawStores {
 public:
  std::map<std::string, std::string> data = {};
  std::size_t max_entry_bytes = 8u << 20;
  std::size_t max_response_bytes = 64u << 20;
  std::uint32_t max_scan_pairs = 100'000;
  // A log of the requests. Each entry is "too large", or the method with the number of pairs that
  // were requested or written, as in "RawScan 16".
  std::vector<std::string> calls = {};
  std::size_t largest_response = 0;
  // The outcomes of the next calls, in order. A call whose outcome is OK is served normally.
  std::deque<Status> outcomes = {};

  StrictPlacement placement = {};

  Connect Connector() {
    return [this](const std::string& address) {
      return std::make_unique<FakeChannel>(*this, address);
    };
  }

 private:
  class FakeChannel final : public Channel {
   public:
    FakeChannel(RawStores& stores, std::string address)
        : stores_(stores), address_(std::move(address)) {}
    void Call(std::string method, std::string request, Duration, Callback done) override {
      const std::string name = method.substr(method.rfind('/') + 1);
      if (!method.starts_with("/pdpb.PD/")) return stores_.Serve(name, request, done);
      if (stores_.placement.Intercept(address_, method, request, done)) return;
      ServePlacement(name, request, done);
    }

   private:
    RawStores& stores_;
    const std::string address_;
  };

  static void FillRegion(bool is_upper, metapb::Region* region) {
    region->set_id(is_upper ? 2 : 1);
    if (is_upper) region->set_start_key("m");
    if (!is_upper) region->set_end_key("m");
    metapb::Peer* peer = region->add_peers();
    peer->set_id(is_upper ? 12 : 11);
    peer->set_store_id(is_upper ? 2 : 1);
  }
  static void ServePlacement(const std::string& name, const std::string& bytes,
                             const Channel::Callback& done) {
    if (name == "GetStore") {
      pdpb::GetStoreRequest request;
      EXPECT_TRUE(request.ParseFromString(bytes));
      pdpb::GetStoreResponse response;
      response.mutable_store()->set_address("s" + std::to_string(request.store_id()));
      return done({}, response.SerializeAsString());
    }
    pdpb::GetRegionRequest request;
    EXPECT_TRUE(request.ParseFromString(bytes));
    pdpb::GetRegionResponse response;
    const bool is_upper = name == "GetRegion" && request.region_key() >= "m";
    FillRegion(is_upper, response.mutable_region());
    *response.mutable_leader() = response.region().peers(0);
    done({}, response.SerializeAsString());
  }

  void Serve(const std::string& name, const std::string& bytes, const Channel::Callback& done) {
    if (!outcomes.empty()) {
      const Status outcome = outcomes.front();
      outcomes.pop_front();
      if (!outcome.ok()) return done(outcome, {});
    }
    if (name == "RawScan") {
      Respond<kvrpcpb::RawScanRequest, kvrpcpb::RawScanResponse>(name, bytes, done);
    } else if (name == "RawBatchGet") {
      Respond<kvrpcpb::RawBatchGetRequest, kvrpcpb::RawBatchGetResponse>(name, bytes, done);
    } else if (name == "RawBatchPut") {
      Respond<kvrpcpb::RawBatchPutRequest, kvrpcpb::RawBatchPutResponse>(name, bytes, done);
    } else {
      ASSERT_EQ(name, "RawBatchDelete");
      Respond<kvrpcpb::RawBatchDeleteRequest, kvrpcpb::RawBatchDeleteResponse>(name, bytes, done);
    }
  }

  template <class Request, class Response>
  void Respond(const std::string& name, const std::string& bytes, const Channel::Callback& done) {
    Request request;
    ASSERT_TRUE(request.ParseFromString(bytes));
    Response response;
    const std::size_t pairs = Execute(request, bytes.size(), &response);
    const std::string encoded = response.SerializeAsString();
    if (encoded.size() > max_response_bytes) {
      calls.emplace_back("too large");
      return done(Status(Code::kResourceExhausted, "the message is too large"), {});
    }
    largest_response = std::max(largest_response, encoded.size());
    calls.push_back(response.has_region_error() ? "too large" : name + " " + std::to_string(pairs));
    done({}, encoded);
  }

  std::size_t Execute(const kvrpcpb::RawScanRequest& request, std::size_t /*bytes*/,
                      kvrpcpb::RawScanResponse* response) const {
    if (request.limit() > max_scan_pairs) {
      response->add_kvs()->mutable_error()->set_abort("a scan of too many pairs");
      return request.limit();
    }
    const bool is_upper = request.context().region_id() == 2;
    const auto add = [&](const auto& pair) {
      kvrpcpb::KvPair* added = response->add_kvs();
      added->set_key(pair.first);
      if (!request.key_only()) added->set_value(pair.second);
    };
    const auto is_full = [&] { return response->kvs_size() == static_cast<int>(request.limit()); };
    if (request.reverse()) {
      // In TiKV, an empty start key is the lowest key, even in a reverse scan.
      auto it = data.lower_bound(request.start_key());
      while (it != data.begin() && !is_full() && (--it)->first >= request.end_key() &&
             (it->first >= "m") == is_upper) {
        add(*it);
      }
      return request.limit();
    }
    for (auto it = data.lower_bound(request.start_key()); it != data.end() && !is_full(); ++it) {
      if (!request.end_key().empty() && it->first >= request.end_key()) break;
      if ((it->first >= "m") != is_upper) break;
      add(*it);
    }
    return request.limit();
  }
  std::size_t Execute(const kvrpcpb::RawBatchGetRequest& request, std::size_t /*bytes*/,
                      kvrpcpb::RawBatchGetResponse* response) const {
    for (const std::string& key : request.keys()) {
      EXPECT_EQ(key >= "m", request.context().region_id() == 2);
      const auto found = data.find(key);
      if (found == data.end()) continue;
      kvrpcpb::KvPair* pair = response->add_pairs();
      pair->set_key(key);
      pair->set_value(found->second);
    }
    return static_cast<std::size_t>(request.keys_size());
  }
  template <class Response>
  bool CheckEntrySize(std::size_t bytes, Response* response) const {
    if (bytes > max_entry_bytes) {
      response->mutable_region_error()->set_message("the entry is too large");
      response->mutable_region_error()->mutable_raft_entry_too_large()->set_entry_size(bytes);
    }
    return bytes <= max_entry_bytes;
  }
  std::size_t Execute(const kvrpcpb::RawBatchPutRequest& request, std::size_t bytes,
                      kvrpcpb::RawBatchPutResponse* response) {
    if (!CheckEntrySize(bytes, response)) return 0;
    for (const kvrpcpb::KvPair& pair : request.pairs()) {
      EXPECT_EQ(pair.key() >= "m", request.context().region_id() == 2);
      data[pair.key()] = pair.value();
    }
    return static_cast<std::size_t>(request.pairs_size());
  }
  std::size_t Execute(const kvrpcpb::RawBatchDeleteRequest& request, std::size_t bytes,
                      kvrpcpb::RawBatchDeleteResponse* response) {
    if (!CheckEntrySize(bytes, response)) return 0;
    for (const std::string& key : request.keys()) data.erase(key);
    return static_cast<std::size_t>(request.keys_size());
  }
};

}  // namespace rutile::client
