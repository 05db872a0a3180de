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
#include "transport/h2/listen_address.h"

namespace rutile::rpc {

namespace {

// The connections of one loop. Owner only, apart from its construction.
class Connections {
 public:
  Connections(ServerShared& shared, posix::EventLoop& loop)
      : shared_(shared), loop_(loop), forwarder_(shared.options.forward, loop) {}

  posix::EventLoop& loop() { return loop_; }
  void Take(int fd, std::string peer, ConnectionLimit::Room room);
  // In the steps of a server's stop.
  void RefuseMore() {
    for (const auto& connection : All()) connection->GoAway();
    StopCalls(false);
  }
  void StopCalls(bool abandon) {
    for (const auto& connection : All()) connection->StopCalls(abandon);
  }
  void CloseAll() {
    for (const auto& connection : All()) connection->Close(ServerIsStopping());
    forwarder_.Close();
  }
  bool empty() const { return open_.empty(); }

 private:
  std::vector<std::shared_ptr<ServerConnection>> All() const {
    return {open_.begin(), open_.end()};
  }

  ServerShared& shared_;
  posix::EventLoop& loop_;
  Forwarder forwarder_;
  std::set<std::shared_ptr<ServerConnection>> open_;
};

void Connections::Take(int fd, std::string peer, ConnectionLimit::Room room) {
  auto connection = std::make_shared<ServerConnection>(
      shared_, forwarder_, loop_, room,
      [this](const std::shared_ptr<ServerConnection>& lost) { open_.erase(lost); });
  open_.insert(connection);
  connection->Begin(fd, std::move(peer));
  if (shared_.stopping.load(std::memory_order_relaxed)) connection->Close(ServerIsStopping());
}

class H2Server final : public Server {
 public:
  H2Server(const ServerOptions& options, Methods methods,
           const std::vector<posix::EventLoop*>& loops)
      : shared_(options, std::move(methods)) {
    for (posix::EventLoop* loop : loops) {
      shards_.push_back(std::make_unique<Connections>(shared_, *loop));
    }
  }
  ~H2Server() override { Stop(Duration::zero()); }

  Status Start() {
    RUTILE_ASSIGN_OR_RETURN(
        listener_,
        Listener::Start(
            shared_.options.listen, shards_[0]->loop(),
            [this](int fd, std::string peer) { Deal(fd, std::move(peer)); }, shared_.options.log));
    return Status();
  }

  std::uint16_t port() const override { return listener_->port(); }

  void Stop(Duration grace) override {
    if (listener_ == nullptr || stopped_) return;
    stopped_ = true;
    shared_.stopping.store(true, std::memory_order_relaxed);
    OnLoop(*shards_[0], [this](Connections&) { listener_->Close(); });
    OnAllLoops([](Connections& shard) { shard.RefuseMore(); });
    shared_.calls.WaitForNone(grace);
    OnAllLoops([](Connections& shard) { shard.StopCalls(true); });
    OnAllLoops([](Connections& shard) { shard.CloseAll(); });
    // Connections end at the end of that round. What they still had to say is on its way.
    OnAllLoops([](Connections&) {});
    for (const auto& shard : shards_) RUTILE_CHECK(shard->empty(), "a connection did not close");
  }

 private:
  using Step = std::function<void(Connections&)>;

  void Deal(int fd, std::string peer) {
    const ConnectionLimit::Room room = shared_.connections.Enter(peer, posix::PosixClock().Now());
    if (room == ConnectionLimit::Room::kNone) {
      ::close(fd);
      return;
    }
    Connections& shard = *shards_[next_++ % shards_.size()];
    if (&shard == shards_[0].get()) return shard.Take(fd, std::move(peer), room);
    shard.loop().Post([&shard, fd, room, peer = std::move(peer)]() mutable {
      shard.Take(fd, std::move(peer), room);
    });
  }

  // Runs `step` as the owner of the loop, and returns when its round is over.
  static void OnLoop(Connections& shard, const Step& step) {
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
  void OnAllLoops(const Step& step) {
    for (const auto& shard : shards_) OnLoop(*shard, step);
  }

  ServerShared shared_;
  std::vector<std::unique_ptr<Connections>> shards_;
  std::unique_ptr<Listener> listener_;
  std::size_t next_ = 0;  // Owner of the first loop.
  bool stopped_ = false;
};

}  // namespace

Result<std::unique_ptr<Server>> StartH2Server(const ServerOptions& options, Methods methods,
                                              const std::vector<posix::EventLoop*>& loops) {
  RUTILE_CHECK(!loops.empty(), "a server needs a loop");
  RUTILE_RETURN_IF_ERROR(transport::CheckListenAddress(options.listen));
  auto server = std::make_unique<H2Server>(options, std::move(methods), loops);
  RUTILE_RETURN_IF_ERROR(server->Start());
  return std::unique_ptr<Server>(std::move(server));
}

}  // namespace rutile::rpc
