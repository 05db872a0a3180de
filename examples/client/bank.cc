// Transfers money between accounts from several threads concurrently, and then checks the total. No
// money may be lost or created, and each transfer must happen exactly once, whatever the network
// does.
//
//   bank HOST:PORT[,HOST:PORT...]

#include <rutile/client/client.h>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "endpoints.h"

namespace {

using rutile::client::Await;
using rutile::client::Client;
using rutile::client::Timestamp;
using rutile::client::Transaction;
using rutile::client::TxnClient;
using rutile::client::TxnCode;
using rutile::client::TxnError;
using rutile::client::TxnResult;

constexpr int kAccounts = 10;
constexpr int kTellers = 4;
constexpr int kTransfersEach = 25;
constexpr int kInitialBalance = 100;

// Builds the keys of one run. Each run uses its own prefix, so that runs do not interfere.
struct Bank {
  std::string name;
  std::string Account(int number) const { return name + "/account/" + std::to_string(number); }
  std::string Receipt(const std::string& id) const { return name + "/receipt/" + id; }
};

TxnResult<std::shared_ptr<Transaction>> Begin(TxnClient& client) {
  return Await<TxnResult<std::shared_ptr<Transaction>>>(
      [&](auto done) { client.Begin(std::move(done)); });
}

// Makes one attempt at a transfer, in one transaction. It also inserts a receipt key that is unique
// to the transfer, so at most one attempt can commit.
std::optional<TxnError> TryTransfer(TxnClient& client, const Bank& bank, const std::string& id,
                                    int from, int to, int amount) {
  auto begun = Begin(client);
  if (auto* error = std::get_if<TxnError>(&begun)) return *error;
  Transaction& transaction = *std::get<0>(begun);

  const auto read = Await(transaction, &Transaction::BatchGet,
                          std::vector<std::string>{bank.Account(from), bank.Account(to)});
  if (const auto* error = std::get_if<TxnError>(&read)) return *error;
  const Transaction::Pairs& balances = std::get<0>(read);
  transaction.Insert(bank.Receipt(id), std::to_string(amount));
  const int from_balance = std::stoi(balances.at(bank.Account(from)));
  if (from_balance >= amount) {
    const int to_balance = std::stoi(balances.at(bank.Account(to)));
    transaction.Put(bank.Account(from), std::to_string(from_balance - amount));
    transaction.Put(bank.Account(to), std::to_string(to_balance + amount));
  }
  const auto committed = Await(transaction, &Transaction::Commit);
  if (const auto* error = std::get_if<TxnError>(&committed)) return *error;
  return std::nullopt;
}

// Retries a random transfer until it is known to have committed. Returns nullopt on success.
std::optional<TxnError> Transfer(TxnClient& client, const Bank& bank, const std::string& id,
                                 std::mt19937& random) {
  std::uniform_int_distribution<int> account(0, kAccounts - 1);
  const int from = account(random);
  const int to = (from + 1 + account(random) % (kAccounts - 1)) % kAccounts;
  constexpr int kAttempts = 100;
  std::optional<TxnError> error;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    error = TryTransfer(client, bank, id, from, to, 1 + account(random));
    if (!error) return std::nullopt;
    switch (error->code) {
      case TxnCode::kAlreadyExists:
        return std::nullopt;  // An earlier attempt committed, but its response was lost.
      case TxnCode::kWriteConflict:
      case TxnCode::kRolledBack:
      case TxnCode::kLocked:
      case TxnCode::kUnavailable:
      case TxnCode::kUndetermined:
        break;  // Retry. After kUndetermined, the receipt prevents a second commit.
      default: return error;
    }
    // Back off exponentially, with jitter.
    std::uniform_int_distribution<int> pause(1, 2 << std::min(attempt, 6));
    std::this_thread::sleep_for(std::chrono::milliseconds(pause(random)));
  }
  return error;
}

std::optional<TxnError> OpenAccounts(TxnClient& client, const Bank& bank) {
  auto begun = Begin(client);
  if (auto* error = std::get_if<TxnError>(&begun)) return *error;
  Transaction& transaction = *std::get<0>(begun);
  for (int i = 0; i < kAccounts; ++i)
    transaction.Insert(bank.Account(i), std::to_string(kInitialBalance));
  const auto committed = Await(transaction, &Transaction::Commit);
  if (const auto* error = std::get_if<TxnError>(&committed)) return *error;
  return std::nullopt;
}

// Sums the balances and counts the receipts, all in one snapshot.
std::optional<TxnError> Count(TxnClient& client, const Bank& bank, int* money, int* receipts) {
  auto begun = Begin(client);
  if (auto* error = std::get_if<TxnError>(&begun)) return *error;
  const auto scanned = Await(*std::get<0>(begun), &Transaction::Scan, bank.name + "/",
                             bank.name + "0", std::size_t{1000});
  if (const auto* error = std::get_if<TxnError>(&scanned)) return *error;
  for (const auto& [key, value] : std::get<0>(scanned)) {
    if (key.starts_with(bank.name + "/account/")) *money += std::stoi(value);
    if (key.starts_with(bank.name + "/receipt/")) ++*receipts;
  }
  return std::nullopt;
}

int Fail(const TxnError& error) {
  std::fprintf(stderr, "error: %s\n", ToString(error).c_str());
  return 1;
}

int Run(TxnClient& client) {
  std::random_device seed;
  const Bank bank{.name = "bank-" + std::to_string(seed())};
  if (const auto error = OpenAccounts(client, bank)) return Fail(*error);

  std::atomic<int> failed = 0;
  std::vector<std::thread> tellers;
  for (int teller = 0; teller < kTellers; ++teller) {
    tellers.emplace_back(
        [&client, &bank, &failed, teller, random = std::mt19937(seed())]() mutable {
          for (int i = 0; i < kTransfersEach; ++i) {
            const std::string id = std::to_string(teller) + "-" + std::to_string(i);
            if (const auto error = Transfer(client, bank, id, random)) failed += Fail(*error);
          }
        });
  }
  for (std::thread& teller : tellers) teller.join();

  int money = 0;
  int receipts = 0;
  if (const auto error = Count(client, bank, &money, &receipts)) return Fail(*error);
  std::printf("after %d transfers the bank has %d, and %d receipts\n", kTellers * kTransfersEach,
              money, receipts);
  const bool is_correct =
      money == kAccounts * kInitialBalance && receipts == kTellers * kTransfersEach;
  return failed == 0 && is_correct ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::fprintf(stderr, "usage: %s HOST:PORT[,HOST:PORT...]\n", argv[0]);
    return 2;
  }
  const auto client = Client::Open({.endpoints = SplitEndpoints(argv[1])});
  if (!client.ok()) {
    std::fprintf(stderr, "error: %s\n", client.status().ToString().c_str());
    return 1;
  }
  return Run(client.value()->txn());
}
