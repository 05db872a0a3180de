#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "client/testing/fake_stores.h"
#include "client/watch/new_watch.h"
#include "proto/cdcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {

// A change feed stream that records its requests, and delivers the messages that a test scripts.
// Like the real transport, it holds them back while the handler wants no input.
class ScriptedStream final : public transport::StreamSender {
 public:
  ScriptedStream(std::string to, std::string call,
                 std::unique_ptr<transport::StreamHandler> handler)
      : address(std::move(to)), method(std::move(call)), handler_(std::move(handler)) {}

  std::size_t Send(const transport::Message& message) override {
    if (is_open()) requests.push_back(static_cast<const cdcpb::ChangeDataRequest&>(message));
    return 0;
  }
  void Finish(Status status) override {
    if (is_open()) std::exchange(handler_, nullptr)->OnClosed(status);
  }
  void RequestResume() override {
    is_paused_ = false;
    Flush();
  }

  void Deliver(cdcpb::ChangeDataEvent message) {
    unread.push_back(std::move(message));
    Flush();
  }
  bool is_open() const { return handler_ != nullptr; }

  const std::string address;
  const std::string method;
  std::vector<cdcpb::ChangeDataRequest> requests;
  std::deque<cdcpb::ChangeDataEvent> unread;

 private:
  void Flush() {
    for (; is_open() && !is_paused_ && !unread.empty(); unread.pop_front()) {
      handler_->OnMessage(unread.front());
      is_paused_ = !handler_->wants_input();
    }
  }

  std::unique_ptr<transport::StreamHandler> handler_;
  bool is_paused_ = false;
};

// Answers one registration.
struct ScriptedRegistration {
  void Send(const cdcpb::Event& content) const {
    cdcpb::ChangeDataEvent message;
    cdcpb::Event& event = *message.add_events() = content;
    event.set_region_id(request.region_id());
    event.set_request_id(request.request_id());
    stream->Deliver(std::move(message));
  }
  void Send(const cdcpb::Event::Row& row) const {
    cdcpb::Event event;
    *event.mutable_entries()->add_entries() = row;
    Send(event);
  }
  void Send(const cdcpb::Error& error) const {
    cdcpb::Event event;
    *event.mutable_error() = error;
    Send(event);
  }
  void Initialize() const {
    cdcpb::Event::Row row;
    row.set_type(cdcpb::Event::INITIALIZED);
    Send(row);
  }
  void Resolve(std::uint64_t ts) const {
    cdcpb::ChangeDataEvent message;
    message.mutable_resolved_ts()->add_regions(request.region_id());
    message.mutable_resolved_ts()->set_ts(ts);
    stream->Deliver(std::move(message));
  }
  bool is_deregistered() const {
    return std::ranges::any_of(stream->requests, [this](const cdcpb::ChangeDataRequest& other) {
      return other.has_deregister() && other.request_id() == request.request_id();
    });
  }

  std::shared_ptr<ScriptedStream> stream = {};
  cdcpb::ChangeDataRequest request = {};
};

// Adds ScanRegions and change feed streams to FakeStores. Not thread-safe.
class ScriptedFeeds {
 public:
  explicit ScriptedFeeds(FakeStores& stores) : stores_(stores) {}

  std::vector<metapb::Region> regions = {};  // What placement reports. The first peers lead.
  std::vector<std::shared_ptr<ScriptedStream>> streams = {};
  bool is_tikv = false;  // Streams send no hello, and placement lacks Rutile's calls.
  std::string raw_get_error = "storage: V2, request: V1";  // It reveals TiKV's API version.
  bool is_api_v2 = false;

  Connect Connector() {
    return [this](const std::string& address) {
      return std::make_unique<ScanningChannel>(*this, stores_.Connector()(address));
    };
  }
  OpenStream Opener() {
    return [this](const std::string& address, const std::string& method, const transport::Message&,
                  std::unique_ptr<transport::StreamHandler> handler) {
      auto stream = std::make_shared<ScriptedStream>(address, method, std::move(handler));
      streams.push_back(stream);
      cdcpb::ChangeDataEvent hello;
      hello.mutable_hello()->set_is_api_v2(is_api_v2);
      if (!is_tikv) stream->Deliver(std::move(hello));
      return stream;
    };
  }
  // Returns the newest registration of a region. Its stream is null if there has been none.
  ScriptedRegistration Latest(std::uint64_t region) const {
    ScriptedRegistration latest;
    for (const auto& stream : streams) {
      for (const cdcpb::ChangeDataRequest& request : stream->requests) {
        if (request.region_id() == region && !request.has_deregister()) latest = {stream, request};
      }
    }
    return latest;
  }

 private:
  class ScanningChannel final : public Channel {
   public:
    ScanningChannel(const ScriptedFeeds& feeds, std::unique_ptr<Channel> others)
        : feeds_(feeds), others_(std::move(others)) {}
    void Call(std::string method, std::string bytes, Duration timeout, Callback done) override {
      if (method == "/rutile.Node/ListRegions") {
        const Status unknown(Code::kUnimplemented, "unknown service rutile.Node");
        return done(feeds_.is_tikv ? unknown : Status(), {});
      }
      if (method == "/tikvpb.Tikv/RawGet") {
        kvrpcpb::RawGetResponse response;
        response.set_error(feeds_.raw_get_error);
        return done({}, response.SerializeAsString());
      }
      if (method != "/pdpb.PD/ScanRegions") {
        return others_->Call(std::move(method), std::move(bytes), timeout, std::move(done));
      }
      pdpb::ScanRegionsRequest request;
      EXPECT_TRUE(request.ParseFromString(bytes));
      const KeyRange range{.lower = request.start_key(), .upper = request.end_key()};
      pdpb::ScanRegionsResponse response;
      response.mutable_header()->set_cluster_id(StrictPlacement::kCluster);
      for (const metapb::Region& region : feeds_.regions) {
        if (range.Intersect({region.start_key(), region.end_key()}).empty()) continue;
        pdpb::Region& found = *response.add_regions();
        *found.mutable_region() = region;
        *found.mutable_leader() = region.peers(0);
      }
      done({}, response.SerializeAsString());
    }

   private:
    const ScriptedFeeds& feeds_;
    const std::unique_ptr<Channel> others_;
  };

  FakeStores& stores_;
};

}  // namespace rutile::client
