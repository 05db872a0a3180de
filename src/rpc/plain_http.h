#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/task.h"
#include "env/env.h"
#include "rpc/guard.h"

namespace rutile::node {
class Node;
}

namespace rutile::rpc {

// The placement driver's routes (AddPdRoutes) on the clients' port, where TiDB and its tools look
// for them. Requests and answers are whole messages of HTTP/1.1; the server carries them.
//
// Under access control they are for users only. Safe from any thread.
class PlainHttp {
 public:
  static constexpr std::size_t kMaxRequestBytes = std::size_t{1} << 20;

  // The routes run on `executor`, and may block it. Shut it down before this goes.
  PlainHttp(node::Node& node, Guard& guard, Executor& executor, bool is_encrypted);
  ~PlainHttp();

  // `done` runs on any thread. A token is taken from the request.
  void Answer(std::string request, Credentials credentials, UniqueFunction<void(std::string)> done);

  // Whether a request has come whole, or is too large to wait for.
  static bool CanBeAnswered(std::string_view request);
  // For a request that has come by HTTP/2: as one of HTTP/1.1, and its answer's status and body.
  static std::string Compose(std::string_view method, std::string_view target,
                             std::string_view token, std::string_view body);
  static std::pair<int, std::string_view> TakeApart(std::string_view answer);

 private:
  class Router;

  Executor& executor_;
  const std::unique_ptr<Router> router_;
  std::atomic<std::size_t> waiting_ = 0;
};

}  // namespace rutile::rpc
