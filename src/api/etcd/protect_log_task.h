#pragma once

#include <utility>

#include "access/log_task_rights.h"
#include "api/etcd/etcd_convert.h"
#include "api/etcd/secret_values.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Returns `handler`, preceded by CheckMayEndangerLogTask() for the requests that need it.
template <class Handler>
auto ProtectLogTask(placement::Placement& placement, Handler handler) {
  return [&placement, handler](const auto& request, auto* response, Done done) {
    if (done.caller() == nullptr || !access::EndangersLogTask(request)) {
      return handler(placement, request, response, std::move(done));
    }
    placement.CurrentView(
        [=, &placement, &request, done = std::move(done)](const auto& view) mutable {
          if (!view.ok()) return done(ToEtcdStatus(view.status()));
          const Status allowed = CheckMayEndangerLogTask(*done.caller(), view.value()->etcd);
          allowed.ok() ? handler(placement, request, response, std::move(done)) : done(allowed);
        });
  };
}

}  // namespace rutile::rpc
