#pragma once

#include <string>
#include <utility>

#include "access/log_task_rights.h"
#include "codec/tidb_keys.h"
#include "placement/etcd/etcd_store.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"
#include "transport/stream.h"

// BR stores its log backup task in etcd, with the credentials of the storage. Only administrators
// get such a value, and only through the etcd API. For all others it is empty.
namespace rutile::rpc {

inline std::string PublicValueOf(const placement::EtcdKeyValue& pair) {
  return pair.key.starts_with(codec::kLogBackupTaskPrefix) ? std::string() : pair.value;
}

// Clears the values in a response of the etcd API that `caller` may not see. Null may see all.
void HideSecretValues(const transport::Caller* caller, transport::Message* response);

// Fails if a task exists and `caller` is no administrator.
Status CheckMayEndangerLogTask(const transport::Caller& caller, const placement::EtcdStore& etcd);

// Returns `handler`, preceded by that check for the requests that need it.
template <class Handler>
auto ProtectLogTask(placement::Placement& placement, Handler handler) {
  return [&placement, handler](const auto& request, auto* response, Done done) {
    if (done.caller() == nullptr || !access::EndangersLogTask(request)) {
      return handler(placement, request, response, std::move(done));
    }
    placement.CurrentView(
        [=, &placement, &request, done = std::move(done)](const auto& view) mutable {
          if (!view.ok()) return done(view.status());
          const Status allowed = CheckMayEndangerLogTask(*done.caller(), view.value()->etcd);
          allowed.ok() ? handler(placement, request, response, std::move(done)) : done(allowed);
        });
  };
}

}  // namespace rutile::rpc
