#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "bench/load/h2_client.h"
#include "bench/load/routes.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::bench {

// A minimal transactional client for a stable cluster. It assumes that leaders do not move, never
// retries, and exits with a message on any error.
//
// Not thread-safe: used on the thread that calls H2Client::Poll.
class TxnSession final : private H2StreamEvents {
 public:
  TxnSession(H2Client& client, const std::string& endpoint)
      : client_(client), routes_(client, {endpoint}) {}

  // Loads the routes and opens the TSO stream.
  Status Connect();
  // Requests a timestamp. Requests that are made between two polls share one TSO message.
  void GetTimestamp(std::function<void(std::uint64_t)> done);
  std::uint64_t AwaitTimestamp();

  // Fills in the request's context and sends it to the leader of `key`.
  template <class Response, class Request, class Done>
  void Call(std::string_view path, const std::string& key, Request& request, Done done) {
    H2Peer& leader = RouteToLeader(key, request.mutable_context());
    leader.Call(path, request.SerializeAsString(),
                [path, done = std::move(done)](const Status& status, std::string_view bytes) {
                  // Parse into an arena. Otherwise the thousands of pairs of a scan would cost the
                  // client as much as they cost the server.
                  google::protobuf::Arena arena;
                  Response& response = *google::protobuf::Arena::CreateMessage<Response>(&arena);
                  Check(path, status);
                  CheckParsed(
                      path, response.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
                  if (response.has_region_error()) Fail(path, response.region_error().message());
                  done(response);
                });
  }

  // Polls the client until `is_done` returns true.
  void Await(const std::function<bool()>& is_done);
  // Prints the error and exits.
  [[noreturn]] static void Fail(std::string_view what, const std::string& why);

 private:
  void OnMessage(std::string_view message) override;
  void OnClosed(const Status& status) override;
  H2Peer& RouteToLeader(const std::string& key, kvrpcpb::Context* context);
  static void Check(std::string_view path, const Status& status);
  static void CheckParsed(std::string_view path, bool parsed);
  void SendTso();

  H2Client& client_;
  Routes routes_;
  H2Stream tso_;
  std::vector<std::function<void(std::uint64_t)>> unsent_;  // Await the next TSO message.
  // The callbacks of each TSO message in flight, oldest first.
  std::deque<std::vector<std::function<void(std::uint64_t)>>> in_flight_;
};

}  // namespace rutile::bench
