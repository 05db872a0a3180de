#include "rpc/server/forwarder.h"

#include <algorithm>
#include <utility>

#include "transport/h2/connector.h"
#include "transport/h2/listen_address.h"

namespace rutile::rpc {

namespace {

// What one side may have to take before the other is not read from.
constexpr std::size_t kMostUnsent = std::size_t{1} << 20;

}  // namespace

Result<std::optional<std::string>> FindForwarded(const ForwardOptions& options,
                                                 std::string_view asked) {
  std::string_view address = asked;
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (address.starts_with(scheme)) address.remove_prefix(scheme.size());
  }
  if (address.ends_with('/')) address.remove_suffix(1);
  if (address == options.self) return std::optional<std::string>();
  const std::vector<std::string> nodes = options.current ? options.current() : options.nodes;
  const auto found = std::ranges::find(nodes, address);
  if (found != nodes.end()) return std::optional<std::string>(*found);
  std::string known;
  for (const std::string& node : nodes) known += (known.empty() ? "" : ", ") + node;
  return Status(Code::kInvalidArgument, "calls are passed on to nodes of this cluster only (" +
                                            known + "), and " + std::string(asked) + " is none");
}

void ForwardedCall::Say(std::string_view bytes) {
  if (is_open()) {
    Write(std::string(bytes));
  } else {
    early_ += bytes;
  }
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client != nullptr && unsent() + early_.size() > kMostUnsent) client->PauseReading();
}

void ForwardedCall::End() {
  ended_ = true;
  HalfClose();
}

void ForwardedCall::Begin() {
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client == nullptr || !client->is_open()) return Reset();
  if (!early_.empty()) Write(std::move(early_));
  early_.clear();
  if (ended_) HalfClose();
}

void ForwardedCall::GiveUp(const Status& why) {
  if (const auto client = client_.lock()) client->EndWithStatus(why);
}

bool ForwardedCall::TakeRaw(std::string_view bytes) {
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client == nullptr) return true;
  client->Write(std::string(bytes));
  if (client->unsent() > kMostUnsent) PauseReading();
  return true;
}

void ForwardedCall::OnHeader(std::string_view name, std::string_view value) {
  if (name == "grpc-status") {
    code_ = value;
  } else if (name == "grpc-message") {
    message_ = value;
  }
}

void ForwardedCall::OnHeaders() {
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client != nullptr && code_.empty()) client->StartResponse();
}

void ForwardedCall::OnDrained() {
  if (const auto client = client_.lock()) client->ResumeReading();
}

void ForwardedCall::OnClosed(const Status& lost) {
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client == nullptr) return;
  if (!code_.empty()) return client->EndWithCode(code_, message_);
  GiveUp(Status(Code::kUnavailable, lost.ok() ? "the node that was asked has ended the call"
                                              : std::string(lost.message())));
}

class Forwarder::Link final : public transport::H2Connection {
 public:
  Link(posix::EventLoop& loop, const Options& options, std::shared_ptr<std::size_t> address)
      : transport::H2Connection(loop, options, false), address_(std::move(address)) {}

  bool takes_more() const { return is_open() && !leaving_; }

 private:
  void OnGoAway() override { leaving_ = true; }
  void OnConnected() override { was_connected_ = true; }
  void OnLost(const Status& /*why*/) override {
    leaving_ = true;
    if (!was_connected_) ++*address_;
  }

  const std::shared_ptr<std::size_t> address_;  // Of the node's, in their order.
  bool was_connected_ = false;
  bool leaving_ = false;
};

void Forwarder::Pass(const std::string& node, const std::string& path, Duration timeout,
                     const transport::Metadata& metadata,
                     const std::shared_ptr<ForwardedCall>& call) {
  const auto begin = [node, path, timeout, metadata, call](Link& link) {
    link.Request(node, path, timeout, metadata, call);
    call->Begin();
  };
  const std::shared_ptr<Link> known = ways_[node].link.lock();
  if (known != nullptr && known->takes_more()) return begin(*known);
  transport::Resolve(
      node, loop_,
      [this, open = open_, node, call,
       begin](const Result<std::vector<transport::SocketAddress>>& found) {
        if (!*open) return;
        if (!found.ok()) return call->GiveUp(found.status());
        // Somebody else may have been quicker.
        std::shared_ptr<Link> link = ways_[node].link.lock();
        if (link == nullptr || !link->takes_more()) link = Connect(node, found.value());
        if (link != nullptr) return begin(*link);
        call->GiveUp(Status(Code::kUnavailable, node + " cannot be reached from this node"));
      });
}

std::shared_ptr<Forwarder::Link> Forwarder::Connect(
    const std::string& node, const std::vector<transport::SocketAddress>& addresses) {
  const Result<transport::HostAndPort> parts = transport::SplitAddress(node);
  Way& way = ways_[node];
  for (std::size_t i = 0; i < addresses.size(); ++i) {
    const Result<int> socket =
        transport::BeginConnect(addresses[(*way.first + i) % addresses.size()]);
    if (!socket.ok()) continue;
    auto link = std::make_shared<Link>(
        loop_,
        transport::H2Connection::Options{.keepalive_interval = Seconds(2),
                                         .keepalive_timeout = Seconds(3),
                                         .tls = options_.tls,
                                         .host = parts.ok() ? parts.value().host : node},
        way.first);
    link->Start(socket.value(), node);
    way.link = link;
    return link;
  }
  return nullptr;
}

void Forwarder::Close() {
  *open_ = false;
  for (const auto& [node, way] : ways_) {
    if (const auto link = way.link.lock()) {
      link->Close(Status(Code::kUnavailable, "the server is stopping"));
    }
  }
}

}  // namespace rutile::rpc
