#include "api/etcd/watch_sender.h"

#include <google/protobuf/message_lite.h>

#include "api/etcd/secret_values.h"
#include "base/exceptions.h"

namespace rutile::rpc {

void WatchSender::OnLeaderLost() {
  // This is etcd's error message. Its client then reopens the watches on a member that has a
  // leader, and resumes at their last revisions.
  sender_->Finish(Status(Code::kUnavailable, "etcdserver: no leader"));
}

void WatchSender::OnDrained() {
  {
    MutexLock lock(mutex_);
    ++drain_count_;
    paused_ = false;
  }
  Pump();
}

void WatchSender::Close() {
  MutexLock lock(mutex_);
  closed_ = true;
}

void WatchSender::Pump() {
  Status status = CatchExceptions("sending the events of a watch", [this] { SendPending(); });
  if (status.ok()) return;
  // Events may have been lost, so the stream cannot continue.
  Close();
  sender_->Finish(std::move(status));
}

void WatchSender::SendPending() {
  {
    MutexLock lock(mutex_);
    poll_again_ = true;
    if (pumping_) return;
    pumping_ = true;
  }
  for (;;) {
    std::unique_ptr<transport::Message> message;
    std::optional<Status> end;
    std::uint64_t drained = 0;
    {
      MutexLock lock(mutex_);
      while (message == nullptr && poll_again_ && !paused_ && !closed_) {
        poll_again_ = false;
        message = NextMessage(*placement_.View());
      }
      if (message == nullptr) {
        pumping_ = false;
        return;
      }
      poll_again_ = true;
      drained = drain_count_;
      end.swap(final_status_);
      closed_ = closed_ || end;
    }
    HideSecretValues(sender_->caller().get(), message.get());
    const std::size_t queued_bytes = sender_->Send(*message);
    if (end) sender_->Finish(std::move(*end));
    MutexLock lock(mutex_);
    paused_ = queued_bytes > kMaxQueuedBytes && drained == drain_count_;
  }
}

}  // namespace rutile::rpc
