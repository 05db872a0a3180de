#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "base/status.h"
#include "placement/etcd/watchers.h"
#include "placement/placement.h"
#include "transport/stream.h"

namespace rutile::rpc {

// A stream that tells a client what happens to placement's values, as fast as it reads. What it has
// not read yet is in the history of the values, not here: a slow client costs no memory.
//
// Safe from any thread. Whoever makes one calls placement's WatchValues with it.
class ValueStream : public placement::ValueWatcher {
 public:
  ValueStream(placement::Placement& placement, std::shared_ptr<transport::StreamSender> sender)
      : placement_(placement), sender_(std::move(sender)) {}

  void OnValues() final { Pump(); }
  void OnLeaderLost() final;
  // The stream's OnDrained.
  void OnDrained();
  // Says nothing from now on.
  void Close();

 protected:
  // What is to be said next, from a state that does not get older; null: nothing at the moment.
  // Called by one thread at a time.
  virtual std::unique_ptr<transport::Message> Next(const placement::State& state)
      REQUIRES(mutex_) = 0;
  // For Next(): what it returns is the last message, and the stream ends so.
  void EndAfterThis(Status status) REQUIRES(mutex_) { end_ = std::move(status); }
  // Sends what Next() gives until there is nothing, or the client has enough to read. Whoever comes
  // while another one is at it only has it look again.
  void Pump();

  placement::Placement& placement() const { return placement_; }
  transport::StreamSender& sender() const { return *sender_; }

  Mutex mutex_;

 private:
  // Waiting for the client: then it is asked whether it wants more.
  static constexpr std::size_t kEnoughBytes = 1u << 20;

  // Does the work of Pump(), which catches its exceptions.
  void SendPending();

  placement::Placement& placement_;
  const std::shared_ptr<transport::StreamSender> sender_;
  bool pumping_ GUARDED_BY(mutex_) = false;
  bool again_ GUARDED_BY(mutex_) = false;
  bool held_ GUARDED_BY(mutex_) = false;  // Until the client has read what it has.
  bool closed_ GUARDED_BY(mutex_) = false;
  std::uint64_t drained_ GUARDED_BY(mutex_) = 0;  // How often.
  std::optional<Status> end_ GUARDED_BY(mutex_);
};

}  // namespace rutile::rpc
