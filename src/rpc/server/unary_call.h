#pragma once

#include <google/protobuf/arena.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/interruptible.h"
#include "base/mutex.h"
#include "env/env.h"
#include "rpc/dispatch/call_metrics.h"
#include "rpc/dispatch/slow_requests.h"
#include "rpc/server/server_connection.h"

namespace rutile::rpc {

// A response up to this size is never dropped under overload.
inline constexpr std::size_t kSmallResponseBytes = std::size_t{4} << 10;

// Streaming calls use these three, too.
Status TooManyRequestBytes();
// Ends the call with gRPC's UNAUTHENTICATED or PERMISSION_DENIED. `recorder` may be null.
void DenyCall(transport::H2Stream& stream, const transport::Caller::Denial& denial,
              CallRecorder* recorder);
Status DecodeRequest(std::string_view bytes, std::size_t max_elements, transport::Message* message);

// Times one unary call and records its outcome in the metrics. A TiKV call is also traced, for the
// slow log. Not thread-safe: the call's handler runs between Begin() and End().
class CallObserver {
 public:
  // `slow` may be null.
  CallObserver(const Methods::Unary& method, SlowRequests* slow)
      : recorder_(method.recorder), errors_of_(method.errors_of), slow_(slow) {}

  void Begin(const std::string& path);
  void End(const Status& status, const transport::Message& response);
  // Records a call that ends without Begin().
  void Reject(const Status& status);
  // Returns null if the call is not traced.
  const std::shared_ptr<RequestTrace>& trace() const { return trace_; }

 private:
  CallRecorder* const recorder_;  // It is null if the server has no call metrics.
  ResponseErrors (*const errors_of_)(const transport::Message&);
  SlowRequests* const slow_;
  std::shared_ptr<RequestTrace> trace_;
  std::string name_;    // The method name, if the call is traced.
  Instant began_ = {};  // It is set if the call is not traced.
};

// The state of one unary call, from its encoded request to its response.
//
// The stream and the handler's Done callback share ownership, so either may end first. Complete()
// may run on any thread and posts the response to the loop. The other functions that use the stream
// run on the loop.
class UnaryCall final : public Done::Call,
                        public Interruptible,
                        public std::enable_shared_from_this<UnaryCall> {
 public:
  UnaryCall(transport::H2Stream& stream, ServerConnection& connection, const Methods::Unary& method,
            std::shared_ptr<const transport::Caller> caller);

  // Decodes the request. Start() reports a failure.
  void Decode(std::string_view bytes);
  // Decodes a request that still has its gRPC prefix in `pool`, and then runs `then` on the loop.
  void DecodeIn(TaskPool& pool, std::string framed, Task then);
  // Checks access and starts the handler. `timeout` is the client's, or zero if it has none.
  void Start(const std::string& path, Duration timeout);

  std::shared_ptr<const transport::Caller> caller() const override { return caller_; }
  std::uintptr_t connection() const override {
    return reinterpret_cast<std::uintptr_t>(&connection_);
  }
  std::shared_ptr<RequestTrace> trace() const override { return observer_.trace(); }
  std::weak_ptr<Interruptible> interruptible() override { return self_; }
  void Interrupt(const Status& status) override;
  void Complete(Status status) override;

  // Sends the response headers early, because a client limits the transfer time of a small call
  // until they arrive.
  void OnSlowReplication();
  // Detaches the call from its stream, which has ended or is abandoned. A later response is
  // dropped.
  void Close();

 private:
  // Small requests and their responses fit into this inline block and need no further allocation.
  static constexpr std::size_t kArenaBytes = 1024;

  struct Request {
    transport::Message* const message;  // Allocated in arena_.
    const std::size_t max_elements;
    RequestMemory::Charge charge;
    std::size_t bytes = 0;
    // It is set for a request that the pool has decoded, once the handler has returned.
    std::atomic<bool> is_freed_early = false;
    transport::Caller::Audit audit = {};  // It is empty unless the call is audited.
  };

  void Reject(const Status& status);
  // Encodes the response. A large one counts as unsent from here on, because the loop may be slow
  // to pick it up.
  Status Encode();
  void SendResponse();

  transport::H2Stream* stream_;   // Used only on the loop. Null once closed.
  ServerConnection& connection_;  // Valid while stream_ is not null.
  posix::EventLoop& loop_;
  const Methods::Unary& method_;
  OpenCalls* const open_calls_;
  CallObserver observer_;
  const std::shared_ptr<const transport::Caller> caller_;
  const std::shared_ptr<MemoryQuota> unsent_;
  const std::size_t max_unsent_bytes_;
  std::shared_ptr<void> replication_reports_;
  bool may_wait_behind_others_ = false;
  std::optional<QuotaCharge> response_charge_;
  std::shared_ptr<UnaryCall> self_;  // Keeps the call alive until Complete().
  Mutex mutex_;
  bool closed_ GUARDED_BY(mutex_) = false;
  // Decode() and Complete() write these two, and the loop reads them afterward.
  Status status_;
  std::string encoded_response_;
  transport::Message* response_ = nullptr;  // Allocated in arena_.
  bool has_started_ = false;                // Used only on the loop.
  alignas(std::max_align_t) char block_[kArenaBytes];
  google::protobuf::Arena arena_{block_, kArenaBytes};
  Request request_;
};

}  // namespace rutile::rpc
