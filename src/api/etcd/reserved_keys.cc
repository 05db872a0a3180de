#include "api/etcd/reserved_keys.h"

#include <string>
#include <utility>
#include <vector>

#include "codec/reserved_keys.h"

namespace rutile::rpc {

Status CheckNotReserved(std::string_view key) {
  if (!key.starts_with(codec::kReservedPrefix)) return {};
  return Status(Code::kFailedPrecondition,
                "the keys under /rutile/ hold the cluster's own state and cannot be changed; use "
                "another prefix");
}

Result<placement::EtcdOp> WithoutReservedKeys(placement::EtcdDeleteOp deletion) {
  const auto reserved = placement::EtcdKeyRange::WithPrefix(codec::kReservedPrefix);
  const placement::EtcdKeyRange& keys = deletion.keys;
  if (!keys.Contains(reserved.key) && !reserved.Contains(keys.key)) {
    return placement::EtcdOp(std::move(deletion));
  }
  std::vector<placement::EtcdTxn> nested(1);
  std::vector<placement::EtcdOp>& parts = nested.front().success;
  if (keys.key < reserved.key) {
    parts.emplace_back(placement::EtcdDeleteOp{{keys.key, reserved.key}, deletion.prev_kv});
  }
  if (keys.Contains(reserved.end)) {
    parts.emplace_back(placement::EtcdDeleteOp{{reserved.end, keys.end}, deletion.prev_kv});
  }
  if (parts.empty()) return CheckNotReserved(keys.key);
  return placement::EtcdOp(std::move(nested));
}

}  // namespace rutile::rpc
