#include "sim/cluster/client_network.h"

#include <google/protobuf/message_lite.h>

#include <memory>
#include <utility>
#include <variant>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/random.h"
#include "base/time.h"
#include "rpc/dispatch/methods.h"

namespace rutile::sim {
namespace {

// A call that a client is waiting for. The first result, a response or the timeout, completes it.
class PendingCall {
 public:
  explicit PendingCall(client::Channel::Callback done) : done_(std::move(done)) {}
  bool is_pending() const { return done_ != nullptr; }
  void Complete(Status status, std::string response) {
    if (done_ == nullptr) return;
    std::exchange(done_, nullptr)(std::move(status), std::move(response));
  }

 private:
  client::Channel::Callback done_;
};

using Reply = std::function<void(Status, std::string)>;

// Runs a call with a single response through a streaming method. On the wire, a stream with one
// message in each direction is the same as a unary call.
class UnaryOverStream final : public transport::StreamSender {
 public:
  static void Run(const rpc::Methods::Stream& method, const std::vector<std::string>& requests,
                  Reply send) {
    const std::unique_ptr<transport::Message> request(method.received->New());
    const std::unique_ptr<transport::StreamHandler> handler =
        method.open("a client", std::make_shared<UnaryOverStream>(std::move(send)));
    for (const std::string& bytes : requests) {
      RUTILE_CHECK(request->ParseFromString(bytes), request->GetTypeName());
      handler->OnMessage(*request);
    }
    handler->OnHalfClosed();
  }

  explicit UnaryOverStream(Reply send) : send_(std::move(send)) {}
  std::size_t Send(const transport::Message& message) override {
    response_bytes_ = message.SerializeAsString();
    return 0;
  }
  void Finish(Status status) override {
    if (send_) std::exchange(send_, nullptr)(std::move(status), std::move(response_bytes_));
  }

 private:
  Reply send_;
  std::string response_bytes_;
};

// A unary call on the server side. It deletes itself when the handler completes it.
class ServerCall final : public rpc::Done::Call {
 public:
  static void Run(const rpc::Methods& methods, const std::string& name,
                  const std::vector<std::string>& requests, Reply send) {
    const rpc::Methods::Method* const method = methods.Find(name);
    // Few simulated nodes have the administrative calls, with one of which a watch rules out TiKV.
    if (method == nullptr && name.starts_with("/rutile.Node/")) {
      return send(Status(Code::kUnimplemented, "the call " + name + " is not served"), {});
    }
    RUTILE_CHECK(method != nullptr, name);
    if (const auto* stream = std::get_if<rpc::Methods::Stream>(method)) {
      return UnaryOverStream::Run(*stream, requests, std::move(send));
    }
    const auto* const unary = std::get_if<rpc::Methods::Unary>(method);
    auto* const call = new ServerCall(*unary, std::move(send));
    RUTILE_CHECK(requests.size() == 1 && call->request_->ParseFromString(requests[0]), name);
    unary->handle(*call->request_, call->response_.get(), rpc::Done(call));
  }

 private:
  class Stream final : public Interruptible {
   public:
    explicit Stream(Reply send) : send_(std::move(send)) {}
    void Interrupt(const Status& status) override { End(status, {}); }
    void End(Status status, std::string response) {
      if (send_) std::exchange(send_, nullptr)(std::move(status), std::move(response));
    }

   private:
    Reply send_;
  };

  ServerCall(const rpc::Methods::Unary& method, Reply send)
      : request_(method.request->New()),
        response_(method.response->New()),
        stream_(std::make_shared<Stream>(std::move(send))) {}

  std::weak_ptr<Interruptible> interruptible() override { return stream_; }
  void Complete(Status status) override {
    const std::unique_ptr<ServerCall> done(this);
    std::string bytes = status.ok() ? response_->SerializeAsString() : std::string();
    stream_->End(std::move(status), std::move(bytes));
  }

  const std::unique_ptr<transport::Message> request_;
  const std::unique_ptr<transport::Message> response_;
  const std::shared_ptr<Stream> stream_;
};

}  // namespace

// Delays the messages between clients and nodes, in both directions.
struct ClientNetwork::Link {
  World& world;
  const Duration max_delay;
  SeededRandom random;

  // Runs `on_arrival` after a random delay of at most max_delay.
  void Transmit(std::function<void()> on_arrival) {
    const auto range = static_cast<std::uint64_t>(max_delay.count()) + 1;
    world.After(Duration(static_cast<Duration::rep>(random.Below(range))), std::move(on_arrival));
  }
};

// The channel from one client to one node.
class ClientNetwork::NodeChannel final : public client::Channel {
 public:
  NodeChannel(ClientNetwork& network, std::size_t node, std::function<void(StoreId)> on_call)
      : network_(network), node_(node), on_call_(std::move(on_call)) {}

  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    on_call_(network_.cluster_.store(node_));
    auto pending = std::make_shared<PendingCall>(std::move(done));
    if (!unanswered_->expired()) {
      return network_.link_->Transmit(
          [pending] { pending->Complete(Status(Code::kIoError, "the node is unresponsive"), {}); });
    }
    if (timeout > kPingInterval + kPingTimeout) KeepAlive(network_, node_, unanswered_, pending);
    network_.Call(node_, std::move(method), {std::move(request)}, timeout,
                  std::bind_front(&PendingCall::Complete, pending));
  }

 private:
  // A ping lives until the node has handled it or has died.
  using Ping = std::weak_ptr<bool>;
  static constexpr Duration kPingInterval = Milliseconds(500);
  static constexpr Duration kPingTimeout = Milliseconds(1500);

  // Pings the node while `call` waits, and fails the call if the node is frozen, as H2Channel does.
  static void KeepAlive(ClientNetwork& network, std::size_t node,
                        const std::shared_ptr<Ping>& unanswered,
                        const std::shared_ptr<PendingCall>& call) {
    network.link_->world.After(kPingInterval, [=, &network] {
      if (!call->is_pending() || !network.cluster_.is_up(node)) return;
      const auto ping = std::make_shared<bool>();
      network.cluster_.requests(node).Post([ping] {});
      network.link_->world.After(kPingTimeout, [=, sent = Ping(ping)] {
        if (sent.expired()) return;
        *unanswered = sent;
        call->Complete(Status(Code::kUnavailable, "keepalive timed out"), {});
      });
      KeepAlive(network, node, unanswered, call);
    });
  }

  ClientNetwork& network_;
  const std::shared_ptr<Ping> unanswered_ = std::make_shared<Ping>();  // One that has timed out.
  const std::size_t node_;
  const std::function<void(StoreId)> on_call_;
};

ClientNetwork::ClientNetwork(World& world, Cluster& cluster, Duration max_one_way)
    : cluster_(cluster),
      link_(new Link{.world = world, .max_delay = max_one_way, .random = world.NewRandom()}),
      clock_(world),
      executor_(world, clock_, "clients") {}

void ClientNetwork::Call(std::size_t node, std::string method, std::vector<std::string> requests,
                         Duration timeout, client::Channel::Callback done) {
  auto pending = std::make_shared<PendingCall>(std::move(done));
  link_->world.After(timeout, [pending] {
    pending->Complete(Status(Code::kDeadlineExceeded, "the request timed out"), {});
  });
  // A node that is destroyed after the network still responds to its pending calls, so the response
  // path captures only the shared link.
  link_->Transmit(
      [this, node, method = std::move(method), requests = std::move(requests), pending]() mutable {
        Deliver(node, std::move(method), std::move(requests),
                [link = link_, pending](Status status, std::string response) {
                  link->Transmit([pending, status = std::move(status),
                                  response = std::move(response)]() mutable {
                    pending->Complete(std::move(status), std::move(response));
                  });
                });
      });
}

void ClientNetwork::Deliver(std::size_t node, std::string method, std::vector<std::string> requests,
                            Send send) {
  if (!cluster_.is_up(node)) {
    return send(Status(Code::kIoError, "connection refused"), {});
  }
  cluster_.requests(node).Post([this, node, method = std::move(method),
                                requests = std::move(requests), send = std::move(send)]() mutable {
    if (RUTILE_BUGGIFY("buggify sim: a client's connection breaks before its request is read")) {
      return send(Status(Code::kUnavailable, "connection reset"), {});
    }
    if (RUTILE_BUGGIFY("buggify sim: a client's connection breaks before the answer")) {
      send(Status(Code::kUnavailable, "connection reset"), {});
    }
    ServerCall::Run(cluster_.services(node), method, requests, std::move(send));
  });
}

client::Connect ClientNetwork::Connector(std::function<void(StoreId)> on_call) {
  return [this, on_call = std::move(on_call)](const std::string& address) {
    return std::make_unique<NodeChannel>(*this, cluster_.NodeAt(address), on_call);
  };
}

std::vector<std::string> ClientNetwork::Endpoints(std::size_t first) const {
  std::vector<std::string> endpoints;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    endpoints.push_back(cluster_.address((first + i) % cluster_.size()));
  }
  return endpoints;
}

}  // namespace rutile::sim
