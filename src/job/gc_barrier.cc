#include "job/gc_barrier.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/gc/gc_barrier.h"

namespace rutile::job {

Status GcBarrier::Hold(std::uint64_t timestamp) {
  held_ = timestamp;
  RUTILE_RETURN_IF_ERROR(Renew(cluster_.timeout()));
  RUTILE_RETURN_IF_ERROR(Check());
  if (renewer_ != nullptr) return {};
  renewer_ = cluster_.process().Every(std::min(ttl_ / 4, Seconds(10)), [this] {
    const Status renewed = Renew(kBriefTimeout);
    if (!renewed.ok()) on_note_(fmt::format("warning: {}", renewed.message()));
  });
  return {};
}

Status GcBarrier::Check() const {
  if (passed_ <= held_) return {};
  return Status(Code::kOutOfRange, fmt::format("GC has passed timestamp {}, because the service "
                                               "safe point {} had expired or was ignored",
                                               held_.load(), service_));
}

Status GcBarrier::Renew(Duration timeout) {
  const auto renew = [&, ts = held_.load()](const auto& core, const auto& done) {
    const auto barrier = std::make_shared<client::GcBarrier>(core, service_, ttl_);
    barrier->Hold(ts, core->Now() + timeout, [=, this](const Result<std::uint64_t>& gc) {
      if (gc.ok() && gc.value() > ts) passed_ = gc.value();
      done(gc.ok() ? barrier->denial() : gc.status());
    });
  };
  return cluster_.Await<Status>(renew).WithContext("the service safe point " + service_);
}

Status GcBarrier::Remove(Duration timeout) {
  renewer_ = nullptr;
  passed_ = 0;
  const auto remove = [&](const auto& core, const auto& done) {
    client::GcBarrier(core, service_, ttl_).Update(0, 0, core->Now() + timeout, done);
  };
  return cluster_.Await<Result<std::uint64_t>>(remove).status();
}

}  // namespace rutile::job
