#include "server/gc_runner.h"

#include <algorithm>

#include "client/watch/lock_sweeper.h"

namespace rutile::server {

void GcRunner::Start() {
  coordinator_.reset();
  if (schedule_.interval == Duration()) return;
  client::GcOptions options;
  options.life_time = std::max(schedule_.life_time, min_life_time_);
  options.client.api = deps_.api;
  options.client.endpoints = deps_.endpoints();
  coordinator_ =
      std::make_unique<client::GcCoordinator>(std::move(options), schedule_.interval, deps_.node,
                                              deps_.connect, deps_.clock, random_, deps_.executor);
  coordinator_->Start();
}

void GcRunner::Reschedule(Schedule schedule) {
  if (schedule == schedule_) return;
  schedule_ = schedule;
  Start();
}

void GcRunner::SetMinLifeTime(Duration life_time) {
  const Duration before = std::max(schedule_.life_time, std::exchange(min_life_time_, life_time));
  if (std::max(schedule_.life_time, life_time) != before) Start();
}

void GcRunner::Stop() {
  if (coordinator_ != nullptr) coordinator_->Stop();
}

void GcRunner::SweepLocks(std::vector<KeyRange> ranges) {
  const client::TxnClientOptions options{.endpoints = deps_.endpoints(), .api = deps_.api};
  deps_.executor.Post([this, options, ranges = std::move(ranges)] {
    if (ranges.empty()) return sweeper_.reset();
    if (sweeper_ == nullptr) {
      sweeper_ = std::make_shared<client::LockSweeper>(std::make_shared<client::TxnCore>(
          options, deps_.connect, deps_.clock, random_, deps_.executor));
    }
    if (!sweeper_->is_busy()) sweeper_->Sweep(ranges);
  });
}

}  // namespace rutile::server
