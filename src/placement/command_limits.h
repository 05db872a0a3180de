#pragma once

#include <cstddef>
#include <string_view>

#include "base/status.h"
#include "placement/command.h"

// The limits that a placement command must meet before it is proposed.
//
// Every replica applies every entry, and applies it again after a restart, so an entry that is too
// expensive stops the whole cluster permanently. Apply itself cannot reject one: earlier releases
// have acknowledged such entries, and their replicas would diverge from ours. The limits are
// therefore checked by the member that receives a request, and again by the leader.
namespace rutile::placement {

namespace command_limits {

// Limits an encoded command. The largest regular one is an etcd request of 3 MiB.
inline constexpr std::size_t kMaxCommandBytes = std::size_t{4} << 20;
// Limits the comparisons and operations of an etcd transaction, in all branches and at all levels.
inline constexpr std::size_t kMaxTxnOperations = 4096;
// Limits a service ID, and the name, address or version of a store.
inline constexpr std::size_t kMaxNameBytes = 1024;
inline constexpr std::size_t kMaxKeyspaceConfigBytes = std::size_t{64} << 10;
// These limit the parts of the state that clients can grow. Most of the state is copied for each
// applied command.
inline constexpr std::size_t kMaxServiceSafePointsBytes = std::size_t{4} << 20;
inline constexpr std::size_t kMaxKeyspacesBytes = std::size_t{16} << 20;
inline constexpr std::size_t kMaxSettingsBytes = std::size_t{4} << 20;
inline constexpr std::size_t kMaxStores = 10'000;

}  // namespace command_limits

// Checks the limits of a transaction that hold for any state. Together with the size limit of the
// etcd store, they bound the time that its comparisons and writes take.
Status CheckTxnShape(const EtcdTxn& txn);

// Returns OK if the encoded command may be proposed on top of `state`. Otherwise the command is
// malformed or too expensive (kInvalidArgument), or the state is full (kResourceExhausted).
Status CheckProposal(const State& state, std::string_view command);

}  // namespace rutile::placement
