// Keeps a copy of a key range in memory with a watch, while transactions move money between the
// accounts in it. The copy has the same total after every batch, because a watch delivers whole
// transactions. Halfway through, a second watch continues where the first one has stopped.
//
//   mirror HOST:PORT[,HOST:PORT...]

#include <rutile/client/client.h>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <map>
#include <memory>
#include <string>
#include <variant>

#include "endpoints.h"

namespace {

using rutile::Code;
using rutile::KeyRange;
using rutile::Result;
using rutile::Status;
using rutile::client::Await;
using rutile::client::Change;
using rutile::client::Client;
using rutile::client::Transaction;
using rutile::client::TxnError;
using rutile::client::TxnResult;
using rutile::client::Watch;
using rutile::client::WatchBatch;

constexpr int kTotal = 100;
constexpr int kTransfersPerWatch = 10;

// Sets both balances in one transaction, and returns its commit_ts.
Result<std::uint64_t> SetBalances(Client& client, const std::string& prefix, int moved) {
  const auto begun = Await<TxnResult<std::shared_ptr<Transaction>>>(
      [&](auto done) { client.txn().Begin(std::move(done)); });
  if (const auto* error = std::get_if<TxnError>(&begun)) {
    return Status(Code::kUnavailable, ToString(*error));
  }
  Transaction& transaction = *std::get<0>(begun);
  transaction.Put(prefix + "alice", std::to_string(kTotal - moved));
  transaction.Put(prefix + "bob", std::to_string(moved));
  const auto committed = Await(transaction, &Transaction::Commit);
  if (const auto* error = std::get_if<TxnError>(&committed)) {
    return Status(Code::kUnavailable, ToString(*error));
  }
  return std::get<0>(committed).value();
}

struct Mirror {
  // Applies batches until the copy includes the commit at `ts`.
  Status CatchUp(Watch& watch, std::uint64_t ts) {
    while (resolved_ts < ts) {
      const Result<WatchBatch> batch = Await(watch, &Watch::Next);
      if (!batch.ok()) return batch.status();
      for (const Change& change : batch.value().changes) {
        // A general consumer also handles deletions, deleted ranges and gaps.
        if (change.kind != Change::Kind::kPut) return Status(Code::kInternal, "expected a put");
        balances[change.key] = std::stoi(change.value);
        if (!batch.value().is_initial) ++changes;
      }
      if (batch.value().is_initial) continue;
      resolved_ts = batch.value().resolved_ts;
      if (total() != kTotal) return Status(Code::kInternal, "the copy has a part of a transaction");
    }
    return {};
  }
  int total() const {
    int sum = 0;
    for (const auto& [account, balance] : balances) sum += balance;
    return sum;
  }

  std::map<std::string, int> balances;
  std::uint64_t resolved_ts = 0;
  int changes = 0;
};

Status Run(Client& client) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const std::string prefix = "mirror" + std::to_string(now.count()) + "/";
  int moved = 0;
  RUTILE_ASSIGN_OR_RETURN(std::uint64_t last_commit, SetBalances(client, prefix, moved));
  Mirror mirror;
  for (const bool is_first : {true, false}) {
    const std::unique_ptr<Watch> watch =
        client.StartWatch({.range = KeyRange::WithPrefix(prefix),
                           .since = is_first ? last_commit : mirror.resolved_ts,
                           .initial = is_first});
    for (int i = 0; i < kTransfersPerWatch; ++i) {
      RUTILE_ASSIGN_OR_RETURN(last_commit, SetBalances(client, prefix, ++moved));
    }
    RUTILE_RETURN_IF_ERROR(mirror.CatchUp(*watch, last_commit));
  }
  std::printf("after %d changes the copy has %d, and bob has %d\n", mirror.changes, mirror.total(),
              mirror.balances[prefix + "bob"]);
  return {};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::fprintf(stderr, "usage: %s HOST:PORT[,HOST:PORT...]\n", argv[0]);
    return 2;
  }
  const auto client = Client::Open({.endpoints = SplitEndpoints(argv[1])});
  const Status status = client.ok() ? Run(*client.value()) : client.status();
  if (!status.ok()) std::fprintf(stderr, "error: %s\n", status.ToString().c_str());
  return status.ok() ? 0 : 1;
}
