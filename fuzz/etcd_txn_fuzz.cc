// An etcd transaction on its way from the wire to the state: it is converted, checked, encoded,
// decoded and applied to some values with history and a lease. The input is a TxnRequest.

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "base/check.h"
#include "codec/keys.h"
#include "fuzz/input.h"
#include "placement/command_limits.h"
#include "placement/etcd/apply.h"
#include "proto/etcd.pb.h"
#include "rpc/services/etcd/etcd_convert.h"

namespace rutile::fuzz {
namespace {

using placement::ValueBudget;
using placement::ValueCommand;
using placement::ValueOutcome;
using placement::Values;

constexpr ValueBudget::Limits kUnlimited = {
    .scans = SIZE_MAX, .steps = SIZE_MAX, .bytes = SIZE_MAX};

// The values in memory, and as the engine has them.
struct Replica {
  Values values = {};
  std::map<std::string, std::string> stored = {};

  ValueOutcome Apply(const ValueCommand& command, const ValueBudget::Limits& limits) {
    engine::WriteBatch changes;
    ValueBudget results(limits);
    ValueOutcome outcome = ApplyTo(values, command, Index(1), changes, results);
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
    const placement::WriteValue put{.key = key, .value = key, .lease = *key == 'c' ? 1 : 0};
    replica.Apply(rpc::Alone(put), kUnlimited);
  }
  replica.Apply(rpc::Alone(placement::DeleteValues{.keys = {.key = "d"}}), kUnlimited);
  replica.Apply(placement::CompactValues{.revision = 3}, kUnlimited);
  return replica;
}

void CheckRestart(const Replica& replica) {
  Values loaded;
  const std::size_t prefix = codec::PlacementKey("").size();
  for (const auto& [key, value] : replica.stored) {
    RUTILE_CHECK(loaded.Load(key.substr(prefix), value) == true);
  }
  RUTILE_CHECK(loaded.revision() == replica.values.revision());
  RUTILE_CHECK(loaded.bytes() == replica.values.bytes());
}

void TryTxn(const placement::ValueTxn& txn) {
  static const Replica before = ReplicaWithHistory();
  const std::string entry = placement::EncodeCommand(ValueCommand(txn));
  if (!placement::CheckProposal({.values = before.values}, entry).ok()) return;
  const placement::Command decoded = placement::DecodeCommand(entry).value();
  RUTILE_CHECK(placement::EncodeCommand(decoded) == entry);

  Replica whole = before, cut = before;
  const ValueOutcome outcome = whole.Apply(std::get<ValueCommand>(decoded), kUnlimited);
  const std::string result = EncodeValueOutcome(outcome);
  RUTILE_CHECK(EncodeValueOutcome(placement::DecodeValueOutcome(result).value()) == result);
  RUTILE_CHECK(cut.Apply(txn, {}).error == outcome.error);
  RUTILE_CHECK(cut.stored == whole.stored, "a limit on the result has changed what is written");
  if (outcome.error != placement::ValueError::kNone) RUTILE_CHECK(whole.stored == before.stored);
  if (OnlyReads(txn)) {
    RUTILE_CHECK(EncodeValueOutcome(ReadTxn(before.values, txn).value()) == result);
  }
  CheckRestart(whole);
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
