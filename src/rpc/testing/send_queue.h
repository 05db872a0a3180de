#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>

#include "base/mutex.h"
#include "base/status.h"
#include "transport/stream.h"

namespace grpc {
class ByteBuffer;
}  // namespace grpc

namespace rutile::rpc {

// Queues messages for a gRPC stream, which accepts only one write at a time.
//
// Invariants:
//   1. At most one operation on the wire is in progress, a write or the finish. The finish is
//      started once and last, so the Wire object is alive whenever an operation is started.
//   2. Nothing is written after a write has failed or Abort() was called.
//
// Thread-safe. Operations on the wire are started with no lock held.
class SendQueue final : public transport::StreamSender {
 public:
  // The gRPC stream that the queue writes to.
  class Wire {
   public:
    virtual ~Wire() = default;
    // `buffer` stays valid until the wire calls OnWritten().
    virtual void StartWrite(const grpc::ByteBuffer* buffer) = 0;
    virtual void StartFinish(const Status& status) = 0;
  };

  // `wire` must stay alive until its StartFinish() is called.
  SendQueue(Wire* wire, std::size_t limit_bytes);
  ~SendQueue() override;

  std::size_t Send(const transport::Message& message) override;
  void Finish(Status status) override;

  // Drops the queued messages, and finishes as soon as no write is in progress. It overrides a
  // Finish() that has not started yet.
  void Abort(Status status);

  struct Written {
    bool drained = false;         // The queue is empty, and the stream is open.
    bool resume_reading = false;  // The caller had paused reading and may resume.
  };
  // Called when the write in progress has completed.
  Written OnWritten(bool ok);

  // Returns true if more than `limit` bytes are queued. OnWritten() then reports when at most half
  // of `limit` is left.
  bool PauseReading(std::size_t limit);

 private:
  // Starts the next write or the finish, if one is due. It is called with the lock held, and
  // releases it.
  void StartNextOperation() RUTILE_ATTRIBUTE(release_capability(mutex_));
  void DropWaiting() REQUIRES(mutex_);

  Wire* const wire_;
  const std::size_t limit_bytes_;

  Mutex mutex_;
  std::deque<std::unique_ptr<grpc::ByteBuffer>> waiting_ GUARDED_BY(mutex_);
  // Null if no write is in progress.
  std::unique_ptr<grpc::ByteBuffer> writing_ GUARDED_BY(mutex_);
  std::size_t bytes_ GUARDED_BY(mutex_) = 0;         // The size of waiting_ and writing_.
  std::size_t resume_below_ GUARDED_BY(mutex_) = 0;  // Zero if reading is not paused.
  std::optional<Status> finish_ GUARDED_BY(mutex_);  // Requested, but not started yet.
  bool aborted_ GUARDED_BY(mutex_) = false;
  bool finished_ GUARDED_BY(mutex_) = false;  // The finish has been started.
};

}  // namespace rutile::rpc
