#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <utility>

#include "base/status.h"
#include "proto/brpb.pb.h"
#include "transport/stream.h"

namespace rutile::br {

// The sending side of one backup call. It tracks whether the client keeps up, and ends the call in
// the ways that BR understands. Thread-safe.
class BackupStream {
 public:
  explicit BackupStream(std::shared_ptr<transport::StreamSender> sender)
      : sender_(std::move(sender)) {}

  void Send(const ::backup::BackupResponse& response);
  // Ends the call. BR asks again for the ranges that no store has covered.
  void Finish(Status status = {});
  // Ends the call so that BR gives up the backup and shows `error`. Returns false if the call had
  // ended already.
  bool Fail(const Status& error);

  bool has_ended() const { return has_ended_.load(); }
  // Returns whether so many responses wait for the client that no more should be produced.
  bool is_congested() const { return unsent_bytes_.load() > kMaxUnsentBytes; }

  // The stream's handler passes these events on.
  void OnDrained() { unsent_bytes_.store(0); }
  void OnClosed() { has_ended_.store(true); }

 private:
  static constexpr std::size_t kMaxUnsentBytes = std::size_t{256} << 10;

  const std::shared_ptr<transport::StreamSender> sender_;
  std::atomic<std::size_t> unsent_bytes_ = 0;
  std::atomic<bool> has_ended_ = false;
};

}  // namespace rutile::br
