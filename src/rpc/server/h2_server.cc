#include "rpc/server/h2_server.h"

#include <unistd.h>

#include <cstddef>
#include <future>
#include <set>
#include <string>
#include <utility>

#include "base/check.h"
#include "env/posix/posix_clock.h"
#include "rpc/server/listener.h"
#include "rpc/server/server_connection.h"

namespace rutile::rpc {

namespace {

// The connections of one event loop. After construction, only the loop's owner may use it.
class ConnectionShard {
 public:
  ConnectionShard(ServerShared& shared, posix::EventLoop& loop)
      : shared_(shared), loop_(loop), forwarder_(shared.options.forward, loop) {}

  posix::EventLoop& loop() { return loop_; }
  void AddConnection(int fd, std::string peer, ConnectionLimit::Admission admission);
  void AddHeartbeatConnection(transport::AcceptedSocket socket);
  // The next three functions are the steps of H2Server::Stop(), in order.
  void StopAccepting() {
    for (const auto& connection : CopyConnections()) connection->GoAway();
    StopCalls(false);
  }
  void StopCalls(bool abandon) {
    for (const auto& connection : CopyConnections()) connection->StopCalls(abandon);
  }
  void CloseAll() {
    for (const auto& connection : CopyConnections()) connection->Close(ServerIsStopping());
    forwarder_.Close();
  }
  bool empty() const { return open_.empty(); }

 private:
  ServerConnection& NewConnection(ConnectionLimit::Admission admission, bool carries_heartbeats) {
    const auto connection = std::make_shared<ServerConnection>(
        shared_, forwarder_, loop_, admission,
        [this](const std::shared_ptr<ServerConnection>& lost) { open_.erase(lost); },
        carries_heartbeats);
    open_.insert(connection);
    return *connection;
  }
  std::vector<std::shared_ptr<ServerConnection>> CopyConnections() const {
    return {open_.begin(), open_.end()};
  }

  ServerShared& shared_;
  posix::EventLoop& loop_;
  Forwarder forwarder_;
  std::set<std::shared_ptr<ServerConnection>> open_;
};

void ConnectionShard::AddConnection(int fd, std::string peer,
                                    ConnectionLimit::Admission admission) {
  ServerConnection& connection = NewConnection(admission, /*carries_heartbeats=*/false);
  connection.Begin(fd, std::move(peer));
  if (shared_.stopping.load(std::memory_order_relaxed)) connection.Close(ServerIsStopping());
}

void ConnectionShard::AddHeartbeatConnection(transport::AcceptedSocket socket) {
  ServerConnection& connection =
      NewConnection(ConnectionLimit::Admission::kNodesOnly, /*carries_heartbeats=*/true);
  connection.TakeOver(std::move(socket));
  connection.CloseIfUnused();
  if (shared_.stopping.load(std::memory_order_relaxed)) connection.Close(ServerIsStopping());
}

// The gRPC server. The listener runs on the first loop and distributes connections over all loops.
class H2Server final : public Server {
 public:
  H2Server(const ServerOptions& options, Methods methods,
           const std::vector<posix::EventLoop*>& loops, posix::EventLoop* heartbeat_loop)
      : shared_(options, std::move(methods)), client_shards_(loops.size()) {
    if (options.idle_memory != nullptr) {
      options.idle_memory->AddLender(shared_.requests);
      options.idle_memory->AddDebtor(shared_.unsent, 2 * options.drop_unsent_bytes);
    }
    for (posix::EventLoop* loop : loops) {
      shards_.push_back(std::make_unique<ConnectionShard>(shared_, *loop));
    }
    if (heartbeat_loop == nullptr) return;
    shards_.push_back(std::make_unique<ConnectionShard>(shared_, *heartbeat_loop));
    shared_.move_heartbeats = [shard = shards_.back().get()](transport::AcceptedSocket socket) {
      shard->loop().Post([shard, moved = std::move(socket)]() mutable {
        shard->AddHeartbeatConnection(std::move(moved));
      });
    };
  }
  ~H2Server() override { Stop(Duration::zero()); }

  Status Start() {
    RUTILE_ASSIGN_OR_RETURN(
        listener_, Listener::Start(
                       shared_.options.listen, shards_[0]->loop(),
                       [this](int fd, std::string peer) { AssignConnection(fd, std::move(peer)); },
                       shared_.options.log));
    return Status();
  }

  std::uint16_t port() const override { return listener_->port(); }

  void Stop(Duration grace) override {
    if (listener_ == nullptr || stopped_) return;
    stopped_ = true;
    shared_.stopping.store(true, std::memory_order_relaxed);
    RunOnLoop(*shards_[0], [this](ConnectionShard&) { listener_->Close(); });
    RunOnAllLoops([](ConnectionShard& shard) { shard.StopAccepting(); });
    shared_.calls.WaitUntilEmpty(grace);
    RunOnAllLoops([](ConnectionShard& shard) { shard.StopCalls(true); });
    RunOnAllLoops([](ConnectionShard& shard) { shard.CloseAll(); });
    // Connections close at the end of the loop iteration, after writing their pending output. This
    // empty step waits for that.
    RunOnAllLoops([](ConnectionShard&) {});
    for (const auto& shard : shards_) RUTILE_CHECK(shard->empty(), "a connection did not close");
  }

 private:
  using Step = std::function<void(ConnectionShard&)>;

  void AssignConnection(int fd, std::string peer) {
    const ConnectionLimit::Admission admission =
        shared_.connections.Enter(peer, posix::PosixClock().Now());
    if (admission == ConnectionLimit::Admission::kNone) {
      ::close(fd);
      return;
    }
    ConnectionShard& shard = *shards_[next_shard_++ % client_shards_];
    if (&shard == shards_[0].get()) return shard.AddConnection(fd, std::move(peer), admission);
    shard.loop().Post([&shard, fd, admission, peer = std::move(peer)]() mutable {
      shard.AddConnection(fd, std::move(peer), admission);
    });
  }

  // Runs `step` on the shard's loop, and returns when that loop iteration has ended.
  static void RunOnLoop(ConnectionShard& shard, const Step& step) {
    class Latch final : public posix::EventLoop::Flusher {
     public:
      void Flush() override { done.set_value(); }
      std::promise<void> done;
    };
    const auto latch = std::make_shared<Latch>();
    std::future<void> done = latch->done.get_future();
    shard.loop().Post([&shard, &step, latch] {
      step(shard);
      shard.loop().FlushLater(latch);
    });
    done.wait();
  }
  void RunOnAllLoops(const Step& step) {
    for (const auto& shard : shards_) RunOnLoop(*shard, step);
  }

  ServerShared shared_;
  const std::size_t client_shards_;  // The shard for heartbeats, if any, follows these.
  std::vector<std::unique_ptr<ConnectionShard>> shards_;
  std::unique_ptr<Listener> listener_;
  std::size_t next_shard_ = 0;  // Used only on the first loop.
  bool stopped_ = false;
};

}  // namespace

Result<std::unique_ptr<Server>> StartH2Server(const ServerOptions& options, Methods methods,
                                              const std::vector<posix::EventLoop*>& loops,
                                              posix::EventLoop* heartbeat_loop) {
  RUTILE_CHECK(!loops.empty(), "a server needs at least one event loop");
  auto server = std::make_unique<H2Server>(options, std::move(methods), loops, heartbeat_loop);
  RUTILE_RETURN_IF_ERROR(server->Start());
  return std::unique_ptr<Server>(std::move(server));
}

}  // namespace rutile::rpc
