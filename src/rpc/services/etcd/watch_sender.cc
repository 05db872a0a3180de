#include "rpc/services/etcd/watch_sender.h"

#include <google/protobuf/message_lite.h>

#include "base/exceptions.h"

namespace rutile::rpc {

void ValueStream::OnLeaderLost() {
  // In etcd's words. Its client opens the watches again where there is a leader, and goes on where
  // they were.
  sender_->Finish(Status(Code::kUnavailable, "etcdserver: no leader"));
}

void ValueStream::OnDrained() {
  {
    MutexLock lock(mutex_);
    ++drained_;
    held_ = false;
  }
  Pump();
}

void ValueStream::Close() {
  MutexLock lock(mutex_);
  closed_ = true;
}

void ValueStream::Pump() {
  Status status = CatchExceptions("sending the events of a watch", [this] { SendPending(); });
  if (status.ok()) return;
  // Events may have been lost, so the stream cannot continue.
  Close();
  sender_->Finish(std::move(status));
}

void ValueStream::SendPending() {
  {
    MutexLock lock(mutex_);
    again_ = true;
    if (pumping_) return;
    pumping_ = true;
  }
  for (;;) {
    std::unique_ptr<transport::Message> message;
    std::optional<Status> end;
    std::uint64_t drained = 0;
    {
      MutexLock lock(mutex_);
      while (message == nullptr && again_ && !held_ && !closed_) {
        again_ = false;
        message = Next(*placement_.View());
      }
      if (message == nullptr) {
        pumping_ = false;
        return;
      }
      again_ = true;
      drained = drained_;
      end.swap(end_);
      closed_ = closed_ || end;
    }
    const std::size_t waiting = sender_->Send(*message);
    if (end) sender_->Finish(std::move(*end));
    MutexLock lock(mutex_);
    held_ = waiting > kEnoughBytes && drained == drained_;
  }
}

}  // namespace rutile::rpc
