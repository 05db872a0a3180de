#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "transport/stream.h"

namespace rutile::rpc {

// The duty to answer one call. Whoever holds it completes it, on any thread, once; if it is
// destroyed instead (as when an executor that has shut down throws its tasks away), the caller gets
// kUnavailable. Move-only.
class Done {
 public:
  // A call that waits for its answer. Complete is called exactly once.
  class Call {
   public:
    virtual ~Call() = default;
    virtual void Complete(Status status) = 0;
    virtual std::shared_ptr<const transport::Caller> caller() const { return nullptr; }
  };

  explicit Done(Call* call) : call_(call) {}
  Done(Done&& other) noexcept : call_(std::exchange(other.call_, nullptr)) {}
  Done& operator=(Done&& other) noexcept;
  ~Done();

  // Sends the response if `status` is OK, else `status`. The request and the response of the call
  // must not be touched afterwards.
  void operator()(Status status = Status());
  // Null: nobody is asked for rights. Before the call is completed.
  std::shared_ptr<const transport::Caller> caller() const { return call_->caller(); }

 private:
  Call* call_;
};

// The calls that a server serves: services add theirs, a binding to a wire looks them up.
//
// Filled before a server starts; constant and safe from any thread from then on.
class Methods {
 public:
  struct Unary {
    const transport::Message* request;  // Prototypes, which live for ever.
    const transport::Message* response;
    // Runs on a thread of the binding and must not block. The messages live until Done is called.
    std::function<void(const transport::Message&, transport::Message*, Done)> handle;
    // Tells a request how long its client waits; null where a request has no place for that.
    void (*limit_time)(transport::Message* request, Duration timeout) = nullptr;
  };
  struct Stream {
    const transport::Message* received;
    transport::StreamFactory open;
  };
  using Method = std::variant<Unary, Stream>;

  // `name` is "/package.Service/Call". Requires that nobody has added it before.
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
              TimeLimitOf<Request>()});
  }

  // Likewise for a member of a service that fills the response and then runs what it is given.
  template <class Service, class Request, class Response>
  void HandleMember(std::string name, Service* service,
                    void (Service::*call)(const Request&, Response*, UniqueFunction<void()>)) {
    Handle<Request, Response>(
        std::move(name), [service, call](const Request& request, Response* response, Done done) {
          (service->*call)(request, response, [done = std::move(done)]() mutable { done(); });
        });
  }

  // Likewise for one that has to know who calls.
  template <class Service, class Request, class Response>
  void HandleMember(std::string name, Service* service,
                    void (Service::*call)(const Request&, Response*, UniqueFunction<void()>,
                                          std::shared_ptr<const transport::Caller>)) {
    Handle<Request, Response>(
        std::move(name), [service, call](const Request& request, Response* response, Done done) {
          std::shared_ptr<const transport::Caller> caller = done.caller();
          (service->*call)(
              request, response, [done = std::move(done)]() mutable { done(); }, std::move(caller));
        });
  }

  // The handlers that `open` makes receive messages of type Received.
  template <class Received>
  void HandleStream(std::string name, transport::StreamFactory open) {
    Add(std::move(name), Stream{&Received::default_instance(), std::move(open)});
  }

  // Null when nobody serves it.
  const Method* Find(const std::string& name) const;
  // "package.Service" of all that have been added so far.
  std::set<std::string> services() const;

 private:
  // Longer ones are left out: nothing takes so long here.
  static constexpr Duration kLongestLimit = Seconds(600);

  // Of TiKV's requests, which say for how long they may be worked on.
  template <class Request>
  static auto TimeLimitOf() -> void (*)(transport::Message*, Duration) {
    if constexpr (requires(Request r) { r.mutable_context()->max_execution_duration_ms(); }) {
      return [](transport::Message* request, Duration timeout) {
        if (timeout > kLongestLimit) return;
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
