#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "api/pd/placement_service.h"
#include "api/testing/node_testing.h"
#include "proto/pdpb.pb.h"

// Helpers for the tests of placement's services.
namespace rutile::rpc {

// Serves a node's placement service on a local port, with a channel to it.
struct PlacementServer {
  explicit PlacementServer(TestNode& node) : cluster(node.placement().cluster()) {
    Methods methods;
    RegisterPlacementService(node.placement(), node.clock(), &methods);
    server = StartLocal(std::move(methods));
    channel = NewChannel(LocalAddress(*server));
  }
  ~PlacementServer() {
    channel.reset();
    server->Stop(Seconds(60));
  }

  // Makes a call that must succeed, and checks the cluster ID in its response.
  template <class Response, class Request>
  Response Call(const std::string& method, const Request& request) {
    Response response;
    const Status status = CallAndWait(*channel, method, request, &response);
    EXPECT_TRUE(status.ok()) << method << ": " << status.ToString();
    EXPECT_EQ(response.header().cluster_id(), cluster.value()) << method;
    return response;
  }
  // Makes a call that must fail, and returns its error.
  template <class Response, class Request>
  Status Refusal(const std::string& method, const Request& request) {
    Response response;
    Status status = CallAndWait(*channel, method, request, &response);
    EXPECT_FALSE(status.ok()) << method;
    return status;
  }

  const ClusterId cluster;
  std::unique_ptr<Server> server;
  std::unique_ptr<transport::Channel> channel;
};

// A running cluster of one node.
struct OneNode {
  OneNode() { node.AwaitLeaders(); }

  LocalNet net;
  TestNode node{node::ClusterSpec::Single("n1", "127.0.0.1:20160", "t"), "n1", net};
  PlacementServer server{node};
};

// The client's end of a stream that receives messages of type Response.
template <class Response>
class StreamClient {
 public:
  StreamClient(transport::Channel& channel, const std::string& method)
      : sender_(channel.OpenStream(method, Response::default_instance(),
                                   std::make_unique<Handler>(side_))) {}

  void Send(const transport::Message& message) { sender_->Send(message); }
  void HalfClose() { sender_->Finish(Status()); }
  Response Take() { return side_->received.Take(); }
  Status TakeEnd() { return side_->end.Take(); }

 private:
  struct Side {
    Inbox<Response> received;
    Inbox<Status> end;
  };
  class Handler final : public transport::TypedStreamHandler<Response> {
   public:
    explicit Handler(std::shared_ptr<Side> side) : side_(std::move(side)) {}
    void OnTyped(const Response& response) override { side_->received.Put(response); }
    void OnClosed(const Status& status) override { side_->end.Put(status); }

   private:
    const std::shared_ptr<Side> side_;
  };

  const std::shared_ptr<Side> side_ = std::make_shared<Side>();
  const std::shared_ptr<transport::StreamSender> sender_;
};

class TsoClient : public StreamClient<pdpb::TsoResponse> {
 public:
  explicit TsoClient(transport::Channel& channel) : StreamClient(channel, "/pdpb.PD/Tso") {}

  void Ask(std::uint32_t count) {
    pdpb::TsoRequest request;
    request.set_count(count);
    Send(request);
  }
};

}  // namespace rutile::rpc
