#pragma once

#include <string>

#include "codec/tidb_keys.h"
#include "placement/etcd/etcd_store.h"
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

}  // namespace rutile::rpc
