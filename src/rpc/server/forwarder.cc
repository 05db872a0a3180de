#include "rpc/server/forwarder.h"

#include <algorithm>
#include <utility>

#include "transport/h2/connector.h"
#include "transport/h2/listen_address.h"
#include "transport/received_error.h"

namespace rutile::rpc {

namespace {

// When one side has more unsent bytes than this, reading from the other side pauses.
constexpr std::size_t kMaxUnsentForwardBytes = std::size_t{1} << 20;

}  // namespace

Result<std::optional<std::string>> FindForwardTarget(const ForwardOptions& options,
                                                     std::string_view requested) {
  std::string_view address = requested;
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (address.starts_with(scheme)) address.remove_prefix(scheme.size());
  }
  if (address.ends_with('/')) address.remove_suffix(1);
  if (address == options.self) return std::optional<std::string>();
  const std::vector<std::string> nodes = options.nodes();
  const auto found = std::ranges::find(nodes, address);
  if (found != nodes.end()) return std::optional<std::string>(*found);
  std::string known;
  for (const std::string& node : nodes) known += (known.empty() ? "" : ", ") + node;
  return Status(Code::kInvalidArgument, "calls are forwarded to nodes of this cluster only (" +
                                            known + "), and " + std::string(requested) +
                                            " is not one of them");
}

void ForwardedCall::ForwardRequest(std::string_view bytes) {
  if (is_open()) {
    Write(std::string(bytes));
  } else {
    buffered_request_ += bytes;
  }
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client != nullptr && unsent() + buffered_request_.size() > kMaxUnsentForwardBytes)
    client->PauseReading();
}

void ForwardedCall::FinishRequest() {
  is_request_finished_ = true;
  HalfClose();
}

void ForwardedCall::OnOpened() {
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client == nullptr || !client->is_open()) return Reset();
  if (!buffered_request_.empty()) Write(std::move(buffered_request_));
  buffered_request_.clear();
  if (is_request_finished_) HalfClose();
}

void ForwardedCall::FailCall(const Status& why) {
  if (const auto client = client_.lock()) client->EndWithStatus(why);
}

bool ForwardedCall::ConsumeRaw(std::string_view bytes) {
  const std::shared_ptr<transport::H2Stream> client = client_.lock();
  if (client == nullptr) return true;
  client->Write(std::string(bytes));
  if (client->unsent() > kMaxUnsentForwardBytes) PauseReading();
  return true;
}

void ForwardedCall::OnHeader(std::string_view name, std::string_view value) {
  if (name == "grpc-status") {
    code_ = value;
  } else if (name == "grpc-message") {
    message_ = value;
  } else if (name == transport::kReasonTrailer) {
    reason_ = ParseReason(value);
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
  if (!code_.empty()) return client->EndWithCode(code_, message_, reason_);
  FailCall(Status(Code::kUnavailable, lost.reason(),
                  lost.ok() ? "the target node ended the forwarded call without a status"
                            : std::string(lost.message())));
}

// A client connection to another node, which carries the forwarded calls.
class Forwarder::NodeConnection final : public transport::H2Connection {
 public:
  NodeConnection(posix::EventLoop& loop, const Options& options,
                 std::shared_ptr<std::size_t> address)
      : transport::H2Connection(loop, options, false), first_address_(std::move(address)) {}

  bool accepts_streams() const { return is_open() && !is_closing_; }

 private:
  void OnGoAway() override { is_closing_ = true; }
  void OnTransfer(Duration time) override {
    ForEachStream(
        [time](transport::H2Stream& call) { static_cast<ForwardedCall&>(call).OnTransfer(time); });
  }
  void OnConnected() override { was_connected_ = true; }
  void OnLost(const Status& /*why*/) override {
    is_closing_ = true;
    if (!was_connected_) ++*first_address_;
  }

  // Shared with Destination::first_address.
  const std::shared_ptr<std::size_t> first_address_;
  bool was_connected_ = false;
  bool is_closing_ = false;
};

void Forwarder::Forward(const std::string& node, const std::string& path, Duration timeout,
                        const transport::Metadata& metadata,
                        const std::shared_ptr<ForwardedCall>& call) {
  const auto begin = [node, path, timeout, metadata, call](NodeConnection& connection) {
    connection.Request(node, path, timeout, metadata, call);
    call->OnOpened();
  };
  const std::shared_ptr<NodeConnection> known = destinations_[node].connection.lock();
  if (known != nullptr && known->accepts_streams()) return begin(*known);
  transport::Resolve(
      node, loop_,
      [this, open = open_, node, call,
       begin](const Result<std::vector<transport::SocketAddress>>& found) {
        if (!*open) return;
        if (!found.ok()) return call->FailCall(found.status());
        // Another call may have connected in the meantime.
        std::shared_ptr<NodeConnection> connection = destinations_[node].connection.lock();
        if (connection == nullptr || !connection->accepts_streams())
          connection = Connect(node, found.value());
        if (connection != nullptr) return begin(*connection);
        call->FailCall(Status(Code::kUnavailable, node + " cannot be reached from this node"));
      });
}

std::shared_ptr<Forwarder::NodeConnection> Forwarder::Connect(
    const std::string& node, const std::vector<transport::SocketAddress>& addresses) {
  const Result<transport::HostAndPort> parts = transport::SplitAddress(node);
  Destination& destination = destinations_[node];
  for (std::size_t i = 0; i < addresses.size(); ++i) {
    const Result<int> socket =
        transport::BeginConnect(addresses[(*destination.first_address + i) % addresses.size()]);
    if (!socket.ok()) continue;
    auto connection = std::make_shared<NodeConnection>(
        loop_,
        transport::H2Connection::Options{.keepalive_interval = Seconds(2),
                                         .keepalive_timeout = Seconds(3),
                                         .tls = options_.tls,
                                         .host = parts.ok() ? parts.value().host : node},
        destination.first_address);
    connection->Start(socket.value(), node);
    destination.connection = connection;
    return connection;
  }
  return nullptr;
}

void Forwarder::Close() {
  *open_ = false;
  for (const auto& [node, destination] : destinations_) {
    if (const auto connection = destination.connection.lock()) {
      connection->Close(Status(Code::kUnavailable, "the server is stopping"));
    }
  }
}

}  // namespace rutile::rpc
