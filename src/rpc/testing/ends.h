#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "rpc/testing/grpc_channel.h"
#include "rpc/testing/grpc_server.h"
#include "rpc/testing/server_testing.h"

namespace rutile::rpc {

// Selects the implementations at the two ends of a test connection: Rutile's at both, or the gRPC
// library as the server or as the client.
enum class Ends { kOurs, kTheirServer, kTheirClient };

// The thread sanitizer cannot see into a library that was built without it.
#if defined(RUTILE_THREAD_SANITIZER)
inline const auto kAllEnds = ::testing::Values(Ends::kOurs);
#else
inline const auto kAllEnds = ::testing::Values(Ends::kOurs, Ends::kTheirServer, Ends::kTheirClient);
#endif

inline std::string EndsName(const ::testing::TestParamInfo<Ends>& info) {
  switch (info.param) {
    case Ends::kOurs: return "Ours";
    case Ends::kTheirServer: return "TheirServer";
    case Ends::kTheirClient: return "TheirClient";
  }
  return "";
}

inline std::unique_ptr<Server> StartLocal(Ends ends, Methods methods, ServerOptions options) {
  if (ends != Ends::kTheirServer) return StartLocal(std::move(methods), std::move(options));
  options.listen = "127.0.0.1:0";
  return StartGrpcServer(options, std::move(methods)).value();
}

// Returns a channel to `server`, with the client implementation that `ends` selects.
inline std::unique_ptr<transport::Channel> ConnectLocal(Ends ends, const Server& server) {
  const std::string address = LocalAddress(server);
  return ends == Ends::kTheirClient ? NewGrpcChannel(address) : NewChannel(address);
}

}  // namespace rutile::rpc
