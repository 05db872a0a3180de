#pragma once

#include <cstdint>

#include "client/channel.h"
#include "client/txn_client.h"
#include "env/env.h"
#include "kv/txn/status_guard.h"

namespace rutile::rpc {

// Returns a source that asks the leaders of a transaction's keys as any client would, even if this
// node is one of them. It works on `executor`, which must stop before the source is destroyed.
// `clock` outlives the source.
kv::TxnStatusSource NewTxnStatusSource(const client::TxnClientOptions& options,
                                       const client::Connect& connect, const Clock& clock,
                                       std::uint64_t seed, Executor& executor);

}  // namespace rutile::rpc
