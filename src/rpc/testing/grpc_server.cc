#include "rpc/testing/grpc_server.h"

#include <google/protobuf/arena.h>
#include <google/protobuf/message_lite.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "base/check.h"
#include "base/mutex.h"
#include "rpc/testing/completion_queue.h"
#include "rpc/testing/grpc_wire.h"
#include "rpc/testing/send_queue.h"
#include "transport/h2/listen_address.h"

namespace rutile::rpc {

namespace {

// Counts the calls that may still start operations. gRPC aborts the process if an operation is
// started on a queue that was shut down. Thread-safe.
class LiveCallCounter {
 public:
  class Registration {
   public:
    explicit Registration(LiveCallCounter* counter) : counter_(counter) { counter_->Add(1); }
    ~Registration() { counter_->Add(-1); }
    Registration(const Registration&) = delete;
    Registration& operator=(const Registration&) = delete;

   private:
    LiveCallCounter* const counter_;
  };

  void WaitUntilZero() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return count_ == 0; });
  }

 private:
  void Add(int difference) {
    const std::lock_guard lock(mutex_);
    count_ += difference;
    changed_.notify_all();
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  int count_ = 0;  // Guarded by mutex_.
};

// The gRPC objects of a call, or of a call that is still awaited.
struct Incoming {
  explicit Incoming(LiveCallCounter* counter) : registration(counter) {}
  const LiveCallCounter::Registration registration;  // Declared first, so it is destroyed last.
  grpc::GenericServerContext context;
  grpc::GenericServerAsyncReaderWriter wire{&context};
};

// A call that fails with a given status, whatever its request is.
class RejectedCall final : public Event {
 public:
  static void Reject(std::unique_ptr<Incoming> incoming, const Status& status) {
    auto* call = new RejectedCall(std::move(incoming));
    call->incoming_->wire.Finish(ToGrpc(status), call);
  }
  void OnEvent(bool /*ok*/) override { delete this; }

 private:
  explicit RejectedCall(std::unique_ptr<Incoming> incoming) : incoming_(std::move(incoming)) {}
  const std::unique_ptr<Incoming> incoming_;
};

class UnaryCall;

// The unary calls that are not finished yet. Thread-safe.
class OpenCalls {
 public:
  // Returns false after Stop().
  bool Add(UnaryCall* call) {
    const std::lock_guard lock(mutex_);
    if (stopped_) return false;
    calls_.insert(call);
    return true;
  }
  void Remove(UnaryCall* call) {
    const std::lock_guard lock(mutex_);
    calls_.erase(call);
    if (stopped_ && calls_.empty()) empty_.notify_all();
  }
  // Stops accepting calls, waits up to `grace` for those in progress, and abandons the rest.
  void Stop(Duration grace);

 private:
  std::mutex mutex_;
  std::condition_variable empty_;
  // mutex_ guards these two fields.
  bool stopped_ = false;
  std::set<UnaryCall*> calls_;
};

// One unary call. gRPC sees a stream with one message in each direction; the response and the
// status are sent in one operation.
//
// The gRPC objects are destroyed when the finish operation completes. The rest lives until the
// handler has completed the call too, so that a slow handler blocks nothing.
class UnaryCall final : public Done::Call {
 public:
  static void Start(const Methods::Unary& method, std::unique_ptr<Incoming> incoming,
                    OpenCalls& open) {
    auto* call = new UnaryCall(method, std::move(incoming), open);
    if (open.Add(call)) {
      call->incoming_->wire.Read(&call->received_, &call->read_);
    } else {
      call->FinishOnce(Status(Code::kUnavailable, "the server is stopping"));
      call->Release();
    }
  }

  void Complete(Status status) override {
    if (!finished_.exchange(true)) {
      if (status.ok()) status = Encode(*response_, &sent_);
      if (status.ok()) {
        incoming_->wire.WriteAndFinish(sent_, grpc::WriteOptions(), grpc::Status::OK, &finish_);
      } else {
        incoming_->wire.Finish(ToGrpc(status), &finish_);
      }
    }
    Release();
  }

  // Finishes the gRPC call without waiting for the handler.
  void Abandon() { FinishOnce(Status(Code::kUnavailable, "the server is stopping")); }

 private:
  // Small requests and their responses fit into this inline block and need no further allocation.
  static constexpr std::size_t kArenaBytes = 1024;

  // The arena writes its block before it reads it.
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init)
  UnaryCall(const Methods::Unary& method, std::unique_ptr<Incoming> incoming, OpenCalls& open)
      : method_(method), open_(open), incoming_(std::move(incoming)) {}

  void OnRead(bool ok) {
    Status status;
    if (!ok) status = Status(Code::kInvalidArgument, "the call has no request message");
    transport::Message* request = method_.request->New(&arena_);
    if (status.ok()) status = Decode(&received_, request);
    if (!status.ok()) {
      FinishOnce(status);
      return Release();
    }
    received_.Clear();
    response_ = method_.response->New(&arena_);
    method_.handle(*request, response_, Done(this));
  }

  void OnFinished(bool /*ok*/) {
    open_.Remove(this);
    incoming_.reset();
    Release();
  }

  void FinishOnce(const Status& status) {
    if (!finished_.exchange(true)) incoming_->wire.Finish(ToGrpc(status), &finish_);
  }

  // With acq_rel, the writes of one owner happen before the other owner deletes the call.
  void Release() {
    if (owners_.fetch_sub(1, std::memory_order_acq_rel) == 1) delete this;
  }

  // Neither reference is used after the gRPC call has finished, because the server may be destroyed
  // by then.
  const Methods::Unary& method_;
  OpenCalls& open_;
  std::unique_ptr<Incoming> incoming_;
  EventOf<UnaryCall> read_{this, &UnaryCall::OnRead};
  EventOf<UnaryCall> finish_{this, &UnaryCall::OnFinished};
  // One owner is the gRPC call. The other is the read, which passes its share to the handler.
  std::atomic<int> owners_{2};
  std::atomic<bool> finished_{false};  // The thread that sets it starts the finish.
  grpc::ByteBuffer received_;
  grpc::ByteBuffer sent_;
  transport::Message* response_ = nullptr;  // Allocated in arena_.
  alignas(std::max_align_t) char block_[kArenaBytes];
  google::protobuf::Arena arena_{block_, kArenaBytes};
};

void OpenCalls::Stop(Duration grace) {
  std::unique_lock lock(mutex_);
  stopped_ = true;
  if (empty_.wait_for(lock, grace, [this] { return calls_.empty(); })) return;
  // While the lock is held, the calls in the set cannot finish, so they are alive.
  for (UnaryCall* call : calls_) call->Abandon();
}

class StreamCall;

// The open streams. Thread-safe.
class OpenStreams {
 public:
  // Returns false after Stop().
  bool Add(StreamCall* call, std::shared_ptr<SendQueue> queue) {
    MutexLock lock(mutex_);
    if (stopped_) return false;
    streams_.emplace(call, std::move(queue));
    return true;
  }
  void Remove(StreamCall* call) {
    MutexLock lock(mutex_);
    streams_.erase(call);
  }
  void Stop() {
    std::map<StreamCall*, std::shared_ptr<SendQueue>> streams;
    {
      MutexLock lock(mutex_);
      stopped_ = true;
      streams = streams_;
    }
    for (const auto& [call, queue] : streams) {
      queue->Finish(Status(Code::kUnavailable, "the server is stopping"));
    }
  }

 private:
  Mutex mutex_;
  bool stopped_ GUARDED_BY(mutex_) = false;
  std::map<StreamCall*, std::shared_ptr<SendQueue>> streams_ GUARDED_BY(mutex_);
};

// The server's side of a stream. It deletes itself when all started operations have completed. The
// finish, which only queue_ starts, counts as one from the beginning.
class StreamCall final : public SendQueue::Wire {
 public:
  static void Start(const Methods::Stream& method, std::unique_ptr<Incoming> incoming,
                    const ServerOptions& options, OpenStreams& streams) {
    auto* call = new StreamCall(method, std::move(incoming), options, streams);
    if (!streams.Add(call, call->queue_)) {
      call->queue_->Finish(Status(Code::kUnavailable, "the server is stopping"));
    } else {
      call->handler_ = method.open(call->incoming_->context.peer(), call->queue_);
      call->StartRead();
    }
    call->EndOperation();  // This function counts as an operation.
  }

  void StartWrite(const grpc::ByteBuffer* buffer) override {
    BeginOperation();
    incoming_->wire.Write(*buffer, &write_);
  }
  void StartFinish(const Status& status) override {
    closed_ = status;
    incoming_->wire.Finish(ToGrpc(status), &finish_);
  }

 private:
  static constexpr std::size_t kArenaBytes = 4096;

  // The arena writes its block before it reads it.
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-member-init)
  StreamCall(const Methods::Stream& method, std::unique_ptr<Incoming> incoming,
             const ServerOptions& options, OpenStreams& streams)
      : method_(method),
        pause_bytes_(options.stream_pause_bytes),
        streams_(streams),
        incoming_(std::move(incoming)),
        queue_(std::make_shared<SendQueue>(this, options.stream_limit_bytes)) {}

  void StartRead() {
    BeginOperation();
    incoming_->wire.Read(&received_, &read_);
  }

  void OnRead(bool ok) {
    if (ok) {
      HandleMessage();
    } else {
      handler_->OnHalfClosed();
    }
    EndOperation();
  }

  void HandleMessage() {
    transport::Message* message = method_.received->New(&arena_);
    if (Status decoded = Decode(&received_, message); !decoded.ok()) {
      return queue_->Abort(std::move(decoded));
    }
    received_.Clear();
    handler_->OnMessage(*message);
    arena_.Reset();
    if (!queue_->PauseReading(pause_bytes_)) StartRead();
  }

  void OnWritten(bool ok) {
    const SendQueue::Written written = queue_->OnWritten(ok);
    if (written.resume_reading) StartRead();
    if (written.drained) handler_->OnDrained();
    EndOperation();
  }

  void OnFinished(bool ok) {
    if (!ok && closed_.ok()) closed_ = Status(Code::kUnavailable, "the client has disconnected");
    EndOperation();
  }

  void BeginOperation() { pending_operations_.fetch_add(1, std::memory_order_relaxed); }
  void EndOperation() {
    if (pending_operations_.fetch_sub(1, std::memory_order_acq_rel) > 1) return;
    if (handler_ != nullptr) handler_->OnClosed(closed_);
    streams_.Remove(this);
    delete this;
  }

  const Methods::Stream& method_;
  const std::size_t pause_bytes_;
  OpenStreams& streams_;
  const std::unique_ptr<Incoming> incoming_;
  const std::shared_ptr<SendQueue> queue_;
  std::unique_ptr<transport::StreamHandler> handler_;
  EventOf<StreamCall> read_{this, &StreamCall::OnRead};
  EventOf<StreamCall> write_{this, &StreamCall::OnWritten};
  EventOf<StreamCall> finish_{this, &StreamCall::OnFinished};
  std::atomic<int> pending_operations_{2};  // One for the finish and one for Start().
  Status closed_;  // Written before the finish starts, and read at the end.
  grpc::ByteBuffer received_;
  alignas(std::max_align_t) char block_[kArenaBytes];
  google::protobuf::Arena arena_{block_, kArenaBytes};  // Holds the message being handled.
};

// Accepts calls and dispatches them to their methods.
class Dispatcher {
 public:
  Dispatcher(const ServerOptions& options, Methods methods)
      : options_(options), methods_(std::move(methods)) {}

  grpc::AsyncGenericService* service() { return &service_; }

  // Accepts calls on `queue`, one after another, until the server shuts down.
  void Accept(grpc::ServerCompletionQueue* queue) { (new Slot(this, queue))->Request(); }

  void StopStreams() { streams_.Stop(); }
  void StopCalls(Duration grace) { calls_.Stop(grace); }
  // Waits until no call can start another operation on a queue. REQUIRES: the server has shut down.
  void WaitForAllCalls() { counter_.WaitUntilZero(); }

 private:
  class Slot final : public Event {
   public:
    Slot(Dispatcher* dispatcher, grpc::ServerCompletionQueue* queue)
        : dispatcher_(dispatcher), queue_(queue) {}

    void Request() {
      incoming_ = std::make_unique<Incoming>(&dispatcher_->counter_);
      dispatcher_->service_.RequestCall(&incoming_->context, &incoming_->wire, queue_, queue_,
                                        this);
    }
    void OnEvent(bool ok) override {
      if (!ok) {
        delete this;
        return;
      }
      std::unique_ptr<Incoming> incoming = std::move(incoming_);
      Request();
      dispatcher_->Dispatch(std::move(incoming));
    }

   private:
    Dispatcher* const dispatcher_;
    grpc::ServerCompletionQueue* const queue_;
    std::unique_ptr<Incoming> incoming_;
  };

  void Dispatch(std::unique_ptr<Incoming> incoming) {
    const std::string& name = incoming->context.method();
    const Methods::Method* method = methods_.Find(name);
    if (method == nullptr) {
      const Status unknown(Code::kUnimplemented, "the call " + name + " is not served");
      return RejectedCall::Reject(std::move(incoming), unknown);
    }
    if (const auto* unary = std::get_if<Methods::Unary>(method)) {
      return UnaryCall::Start(*unary, std::move(incoming), calls_);
    }
    StreamCall::Start(std::get<Methods::Stream>(*method), std::move(incoming), options_, streams_);
  }

  const ServerOptions options_;
  const Methods methods_;
  grpc::AsyncGenericService service_;
  LiveCallCounter counter_;
  OpenStreams streams_;
  OpenCalls calls_;
};

class GrpcServer final : public Server {
 public:
  GrpcServer(const ServerOptions& options, Methods methods)
      : dispatcher_(options, std::move(methods)) {}
  ~GrpcServer() override { Stop(Duration::zero()); }

  Status Start(const ServerOptions& options) {
    grpc::ServerBuilder builder;
    // Two processes must not share a port unnoticed.
    builder.AddChannelArgument(GRPC_ARG_ALLOW_REUSEPORT, 0);
    // Clients ping idle connections, and must not be disconnected for it.
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
    // Close connections whose peer has disappeared.
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, 10'000);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 5'000);
    // Use a large flow-control window from the start, instead of probing for its size.
    builder.AddChannelArgument(GRPC_ARG_HTTP2_BDP_PROBE, 0);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, 2 << 20);
    builder.SetMaxReceiveMessageSize(static_cast<int>(options.max_receive_bytes));
    builder.AddListeningPort(options.listen, grpc::InsecureServerCredentials(), &port_);
    builder.RegisterAsyncGenericService(dispatcher_.service());
    queues_.push_back(builder.AddCompletionQueue());
    server_ = builder.BuildAndStart();
    if (server_ == nullptr || port_ == 0) {
      ShutDownQueues();
      return transport::ExplainBindFailure(options.listen);
    }
    for (const auto& queue : queues_) {
      for (int i = 0; i < kSlots; ++i) dispatcher_.Accept(queue.get());
      threads_.emplace_back(PollEvents, queue.get());
    }
    return Status();
  }

  std::uint16_t port() const override { return static_cast<std::uint16_t>(port_); }

  void Stop(Duration grace) override {
    if (server_ == nullptr) return;
    dispatcher_.StopStreams();
    dispatcher_.StopCalls(grace);
    // All calls are already finishing. This cancels those whose clients do not read.
    server_->Shutdown(std::chrono::system_clock::now());
    dispatcher_.WaitForAllCalls();
    ShutDownQueues();
    for (std::thread& thread : threads_) thread.join();
    server_.reset();
  }

 private:
  // The number of calls per queue that can arrive before the first of them is dispatched.
  static constexpr int kSlots = 64;

  void ShutDownQueues() {
    for (const auto& queue : queues_) queue->Shutdown();
    if (!threads_.empty()) return;
    for (const auto& queue : queues_) PollEvents(queue.get());  // gRPC requires drained queues.
  }

  Dispatcher dispatcher_;
  std::vector<std::unique_ptr<grpc::ServerCompletionQueue>> queues_;
  std::unique_ptr<grpc::Server> server_;  // Null after Stop.
  std::vector<std::thread> threads_;
  int port_ = 0;
};

}  // namespace

Result<std::unique_ptr<Server>> StartGrpcServer(const ServerOptions& options, Methods methods) {
  InitializeGrpc();
  RUTILE_RETURN_IF_ERROR(transport::CheckListenAddress(options.listen));
  auto server = std::make_unique<GrpcServer>(options, std::move(methods));
  RUTILE_RETURN_IF_ERROR(server->Start(options));
  return std::unique_ptr<Server>(std::move(server));
}

}  // namespace rutile::rpc
