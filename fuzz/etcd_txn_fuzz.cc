// Fuzzes an etcd transaction from the wire to the state machine. The input is a TxnRequest, which
// is converted, validated, encoded, decoded and applied to a store that has history and a lease.

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "api/etcd/etcd_convert.h"
#include "base/check.h"
#include "codec/keys.h"
#include "fuzz/input.h"
#include "placement/command_limits.h"
#include "placement/etcd/apply.h"
#include "proto/etcd.pb.h"

namespace rutile::fuzz {
namespace {

using placement::EtcdBudget;
using placement::EtcdCommand;
using placement::EtcdOutcome;
using placement::EtcdStore;

constexpr EtcdBudget::Limits kUnlimited = {.scans = SIZE_MAX, .steps = SIZE_MAX, .bytes = SIZE_MAX};

// The in-memory etcd state, and a map that stands in for the engine.
struct Replica {
  EtcdStore values = {};
  std::map<std::string, std::string> stored = {};

  EtcdOutcome Apply(const EtcdCommand& command, const EtcdBudget::Limits& limits) {
    engine::WriteBatch changes;
    EtcdBudget results(limits);
    EtcdOutcome outcome = ApplyEtcdCommand(values, command, Index(1), changes, results);
    for (const engine::WriteBatch::Change& change : changes.changes()) {
      if (change.kind == engine::WriteBatch::Kind::kPut) {
        stored[change.key] = change.value;
      } else {
        stored.erase(change.key);
      }
    }
    return outcome;
  }
};

Replica ReplicaWithHistory() {
  Replica replica;
  replica.Apply(placement::GrantLease{.id = 1, .ttl_seconds = 10}, kUnlimited);
  for (const char* key : {"a", "b", "c", "b", "d"}) {
    const placement::EtcdPutOp put{.key = key, .value = key, .lease = *key == 'c' ? 1 : 0};
    replica.Apply(rpc::SingleOpTxn(put), kUnlimited);
  }
  replica.Apply(rpc::SingleOpTxn(placement::EtcdDeleteOp{.keys = {.key = "d"}}), kUnlimited);
  replica.Apply(placement::CompactHistory{.revision = 3}, kUnlimited);
  return replica;
}

// Checks that loading the persisted records restores the same revision and size.
void CheckRestart(const Replica& replica) {
  EtcdStore loaded;
  const std::size_t prefix = codec::PlacementKey("").size();
  for (const auto& [key, value] : replica.stored) {
    RUTILE_CHECK(loaded.Load(key.substr(prefix), value) == true);
  }
  RUTILE_CHECK(loaded.revision() == replica.values.revision());
  RUTILE_CHECK(loaded.bytes() == replica.values.bytes());
}

void TryTxn(const placement::EtcdTxn& txn) {
  static const Replica before = ReplicaWithHistory();
  const std::string entry = placement::EncodeCommand(EtcdCommand(txn));
  if (!placement::CheckProposal({.etcd = before.values}, entry).ok()) return;
  const placement::Command decoded = placement::DecodeCommand(entry).value();
  RUTILE_CHECK(placement::EncodeCommand(decoded) == entry);

  Replica unlimited = before, limited = before;
  const EtcdOutcome outcome = unlimited.Apply(std::get<EtcdCommand>(decoded), kUnlimited);
  const std::string result = EncodeEtcdOutcome(outcome);
  RUTILE_CHECK(EncodeEtcdOutcome(placement::DecodeEtcdOutcome(result).value()) == result);
  RUTILE_CHECK(limited.Apply(txn, {}).error == outcome.error);
  RUTILE_CHECK(limited.stored == unlimited.stored, "the result limit changed what was written");
  if (outcome.error != placement::EtcdError::kNone) RUTILE_CHECK(unlimited.stored == before.stored);
  if (IsReadOnly(txn)) {
    RUTILE_CHECK(EncodeEtcdOutcome(ReadTxn(before.values, txn).value()) == result);
  }
  CheckRestart(unlimited);
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  etcdserverpb::TxnRequest request;
  if (!request.ParseFromArray(data, static_cast<int>(size))) return 0;
  const auto txn = rutile::rpc::ToTxn(request);
  if (txn.ok()) rutile::fuzz::TryTxn(txn.value());
  return 0;
}
