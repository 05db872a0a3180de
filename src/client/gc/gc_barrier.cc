#include "client/gc/gc_barrier.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "proto/pdpb.pb.h"

namespace rutile::client {

GcBarrier::GcBarrier(std::shared_ptr<TxnCore> core, std::string service_id, Duration ttl)
    : core_(std::move(core)),
      service_id_(std::move(service_id)),
      ttl_seconds_(std::chrono::ceil<std::chrono::seconds>(ttl).count()) {}

void GcBarrier::Hold(std::uint64_t ts, Instant deadline,
                     std::function<void(Result<std::uint64_t>)> done) {
  is_busy_ = true;
  auto read_safe_point = [self = shared_from_this(), deadline,
                          done = std::move(done)](const Result<std::uint64_t>& updated) {
    if (IsDenial(updated.status())) {
      self->denial_ = updated.status();
      self->ttl_seconds_ = 0;
      self->may_exist_ = false;
    } else if (!updated.ok()) {
      return self->Finish(done, updated);
    }
    // Placement refuses a barrier below the minimum, which GC raises before the GC safe point.
    const std::uint64_t minimum = updated.ok() ? updated.value() : 0;
    self->core_->CallPlacement<pdpb::GetGCSafePointResponse>(
        "GetGCSafePoint", "the GC safe point", pdpb::GetGCSafePointRequest(), deadline,
        [self, done, minimum](const Result<pdpb::GetGCSafePointResponse>& response) {
          if (!response.ok()) return self->Finish(done, response.status());
          self->Finish(done, std::max(minimum, response.value().safe_point()));
        });
  };
  if (ttl_seconds_ <= 0) return read_safe_point(std::uint64_t{0});
  may_exist_ = true;
  Update(ts, ttl_seconds_, deadline, std::move(read_safe_point));
}

void GcBarrier::Remove() {
  // Closing a client waits for this request. If it fails, the TTL removes the barrier.
  constexpr Duration kRemoveTimeout = Seconds(2);
  is_removed_ = true;
  if (is_busy_ || !std::exchange(may_exist_, false)) return;
  Update(0, 0, core_->Now() + kRemoveTimeout, [](const Result<std::uint64_t>&) {});
}

void GcBarrier::Update(std::uint64_t ts, std::int64_t ttl_seconds, Instant deadline,
                       std::function<void(Result<std::uint64_t>)> done) {
  pdpb::UpdateServiceGCSafePointRequest request;
  request.set_service_id(service_id_);
  request.set_ttl(ttl_seconds);
  request.set_safe_point(ts);
  core_->CallPlacement<pdpb::UpdateServiceGCSafePointResponse>(
      "UpdateServiceGCSafePoint", "the service safe point", request, deadline,
      [done = std::move(done)](const Result<pdpb::UpdateServiceGCSafePointResponse>& response) {
        if (!response.ok()) return done(response.status());
        done(response.value().min_safe_point());
      });
}

void GcBarrier::Finish(const std::function<void(Result<std::uint64_t>)>& done,
                       Result<std::uint64_t> result) {
  is_busy_ = false;
  if (is_removed_) return Remove();
  done(std::move(result));
}

}  // namespace rutile::client
