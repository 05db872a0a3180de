#pragma once

#include <grpcpp/completion_queue.h>
#include <pthread.h>

#include <thread>

// Completion queue helpers that the test server and the test channel, both built on the gRPC
// library, share.
namespace rutile::rpc {

// The tag that a completion queue returns when an operation has completed.
class Event {
 public:
  virtual ~Event() = default;
  // Runs on a thread that polls the queue.
  virtual void OnEvent(bool ok) = 0;
};

// An event that calls a member function of the object that contains it.
template <class Owner>
class EventOf final : public Event {
 public:
  using Member = void (Owner::*)(bool ok);
  EventOf(Owner* owner, Member member) : owner_(owner), member_(member) {}
  void OnEvent(bool ok) override { (owner_->*member_)(ok); }

 private:
  Owner* const owner_;
  const Member member_;
};

// Dispatches events until the queue is shut down and empty.
inline void PollEvents(grpc::CompletionQueue* queue) {
  ::pthread_setname_np(::pthread_self(), "grpc");
  void* tag = nullptr;
  bool ok = false;
  while (queue->Next(&tag, &ok)) static_cast<Event*>(tag)->OnEvent(ok);
}

}  // namespace rutile::rpc
