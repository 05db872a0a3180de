#include "transport/h2/h2_sender.h"

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <utility>

#include "base/exceptions.h"
#include "transport/h2/grpc_framing.h"

namespace rutile::transport {

template <class Frame>
std::size_t H2Sender::Queue(const Frame& frame) {
  bool should_flush = false;
  std::size_t waiting = 0;
  {
    MutexLock lock(mutex_);
    if (closed_ || finished_) return 0;
    const std::size_t before = pending_.size() + in_stream_;
    Status encoded;
    const Status caught =
        CatchExceptions("encoding a message", [&, out = &pending_] { encoded = frame(out); });
    if (!caught.ok()) encoded = caught;
    waiting = pending_.size() + in_stream_;
    if (before == 0) largest_bytes_ = 0;
    // Only a message that would crowd out its neighbors is exempt.
    if (const std::size_t bytes = waiting - before; bytes > limit_bytes_ / 2) {
      largest_bytes_ = std::max(largest_bytes_, bytes);
    }
    if (encoded.ok() && waiting > limit_bytes_ + largest_bytes_) {
      encoded = Status(Code::kResourceExhausted,
                       std::to_string(waiting) + " bytes are queued on a stream whose limit is " +
                           std::to_string(limit_bytes_));
    }
    if (!encoded.ok()) {
      pending_.Clear();
      finished_ = true;
      finish_ = std::move(encoded);
      waiting = 0;
    }
    should_flush = Schedule();
  }
  if (should_flush) FlushPending();
  return waiting;
}

std::size_t H2Sender::Send(const Message& message) {
  return Queue([&message](ByteChain* out) { return AppendFramed(message, out->Tail()); });
}

std::size_t H2Sender::SendEncoded(const Message& /*prototype*/, ByteChain* encoded) {
  const std::size_t waiting = Queue([encoded](ByteChain* out) {
    const auto prefix = EncodePrefix(encoded->size());
    out->Append({prefix.data(), prefix.size()});
    encoded->MoveTo(out);
    return Status();
  });
  encoded->Clear();
  return waiting;
}

void H2Sender::Finish(Status status) {
  bool should_flush = false;
  {
    MutexLock lock(mutex_);
    if (closed_ || finished_) return;
    finished_ = true;
    finish_ = std::move(status);
    should_flush = Schedule();
  }
  if (should_flush) FlushPending();
}

void H2Sender::FinishWithin(const Status& status, Duration grace) {
  Finish(status);
  MutexLock lock(mutex_);
  if (!open_ || closed_) return;
  loop_.PostAfter(grace, [weak = weak_from_this()] {
    const std::shared_ptr<H2Sender> self = weak.lock();
    if (self == nullptr) return;
    if (const std::shared_ptr<H2Stream> stream = self->stream_.lock()) stream->Reset();
  });
}

bool H2Sender::has_queued_output() const {
  MutexLock lock(mutex_);
  return pending_.size() + in_stream_ > 0;
}

void H2Sender::RequestResume() {
  MutexLock lock(mutex_);
  if (!open_ || closed_ || resume_posted_) return;
  resume_posted_ = true;
  // Always post, because the caller may be inside a callback of the stream.
  loop_.Post([self = shared_from_this()] {
    {
      MutexLock again(self->mutex_);
      self->resume_posted_ = false;
      if (self->closed_) return;
    }
    if (const std::shared_ptr<H2Stream> stream = self->stream_.lock()) {
      stream->Guarded([&] { stream->OnResumeRequested(); });
    }
  });
}

// Holding the lock keeps the loop valid, because Close() runs before the loop is destroyed.
bool H2Sender::Schedule() {
  if (!open_) return false;
  if (loop_.IsOwner()) return true;
  if (scheduled_) return false;
  scheduled_ = true;
  loop_.Post([self = shared_from_this()] { self->FlushPending(); });
  return false;
}

bool H2Sender::OnDrained() {
  {
    MutexLock lock(mutex_);
    in_stream_ = 0;
  }
  return std::exchange(has_written_, false);
}

void H2Sender::Open(std::weak_ptr<H2Stream> stream, Finisher finisher) {
  stream_ = std::move(stream);
  finisher_ = std::move(finisher);
  {
    MutexLock lock(mutex_);
    open_ = true;
  }
  FlushPending();
}

void H2Sender::FlushPending() {
  ByteChain pending;
  std::optional<Status> finish;
  const std::shared_ptr<H2Stream> stream = stream_.lock();
  {
    MutexLock lock(mutex_);
    scheduled_ = false;
    if (closed_) return;
    pending.Swap(pending_);
    finish.swap(finish_);
    if (stream != nullptr) in_stream_ = stream->unsent() + pending.size();
  }
  if (stream == nullptr) return;
  if (!pending.empty()) {
    if (const Status admitted = stream->AdmitUnsent(pending.size()); !admitted.ok()) {
      return Abort(admitted);
    }
    has_written_ = true;
    stream->Guarded([&] { stream->Write(&pending); });
  }
  if (finish) finisher_(*finish);
}

void H2Sender::Close() {
  MutexLock lock(mutex_);
  closed_ = true;
  pending_.Clear();
  finish_.reset();
}

void H2Sender::Abort(const Status& status) {
  {
    MutexLock lock(mutex_);
    if (closed_) return;
    pending_.Clear();
    finish_.reset();
    finished_ = true;
  }
  if (finisher_) finisher_(status);
}

std::size_t H2Sender::waiting() const {
  const std::shared_ptr<H2Stream> stream = stream_.lock();
  MutexLock lock(mutex_);
  return pending_.size() + (stream == nullptr ? 0 : stream->unsent());
}

}  // namespace rutile::transport
