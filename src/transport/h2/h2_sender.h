#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/mutex.h"
#include "base/status.h"
#include "env/posix/event_loop.h"
#include "transport/h2/h2_connection.h"
#include "transport/stream.h"

namespace rutile::transport {

// The sending side of an HTTP/2 stream. The sending thread serializes each message into a buffer,
// and the connection's event loop moves that buffer to the stream, in order.
//
// The StreamSender methods are thread-safe. Only the loop's owner may call the others.
class H2Sender final : public StreamSender, public std::enable_shared_from_this<H2Sender> {
 public:
  // Finishes the stream. It runs on the loop's owner.
  using Finisher = std::function<void(const Status& status)>;

  H2Sender(posix::EventLoop& loop, std::size_t limit_bytes,
           std::shared_ptr<const Caller> caller = nullptr, std::string features = {})
      : loop_(loop),
        limit_bytes_(limit_bytes),
        caller_(std::move(caller)),
        features_(std::move(features)) {}

  std::size_t Send(const Message& message) override;
  std::size_t SendEncoded(const Message& prototype, ByteChain* encoded) override;
  void Finish(Status status) override;
  void FinishWithin(const Status& status, Duration grace) override;
  bool has_queued_output() const override;
  std::string_view features() const override { return features_; }
  void RequestResume() override;
  std::shared_ptr<const Caller> caller() const override { return caller_; }

  // --- Only the loop's owner may call these.

  // Records that the stream has sent everything it was given. Returns whether anything was written
  // since the last call.
  bool OnDrained();
  // Starts writing to `stream`, beginning with the messages that were queued before.
  void Open(std::weak_ptr<H2Stream> stream, Finisher finisher);
  // Records that the stream has ended. The sender no longer uses the loop, which may then be
  // destroyed.
  void Close();
  // Discards queued messages, and finishes with `status` unless the stream is already finishing.
  void Abort(const Status& status);
  // Returns the number of unsent bytes in this sender and its stream.
  std::size_t waiting() const;

 private:
  // Queues the framed message that `frame` appends to the chain that it is given. See Send().
  template <class Frame>
  std::size_t Queue(const Frame& frame);
  // Makes sure that the loop's owner calls FlushPending(). Returns true if the caller is the owner
  // and must call it after unlocking.
  bool Schedule() REQUIRES(mutex_);
  // Passes the queued messages and any finish request to the stream. Only the owner may call it.
  void FlushPending();

  posix::EventLoop& loop_;
  const std::size_t limit_bytes_;
  const std::shared_ptr<const Caller> caller_;
  const std::string features_;
  // Only the loop's owner accesses the next three fields.
  std::weak_ptr<H2Stream> stream_;
  Finisher finisher_;
  bool has_written_ = false;  // Set by a write and cleared by OnDrained().

  mutable Mutex mutex_;
  ByteChain pending_ GUARDED_BY(mutex_);  // Framed messages that the stream does not have yet.
  std::optional<Status> finish_ GUARDED_BY(mutex_);
  std::size_t in_stream_ GUARDED_BY(mutex_) = 0;  // The stream's unsent bytes at the last update.
  // The largest message since the queue was last empty. It does not count toward the limit.
  std::size_t largest_bytes_ GUARDED_BY(mutex_) = 0;
  bool finished_ GUARDED_BY(mutex_) = false;       // No more messages are accepted.
  bool scheduled_ GUARDED_BY(mutex_) = false;      // A FlushPending() task is posted.
  bool resume_posted_ GUARDED_BY(mutex_) = false;  // A RequestResume() task is posted.
  bool open_ GUARDED_BY(mutex_) = false;
  bool closed_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::transport
