#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

#include "base/interruptible.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "rpc/dispatch/response_errors.h"
#include "transport/stream.h"

namespace rutile {
class RequestTrace;
}  // namespace rutile

namespace rutile::rpc {

class CallMetrics;
class CallRecorder;

// The completion handle of one unary call. Its owner invokes it once, on any thread. If it is
// destroyed instead, as when a stopped executor drops its tasks, the client gets kUnavailable, or
// kInternal during an exception. It is move-only.
class Done {
 public:
  // The server's side of a call that awaits its response. Complete() is called exactly once.
  class Call {
   public:
    virtual ~Call() = default;
    virtual void Complete(Status status) = 0;
    virtual std::shared_ptr<const transport::Caller> caller() const { return nullptr; }
    virtual std::uintptr_t connection() const { return 0; }
    virtual std::shared_ptr<RequestTrace> trace() const { return nullptr; }
    virtual std::weak_ptr<Interruptible> interruptible() { return {}; }
  };

  explicit Done(Call* call) : call_(call) {}
  Done(Done&& other) noexcept : call_(std::exchange(other.call_, nullptr)) {}
  Done& operator=(Done&& other) noexcept;
  ~Done();

  // Sends the response if `status` is OK, else `status`. The request and the response of the call
  // must not be touched afterwards.
  void operator()(Status status = Status());
  // Returns the client's identity, or null if access control is off. It must be called before the
  // call is completed.
  std::shared_ptr<const transport::Caller> caller() const { return call_->caller(); }
  // Returns a number that is equal for the calls of one connection. The same restriction applies.
  std::uintptr_t connection() const { return call_->connection(); }
  // These two are parts of a store::RequestContext. The same restriction applies.
  std::shared_ptr<RequestTrace> trace() const { return call_->trace(); }
  std::weak_ptr<Interruptible> interruptible() const { return call_->interruptible(); }

 private:
  Call* call_;
};

// Returns a callback for a Result that completes the call: with the error, or after it has passed
// the value to `fill`.
template <class Fill>
auto FinishWith(Done done, Fill fill) {
  return [done = std::move(done), fill = std::move(fill)](const auto& result) mutable {
    if (result.ok()) fill(result.value());
    done(result.status());
  };
}

// The handler of a call that takes exactly one request and streams its responses.
template <class Request>
class SingleRequestStream : public transport::StreamHandler {
 public:
  void OnMessage(const transport::Message& message) final {
    if (std::exchange(has_request_, true)) return RejectRequestCount();
    OnRequest(static_cast<const Request&>(message));
  }
  void OnHalfClosed() final {
    if (!has_request_) RejectRequestCount();
  }
  void OnClosed(const Status& /*status*/) override {}

 private:
  virtual void OnRequest(const Request& request) = 0;
  // Ends the call, whose client has sent a second request or none.
  virtual void RejectRequestCount() = 0;

  bool has_request_ = false;
};

// The registry of gRPC methods. Services add their handlers, and the server looks them up by name.
//
// It is filled before the server starts. After that it is immutable and thread-safe.
class Methods {
 public:
  struct Unary {
    const transport::Message* request;  // The request and response prototypes are never destroyed.
    const transport::Message* response;
    // Runs on a server thread and must not block. The messages stay valid until Done is invoked.
    std::function<void(const transport::Message&, transport::Message*, Done)> handle;
    // Copies the client's gRPC timeout into the request. It is null if the request type has no
    // field for a time limit.
    void (*apply_timeout)(transport::Message* request, Duration timeout) = nullptr;
    ResponseErrors (*errors_of)(const transport::Message& response) = nullptr;
    CallRecorder* recorder = nullptr;  // It is null unless RecordIn() was called.
  };
  struct Stream {
    const transport::Message* received;  // The prototype of the messages that the client sends.
    transport::StreamFactory open;
    CallRecorder* recorder = nullptr;
  };
  using Method = std::variant<Unary, Stream>;

  // Registers a unary method. `name` has the form "/package.Service/Call" and must not be
  // registered yet.
  //
  //   methods.Handle<RawGetRequest, RawGetResponse>("/tikvpb.Tikv/RawGet", [...](
  //       const RawGetRequest& request, RawGetResponse* response, Done done) { ... });
  template <class Request, class Response>
  void Handle(std::string name, std::function<void(const Request&, Response*, Done)> handler) {
    Add(std::move(name),
        Unary{&Request::default_instance(), &Response::default_instance(),
              [handler = std::move(handler)](const transport::Message& request,
                                             transport::Message* response, Done done) {
                handler(static_cast<const Request&>(request), static_cast<Response*>(response),
                        std::move(done));
              },
              TimeoutSetterOf<Request>(),
              [](const transport::Message& response) {
                return ErrorsOf(static_cast<const Response&>(response));
              }});
  }

  // Registers a function whose first argument is `context`, which outlives the server.
  template <class Context, class Request, class Response>
  void HandleWith(std::string name, void (*serve)(Context&, const Request&, Response*, Done),
                  std::type_identity_t<Context>& context) {
    Handle<Request, Response>(
        std::move(name), [serve, &context](const Request& request, Response* response, Done done) {
          serve(context, request, response, std::move(done));
        });
  }

  // Registers a streaming method. The handlers that `open` creates receive messages of type
  // Received.
  template <class Received>
  void HandleStream(std::string name, transport::StreamFactory open) {
    Add(std::move(name), Stream{&Received::default_instance(), std::move(open)});
  }

  // Registers a streaming method whose handlers are constructed as Handler(args..., sender).
  template <class Received, class Handler, class... Args>
  void HandleStreamWith(std::string name, const Args&... args) {
    HandleStream<Received>(std::move(name), [args...](const std::string& /*peer*/, auto sender) {
      return std::make_unique<Handler>(args..., std::move(sender));
    });
  }

  // Makes the server record the calls of all methods that are registered so far. `metrics` outlives
  // the server and its calls.
  void RecordIn(CallMetrics& metrics);

  // Returns null if no such method is registered.
  const Method* Find(const std::string& name) const;
  // Returns the names of all registered services, in the form "package.Service".
  std::set<std::string> services() const;

 private:
  // Longer timeouts are not copied into requests, because no request runs that long.
  static constexpr Duration kMaxTimeLimit = Seconds(600);

  // Returns the Unary::apply_timeout function for a TiKV request, which carries a time limit in its
  // context. Returns null for other request types.
  template <class Request>
  static auto TimeoutSetterOf() -> void (*)(transport::Message*, Duration) {
    if constexpr (requires(Request r) { r.mutable_context()->max_execution_duration_ms(); }) {
      return [](transport::Message* request, Duration timeout) {
        if (timeout > kMaxTimeLimit) return;
        auto* context = static_cast<Request*>(request)->mutable_context();
        const auto millis =
            std::max<std::uint64_t>(1, static_cast<std::uint64_t>(ToMilliseconds(timeout)));
        const std::uint64_t given = context->max_execution_duration_ms();
        if (given == 0 || given > millis) context->set_max_execution_duration_ms(millis);
      };
    }
    return nullptr;
  }

  void Add(std::string name, Method method);

  std::map<std::string, Method, std::less<>> methods_;
};

}  // namespace rutile::rpc
