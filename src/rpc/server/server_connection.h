#pragma once

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "base/quota.h"
#include "base/status.h"
#include "rpc/server/connection_limit.h"
#include "rpc/server/forwarder.h"
#include "rpc/server/request_memory.h"
#include "rpc/server/server.h"
#include "rpc/services/methods.h"
#include "transport/h2/h2_connection.h"

namespace rutile::rpc {

inline Status ServerIsStopping() { return Status(Code::kUnavailable, "the server is stopping"); }

// The unary calls that wait for their answers.
class OpenCalls {
 public:
  void Add() {
    const std::lock_guard lock(mutex_);
    ++count_;
  }
  void Remove() {
    const std::lock_guard lock(mutex_);
    if (--count_ == 0) none_.notify_all();
  }
  void WaitForNone(Duration most) {
    std::unique_lock lock(mutex_);
    none_.wait_for(lock, most, [this] { return count_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  std::size_t count_ = 0;  // Guarded by mutex_.
};

// What the calls of one server share. Lives until the server has stopped.
struct ServerShared {
  ServerShared(const ServerOptions& options_in, Methods methods_in)
      : options(options_in),
        methods(std::move(methods_in)),
        connections(options.max_connections, options.log, options.metrics),
        unsent(std::make_shared<MemoryQuota>(options.unsent_bytes)),
        put_off(options.put_off_bytes),
        requests(std::make_shared<MemoryQuota>(options.request_bytes)) {}

  const ServerOptions options;
  const Methods methods;
  OpenCalls calls;
  ConnectionLimit connections;
  const std::shared_ptr<MemoryQuota> unsent;    // Answers that their clients have not taken.
  MemoryQuota put_off;                          // Requests that wait for these clients.
  const std::shared_ptr<MemoryQuota> requests;  // See RequestMemory.
  std::atomic<bool> stopping{false};
};

class ServerStream;

// The connection of a client, or of another node. Owner of its loop.
class ServerConnection final : public transport::H2Connection {
 public:
  using Lost = std::function<void(const std::shared_ptr<ServerConnection>& connection)>;

  // `forwarder` is of the same loop, and outlives the connection.
  ServerConnection(ServerShared& shared, Forwarder& forwarder, posix::EventLoop& loop,
                   ConnectionLimit::Room room, Lost lost);

  // Serves `fd`.
  void Begin(int fd, std::string peer);
  // Ends calls because the server stops: streams at once, unary calls when `abandon`.
  void StopCalls(bool abandon);

  ServerShared& shared() { return shared_; }
  Forwarder& forwarder() { return forwarder_; }
  // Only nodes are served here: clients have taken all the room there is for them.
  bool is_for_nodes() const { return room_ == ConnectionLimit::Room::kForNodes; }

  // Whether a further call is carried out now. Not while a lot of answers wait for this client:
  // nobody knows how large the next one is.
  bool HasRoom() const;
  // Returns whether a response of `bytes` may be queued, or must be dropped to save the node.
  bool MayQueue(std::size_t bytes) const;
  const std::shared_ptr<RequestMemory>& request_memory() const { return request_memory_; }
  // Carries out `stream`'s call when there is room.
  void PutOff(std::weak_ptr<ServerStream> stream) { put_off_.push_back(std::move(stream)); }

 private:
  std::shared_ptr<transport::H2Stream> OnStream() override;
  void OnHttp1(transport::AcceptedSocket socket) override;
  void OnFlushed() override;
  void OnLost(const Status& why) override;

  ServerShared& shared_;
  Forwarder& forwarder_;
  const ConnectionLimit::Room room_;
  const Lost lost_;
  const std::shared_ptr<RequestMemory> request_memory_;
  std::deque<std::weak_ptr<ServerStream>> put_off_;
  // The socket has moved to the HTTP server, together with its place in the connection limit.
  bool is_released_ = false;
};

}  // namespace rutile::rpc
