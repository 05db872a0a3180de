#include "sim/cluster/client_streams.h"

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <iterator>
#include <utility>
#include <variant>

#include "base/check.h"
#include "rpc/dispatch/methods.h"
#include "sim/cluster/random_delay.h"

namespace rutile::sim {
namespace {

// A client notices within this time that the process at the other end is gone.
constexpr Duration kMaxKeepaliveDelay = Seconds(3);
constexpr std::size_t kFrameHeaderBytes = 5;

// A serialized message, or the end of one direction of a stream.
using StreamFrame = std::variant<std::string, Status>;

}  // namespace

// The node's end of a stream. The node's process owns it, so that it ends with the process.
struct ClientStreams::ServerEnd {
  ~ServerEnd();

  std::weak_ptr<Stream> stream;
  std::unique_ptr<transport::Message> request;
  std::unique_ptr<transport::StreamHandler> handler;
};

// One stream, from the client's handler to the node's.
class ClientStreams::Stream : public std::enable_shared_from_this<Stream> {
 public:
  Stream(ClientStreams& owner, std::uint64_t id, std::size_t node,
         const transport::Message& received, std::unique_ptr<transport::StreamHandler> client,
         std::unique_ptr<StreamTap> tap)
      : owner_(owner),
        id_(id),
        node_(node),
        response_(received.New()),
        client_(std::move(client)),
        tap_(std::move(tap)) {}

  void Connect(std::string method) {
    Transmit(&last_request_, [this, method = std::move(method)] { Accept(method); });
  }

  void SendRequest(StreamFrame frame) {
    if (is_closed_ || is_half_closed_) return;
    is_half_closed_ = std::holds_alternative<Status>(frame);
    Transmit(&last_request_, [this, frame = std::move(frame)] {
      PostToServer([this, frame](ServerEnd& server) {
        if (std::holds_alternative<Status>(frame)) return server.handler->OnHalfClosed();
        RUTILE_CHECK(server.request->ParseFromString(std::get<std::string>(frame)));
        tap_->OnRequest(*server.request);
        server.handler->OnMessage(*server.request);
      });
    });
  }

  std::size_t SendResponse(const transport::Message& message) {
    if (is_closed_ || is_finished_) return 0;
    tap_->OnResponse(message);
    Enqueue(message.SerializeAsString());
    return unwritten_bytes_ += message.ByteSizeLong() + kFrameHeaderBytes;
  }

  void FinishResponses(Status status) {
    if (!is_closed_ && !std::exchange(is_finished_, true)) Enqueue(std::move(status));
  }

  bool has_unwritten_responses() const { return !unwritten_.empty(); }
  void Stall(Duration span) { stalled_until_ = owner_.world_.Now() + span; }

  // Discards what is in flight, and tells both ends. The client gets `status` after `delay`.
  void Close(Status status, Duration delay = {}) {
    if (std::exchange(is_closed_, true)) return;
    unwritten_.clear();
    owner_.world_.After(delay, [self = shared_from_this(), status = std::move(status)] {
      self->owner_.open_.erase(self->id_);
      std::exchange(self->client_, nullptr)->OnClosed(status);
    });
    Transmit(&last_request_, [this] {
      PostToServer([this](ServerEnd& server) {
        server.handler->OnClosed(Status(Code::kUnavailable, "the stream has ended"));
        owner_.cluster_.Release(node_, &server);
      });
    });
  }

  void OnServerGone() {
    if (is_closed_) return;
    Close(Status(Code::kUnavailable, "connection lost"),
          RandomDelay(owner_.random_, kMaxKeepaliveDelay));
  }

  // Ends the stream without any event, because the run is over.
  void Abandon() {
    is_closed_ = true;
    client_ = nullptr;
  }

 private:
  // Runs `arrive` after a random delay, but not before `*last`, the previous arrival.
  void Transmit(Duration* last, std::function<void()> arrive) {
    const Duration now = owner_.world_.Now();
    *last = std::max(*last, now + RandomDelay(owner_.random_, owner_.max_one_way_));
    owner_.world_.After(*last - now,
                        [self = shared_from_this(), arrive = std::move(arrive)] { arrive(); });
  }

  void Accept(const std::string& method);

  // Runs `task` on the node's request executor, unless the node's end is gone by then.
  void PostToServer(std::function<void(ServerEnd&)> task) {
    if (server_.expired()) return;
    owner_.cluster_.requests(node_).Post(
        [weak = server_, self = shared_from_this(), task = std::move(task)] {
          if (const std::shared_ptr<ServerEnd> server = weak.lock()) task(*server);
        });
  }

  void Enqueue(StreamFrame frame) {
    unwritten_.push_back(std::move(frame));
    if (unwritten_.size() == 1) Transmit(&last_response_, [this] { ReceiveResponses(); });
  }

  void ReceiveResponses() {
    if (is_closed_) return;
    if (owner_.world_.Now() < stalled_until_) {
      last_response_ = stalled_until_;
      return Transmit(&last_response_, [this] { ReceiveResponses(); });
    }
    unwritten_bytes_ = 0;
    for (const StreamFrame& frame : std::exchange(unwritten_, {})) {
      if (is_closed_) return;
      if (const auto* status = std::get_if<Status>(&frame)) return Close(*status);
      RUTILE_CHECK(response_->ParseFromString(std::get<std::string>(frame)));
      client_->OnMessage(*response_);
    }
    PostToServer([](ServerEnd& server) { server.handler->OnDrained(); });
  }

  ClientStreams& owner_;
  const std::uint64_t id_;
  const std::size_t node_;
  const std::unique_ptr<transport::Message> response_;
  std::unique_ptr<transport::StreamHandler> client_;
  const std::unique_ptr<StreamTap> tap_;
  std::weak_ptr<ServerEnd> server_;
  std::deque<StreamFrame> unwritten_;  // What the node has sent and the client has not received.
  std::size_t unwritten_bytes_ = 0;
  Duration last_request_ = {};
  Duration last_response_ = {};
  Duration stalled_until_ = {};
  bool is_half_closed_ = false;  // The client has finished sending.
  bool is_finished_ = false;     // The node has finished sending.
  bool is_closed_ = false;
};

class ClientStreams::ClientSender final : public transport::StreamSender {
 public:
  explicit ClientSender(std::weak_ptr<Stream> stream) : stream_(std::move(stream)) {}

  std::size_t Send(const transport::Message& message) override {
    if (const auto stream = stream_.lock()) stream->SendRequest(message.SerializeAsString());
    return 0;
  }
  void Finish(Status status) override {
    const auto stream = stream_.lock();
    if (stream == nullptr) return;
    status.ok() ? stream->SendRequest(std::move(status)) : stream->Close(std::move(status));
  }

 private:
  const std::weak_ptr<Stream> stream_;
};

class ClientStreams::ServerSender final : public transport::StreamSender {
 public:
  explicit ServerSender(std::weak_ptr<Stream> stream) : stream_(std::move(stream)) {}

  std::size_t Send(const transport::Message& message) override {
    const auto stream = stream_.lock();
    return stream == nullptr ? 0 : stream->SendResponse(message);
  }
  void Finish(Status status) override {
    if (const auto stream = stream_.lock()) stream->FinishResponses(std::move(status));
  }
  bool has_queued_output() const override {
    const auto stream = stream_.lock();
    return stream != nullptr && stream->has_unwritten_responses();
  }

 private:
  const std::weak_ptr<Stream> stream_;
};

ClientStreams::ServerEnd::~ServerEnd() {
  if (const std::shared_ptr<Stream> open = stream.lock()) open->OnServerGone();
}

void ClientStreams::Stream::Accept(const std::string& method) {
  Cluster& cluster = owner_.cluster_;
  if (!cluster.is_up(node_)) return Close(Status(Code::kIoError, "connection refused"));
  const auto* const service =
      std::get_if<rpc::Methods::Stream>(cluster.services(node_).Find(method));
  RUTILE_CHECK(service != nullptr, method);
  const auto server = std::make_shared<ServerEnd>();
  server->request.reset(service->received->New());
  server->handler = service->open("a client", std::make_shared<ServerSender>(weak_from_this()));
  server->stream = weak_from_this();
  server_ = server;
  cluster.Adopt(node_, server);
}

ClientStreams::ClientStreams(World& world, Cluster& cluster, Duration max_one_way)
    : world_(world), cluster_(cluster), max_one_way_(max_one_way), random_(world.NewRandom()) {}

ClientStreams::~ClientStreams() {
  for (const auto& [id, stream] : open_) stream->Abandon();
}

std::shared_ptr<transport::StreamSender> ClientStreams::Open(
    const std::string& address, const std::string& method, const transport::Message& received,
    std::unique_ptr<transport::StreamHandler> handler, std::unique_ptr<StreamTap> tap) {
  const std::uint64_t id = ++opened_;
  const auto stream = std::make_shared<Stream>(*this, id, cluster_.NodeAt(address), received,
                                               std::move(handler), std::move(tap));
  open_.emplace(id, stream);
  stream->Connect(method);
  return std::make_shared<ClientSender>(stream);
}

void ClientStreams::ResetOne() {
  if (Stream* const stream = PickStream()) {
    stream->Close(Status(Code::kUnavailable, "connection reset"));
  }
}

void ClientStreams::StallOne(Duration span) {
  if (Stream* const stream = PickStream()) stream->Stall(span);
}

ClientStreams::Stream* ClientStreams::PickStream() {
  if (open_.empty()) return nullptr;
  const auto index = static_cast<std::ptrdiff_t>(random_.Below(open_.size()));
  return std::next(open_.begin(), index)->second.get();
}

}  // namespace rutile::sim
