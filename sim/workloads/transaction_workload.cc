#include "sim/workloads/transaction_workload.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <functional>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "base/diagnostics/probe.h"
#include "sim/cluster/random_delay.h"
#include "sim/workloads/mistaken_resolver.h"
#include "sim/workloads/pipelined_commit.h"
#include "sim/workloads/table_rows.h"
#include "sim/workloads/transaction_records.h"

namespace rutile::sim {
namespace {

using client::TxnCode;
using client::TxnError;
using client::TxnResult;
using TxnOutcome = TransactionRecord::TxnOutcome;
using WriteKind = TransactionRecord::Write::Kind;
using Pairs = client::Transaction::Pairs;

constexpr std::int64_t kInitialBalance = 100;
constexpr Duration kRelaxedTxnTimeout = Seconds(5);
constexpr Duration kRelaxedLockTtl = Seconds(10);
constexpr std::size_t kLongValueBytes = 300;  // Too long to be inlined in the write record.
const std::string kAccountPrefix = std::string(kTransactionPrefix) + "account-";
const std::string kListPrefix = std::string(kTransactionPrefix) + "list-";
const std::string kKeyPrefix = std::string(kTransactionPrefix) + "key-";
const std::string kLargePrefix = std::string(kTransactionPrefix) + "large-";

// An account's value is its balance followed by a suffix that makes the value unique.
std::int64_t BalanceOf(const Pairs& pairs, const std::string& key) {
  const auto found = pairs.find(key);
  if (found == pairs.end()) return kInitialBalance;
  std::int64_t balance = 0;
  std::from_chars(found->second.data(), found->second.data() + found->second.size(), balance);
  return balance;
}

// Returns the exclusive end of the range of keys that start with `prefix`.
std::string PrefixEnd(std::string prefix) {
  ++prefix.back();
  return prefix;
}

}  // namespace

// One incarnation of a client, from its start to its crash.
struct TransactionWorkload::Incarnation {
  std::function<void()> on_crash = {};
  // The number of RPCs before the crash, or nullopt if no crash is scheduled.
  std::optional<std::uint64_t> calls_left = {};
  bool sends_last_call = false;  // Whether the RPC that triggers the crash is still sent.
  bool is_dead = false;
};

// A channel that counts a client's RPCs and triggers its crash. After the crash it sends no
// requests and delivers no responses.
class TransactionWorkload::CrashingChannel final : public client::Channel {
 public:
  CrashingChannel(std::unique_ptr<Channel> channel, std::shared_ptr<Incarnation> incarnation)
      : channel_(std::move(channel)), incarnation_(std::move(incarnation)) {}

  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    if (incarnation_->is_dead) return;
    if (incarnation_->calls_left && (*incarnation_->calls_left)-- == 0) {
      incarnation_->is_dead = true;
      incarnation_->on_crash();
      if (!incarnation_->sends_last_call) return;
    }
    channel_->Call(
        std::move(method), std::move(request), timeout,
        [incarnation = incarnation_, done = std::move(done)](Status status, std::string response) {
          if (!incarnation->is_dead) done(std::move(status), std::move(response));
        });
  }

 private:
  const std::unique_ptr<Channel> channel_;
  const std::shared_ptr<Incarnation> incarnation_;
};

struct TransactionWorkload::Client {
  std::size_t index = 0;
  SeededRandom random;  // Used by the client library.
  std::shared_ptr<Incarnation> incarnation = {};
  std::unique_ptr<client::TxnClient> txn_client = {};
  bool is_relaxed = false;
  bool is_busy = false;  // True while a transaction is running.
  bool is_committing = false;
  TransactionRecord record = {};  // The running transaction.
};

TransactionWorkload::TransactionWorkload(World& world, Cluster& cluster, const Options& options)
    : world_(world),
      options_(options),
      random_(world.NewRandom()),
      network_(world, cluster, options.max_one_way) {
  for (std::size_t i = 0; i < options_.clients; ++i) {
    clients_.push_back(
        std::make_unique<Client>(Client{.index = i, .random = SeededRandom(random_.Next())}));
    RestartClient(*clients_.back());
  }
  if (options_.mistake_interval > Duration()) {
    resolver_ = std::make_unique<MistakenResolver>(world, cluster);
  }
}

TransactionWorkload::~TransactionWorkload() = default;

template <class F>
auto TransactionWorkload::IfAlive(Client& client, F f) {
  return [incarnation = client.incarnation, f = std::move(f)](auto result) {
    if (!incarnation->is_dead) f(std::move(result));
  };
}

// --- Crashes and restarts.

void TransactionWorkload::RestartClient(Client& client) {
  // The previous incarnation may still have background work, which must not trigger a crash.
  if (client.incarnation != nullptr) client.incarnation->calls_left.reset();
  client.incarnation = std::make_shared<Incarnation>();
  // Defer the restart, so that it does not run inside the RPC that triggers the crash.
  client.incarnation->on_crash = [this, &client] {
    world_.After(Duration(0), [this, &client] { OnClientCrash(client); });
  };
  client.is_relaxed = is_relaxed_;
  client.txn_client =
      std::make_unique<client::TxnClient>(ClientOptions(client), Connector(client),
                                          network_.clock(), client.random, network_.executor());
}

client::TxnClientOptions TransactionWorkload::ClientOptions(const Client& client) const {
  const Duration timeout = client.is_relaxed ? kRelaxedTxnTimeout : options_.timeout;
  return {.endpoints = network_.Endpoints(client.index),
          .timeout = 5 * timeout,
          .attempt_timeout = timeout,
          .lock_ttl = client.is_relaxed ? kRelaxedLockTtl : options_.lock_ttl,
          .batch_keys = options_.batch_keys,
          .async_keys = options_.async_keys,
          .commit_window = options_.commit_window,
          .readers_pass = options_.readers_pass,
          .follower_reads = options_.follower_reads};
}

client::Connect TransactionWorkload::Connector(const Client& client) {
  return [connect = network_.Connector([](StoreId) {}),
          incarnation = client.incarnation](const std::string& address) {
    return std::make_unique<CrashingChannel>(connect(address), incarnation);
  };
}

void TransactionWorkload::OnClientCrash(Client& client) {
  ++counts_.died;
  RUTILE_SOMETIMES(client.is_committing, "sim: a client dies while it commits");
  RUTILE_SOMETIMES(!client.is_busy, "sim: a client dies after it has committed");
  RUTILE_SOMETIMES(!client.is_committing && !client.record.locks.empty(),
                   "sim: a client dies while it has locked keys");
  if (client.is_busy) {
    // No write is sent before the commit starts.
    if (!client.is_committing) client.record.writes.clear();
    client.record.outcome = client.is_committing ? TxnOutcome::kUnknown : TxnOutcome::kFailed;
    history_.push_back(std::exchange(client.record, {}));
    --in_flight_;
  }
  client.is_busy = client.is_committing = false;
  RestartClient(client);
  ScheduleNextTransaction(client);
}

void TransactionWorkload::Start() {
  stopped_ = false;
  for (const auto& client : clients_) ScheduleNextTransaction(*client);
  if (resolver_) resolver_->Start(options_.mistake_interval);
}

void TransactionWorkload::RelaxTimeouts() {
  is_relaxed_ = true;
  if (resolver_) resolver_->Stop();
}

void TransactionWorkload::ScheduleNextTransaction(Client& client) {
  world_.After(RandomDelay(random_, options_.max_think),
               [this, &client, incarnation = client.incarnation] {
                 if (!stopped_ && !incarnation->is_dead) Begin(client);
               });
}

void TransactionWorkload::Finish(Client& client, TxnOutcome outcome) {
  client.record.outcome = outcome;
  client.record.returned = world_.Now();
  history_.push_back(std::exchange(client.record, {}));
  client.is_busy = client.is_committing = false;
  --in_flight_;
  switch (outcome) {
    case TxnOutcome::kCommitted: ++counts_.committed; break;
    case TxnOutcome::kFailed: ++counts_.failed; break;
    case TxnOutcome::kUnknown: ++counts_.undetermined; break;
  }
  ScheduleNextTransaction(client);
}

void TransactionWorkload::OnError(Client& client, const TxnError& error) {
  const bool is_expected = error.code != TxnCode::kRefused && error.code != TxnCode::kInternal;
  // A leader fails reads of damaged data until it has transferred leadership (see
  // Cluster::DamageSst).
  const bool hit_damaged_sst = client::ToString(error).find("damaged SST") != std::string::npos;
  if (!is_expected && !hit_damaged_sst) {
    problems_.push_back(ToString(client.record) + " failed: " + client::ToString(error));
  }
  if (error.code == TxnCode::kAlreadyExists) client.record.existing = error.key;
  Finish(client, error.code == TxnCode::kUndetermined ? TxnOutcome::kUnknown : TxnOutcome::kFailed);
}

// --- Transactions.

void TransactionWorkload::Begin(Client& client) {
  if (is_relaxed_ && !client.is_relaxed) RestartClient(client);
  ++in_flight_;
  client.is_busy = true;
  const client::TransactionOptions protocol = RandomProtocol();
  client.record = {.client = client.index,
                   .may_skip_second_phase = protocol.use_async_commit || protocol.try_one_phase,
                   .invoked = world_.Now()};
  client.txn_client->Begin(protocol, IfAlive(client, [this, &client](TxnResult<Transaction> begun) {
                             if (const auto* error = std::get_if<TxnError>(&begun))
                               return OnError(client, *error);
                             const Transaction& transaction = std::get<Transaction>(begun);
                             client.record.start = transaction->start().value();
                             if (transaction->is_pessimistic()) MaybeScheduleCrash(client, 12);
                             Run(client, transaction);
                           }));
}

client::TransactionOptions TransactionWorkload::RandomProtocol() {
  return {.is_pessimistic = random_.Below(100) < options_.pessimistic_percent,
          .use_async_commit = random_.Below(100) < options_.async_percent,
          .try_one_phase = random_.Below(100) < options_.one_phase_percent};
}

// Randomly decides whether the client crashes within the next `calls` RPCs.
void TransactionWorkload::MaybeScheduleCrash(Client& client, std::uint64_t calls) {
  const bool may_crash = !is_relaxed_ && !client.incarnation->calls_left;
  if (!may_crash || random_.Below(100) >= options_.death_percent) return;
  client.incarnation->calls_left = random_.Below(calls);
  client.incarnation->sends_last_call = random_.OneIn(2);
}

void TransactionWorkload::Run(Client& client, const Transaction& transaction) {
  if (options_.large_keys > 0 && random_.OneIn(16)) return WriteMany(client, transaction);
  const std::uint64_t what = random_.Below(12);
  if (what < 3) return Transfer(client, transaction);
  if (what < 5) return Sum(client, transaction, /*by_scan=*/what == 4);
  if (what < 7) return Append(client, transaction);
  if (what < 9) return WriteOneOfTwo(client, transaction);
  if (transaction->is_pessimistic()) return LockAndWrite(client, transaction);
  ReadAndWrite(client, transaction);
}

template <class Then>
void TransactionWorkload::Read(Client& client, const Transaction& transaction,
                               const std::vector<std::string>& keys, Then then) {
  transaction->BatchGet(
      keys, IfAlive(client, [this, &client, keys, then](TxnResult<Pairs> result) {
        if (const auto* error = std::get_if<TxnError>(&result)) return OnError(client, *error);
        const Pairs& pairs = std::get<Pairs>(result);
        for (const std::string& key : keys) {
          const auto found = pairs.find(key);
          client.record.reads.push_back(
              {.key = key,
               .seen = found == pairs.end() ? std::nullopt : std::optional(found->second)});
        }
        then(pairs);
      }));
}

template <class Then>
void TransactionWorkload::Scan(Client& client, const Transaction& transaction,
                               const std::string& prefix, Then then) {
  using Found = std::vector<client::Transaction::Pair>;
  const bool is_reverse = random_.OneIn(2);
  auto done = IfAlive(client, [this, &client, prefix, is_reverse, then](TxnResult<Found> result) {
    if (const auto* error = std::get_if<TxnError>(&result)) return OnError(client, *error);
    Found& found = std::get<Found>(result);
    if (is_reverse) std::ranges::reverse(found);
    const Pairs pairs(found.begin(), found.end());
    const auto is_wrong = [](const auto& a, const auto& b) { return a.first >= b.first; };
    if (std::ranges::adjacent_find(found, is_wrong) != found.end()) {
      problems_.push_back(ToString(client.record) + " scans keys that are not in order");
    }
    client.record.scans.push_back({.from = prefix, .to = PrefixEnd(prefix), .seen = pairs});
    then(pairs);
  });
  constexpr std::size_t kLimit = 1000;
  if (is_reverse)
    return transaction->ReverseScan(prefix, PrefixEnd(prefix), kLimit, std::move(done));
  transaction->Scan(prefix, PrefixEnd(prefix), kLimit, std::move(done));
}

template <class Then>
void TransactionWorkload::ReadForUpdate(Client& client, const Transaction& transaction,
                                        std::vector<std::string> keys, Then then) {
  if (!transaction->is_pessimistic()) return Read(client, transaction, keys, then);
  // Vary the lock order, so that transactions can deadlock.
  if (random_.OneIn(2)) std::ranges::reverse(keys);
  Lock(client, transaction, std::move(keys), /*may_share=*/false, {}, then);
}

template <class Then>
void TransactionWorkload::Lock(Client& client, const Transaction& transaction,
                               std::vector<std::string> keys, bool may_share, Pairs found,
                               Then then) {
  if (keys.empty()) return then(found);
  std::vector<std::string> now = std::exchange(keys, {});
  if (random_.OneIn(2)) {
    keys.assign(now.begin() + 1, now.end());
    now.resize(1);
  }
  client::LockOptions options;
  if (random_.OneIn(8)) options.wait = Duration();
  options.is_shared = may_share && random_.OneIn(2);
  transaction->Lock(now, options,
                    IfAlive(client, [this, &client, transaction, now, keys = std::move(keys),
                                     may_share, is_shared = options.is_shared,
                                     found = std::move(found), then](TxnResult<Pairs> result) {
                      if (const auto* error = std::get_if<TxnError>(&result))
                        return OnError(client, *error);
                      Pairs& pairs = std::get<Pairs>(result);
                      TransactionRecord& record = client.record;
                      if (record.primary.empty()) record.primary = *std::ranges::min_element(now);
                      for (const std::string& key : now) {
                        const auto one = pairs.find(key);
                        TransactionRecord::Lock& lock = record.locks[key];
                        lock.at = transaction->for_update().value();
                        if (one != pairs.end()) lock.seen = one->second;
                        lock.is_shared = is_shared && key != record.primary;
                      }
                      pairs.insert(found.begin(), found.end());
                      Lock(client, transaction, keys, may_share, std::move(pairs), then);
                    }));
}

std::vector<std::string> TransactionWorkload::Accounts() const {
  std::vector<std::string> accounts;
  for (std::size_t i = 0; i < options_.accounts; ++i) {
    accounts.push_back(kAccountPrefix + std::to_string(i));
  }
  return accounts;
}

std::string TransactionWorkload::RandomKey() {
  const std::uint64_t number = random_.Below(options_.keys);
  return options_.keys_are_rows ? TableRowKey(SqlTable::kTransactional, number)
                                : kKeyPrefix + std::to_string(number);
}

std::set<std::string> TransactionWorkload::RandomKeys(std::uint64_t max_count) {
  std::set<std::string> keys;
  for (std::uint64_t i = random_.Below(max_count + 1); i > 0; --i) keys.insert(RandomKey());
  return keys;
}

std::string TransactionWorkload::NewValue(const std::string& what) {
  std::string value = what + "/" + std::to_string(next_value_++);
  if (random_.Below(100) < options_.long_value_percent) value.resize(kLongValueBytes, '.');
  return value;
}

std::string TransactionWorkload::NewKeyValue(const std::string& what) {
  const std::string value = NewValue(what);
  return options_.keys_are_rows ? TableRowValue(next_value_, value) : value;
}

void TransactionWorkload::Transfer(Client& client, const Transaction& transaction) {
  const std::vector<std::string> accounts = Accounts();
  const std::size_t from = random_.Below(accounts.size());
  const std::size_t to = (from + 1 + random_.Below(accounts.size() - 1)) % accounts.size();
  ReadForUpdate(client, transaction, {accounts[from], accounts[to]},
                [this, &client, transaction, debtor = accounts[from],
                 creditor = accounts[to]](const Pairs& pairs) {
                  const auto amount = static_cast<std::int64_t>(1 + random_.Below(20));
                  const auto put = [&](const std::string& key, std::int64_t balance) {
                    Put(client, transaction, key, NewValue(std::to_string(balance)));
                  };
                  put(debtor, BalanceOf(pairs, debtor) - amount);
                  put(creditor, BalanceOf(pairs, creditor) + amount);
                  Commit(client, transaction);
                });
}

// Reads all lists, then appends the same element to one or more of them. A transaction that misses
// an element overwrites it, which shows up as a lost update.
void TransactionWorkload::Append(Client& client, const Transaction& transaction) {
  constexpr std::size_t kMaxListBytes = 200;
  std::vector<std::string> lists;
  for (std::size_t i = 0; i < options_.lists; ++i) lists.push_back(kListPrefix + std::to_string(i));
  ReadForUpdate(client, transaction, lists,
                [this, &client, transaction, lists](const Pairs& pairs) {
                  const std::string element = std::to_string(next_value_++);
                  const std::size_t first = random_.Below(lists.size());
                  for (std::size_t i = first; i < lists.size(); ++i) {
                    const auto list = pairs.find(lists[i]);
                    std::string value = list == pairs.end() ? "" : list->second + ",";
                    if (value.size() > kMaxListBytes) value.clear();
                    Put(client, transaction, lists[i], value + element);
                  }
                  Commit(client, transaction);
                });
}

// Reads two keys and may write one. Two such transactions may both commit (write skew), but all
// readers must agree on their order. Otherwise there is a long fork.
void TransactionWorkload::WriteOneOfTwo(Client& client, const Transaction& transaction) {
  const std::vector<std::string> both = {RandomKey(), RandomKey()};
  Read(client, transaction, {both.begin(), both[0] == both[1] ? both.begin() + 1 : both.end()},
       [this, &client, transaction, key = both[0]](const Pairs&) {
         if (random_.OneIn(3)) return Commit(client, transaction);
         ReadForUpdate(client, transaction, {key}, [this, &client, transaction, key](const Pairs&) {
           Put(client, transaction, key, NewKeyValue("one"));
           Commit(client, transaction);
         });
       });
}

// Writes enough keys to span several regions, requests and change feed messages.
void TransactionWorkload::WriteMany(Client& client, const Transaction& transaction) {
  for (std::size_t i = random_.Below(options_.large_keys); i < options_.large_keys; ++i) {
    Put(client, transaction, kLargePrefix + std::to_string(i), NewValue("many"));
  }
  random_.OneIn(2) ? Commit(client, transaction) : CommitPipelined(client, transaction->start());
}

void TransactionWorkload::CommitPipelined(Client& client, client::Timestamp start) {
  PipelinedTransaction pipelined{.start = start, .heartbeats = random_.Below(4)};
  for (const auto& [key, write] : client.record.writes) pipelined.puts.emplace(key, write.value);
  client.is_committing = true;
  client.record.committing = world_.Now();
  client.record.may_skip_second_phase = false;
  MaybeScheduleCrash(client, 2 * client.record.writes.size() + 4);
  RunPipelinedCommit(
      std::make_shared<client::TxnCore>(ClientOptions(client), Connector(client), network_.clock(),
                                        client.random, network_.executor()),
      network_, std::move(pipelined),
      [this, &client, incarnation = client.incarnation](TxnOutcome outcome,
                                                        client::Timestamp commit) {
        if (incarnation->is_dead) return;
        client.record.commit = commit.value();
        Finish(client, outcome);
      });
}

void TransactionWorkload::Sum(Client& client, const Transaction& transaction, bool by_scan) {
  const auto check = [this, &client, transaction](const Pairs& pairs) {
    CheckSum(client.record, pairs);
    Commit(client, transaction);
  };
  if (by_scan) return Scan(client, transaction, kAccountPrefix, check);
  Read(client, transaction, Accounts(), check);
}

void TransactionWorkload::CheckSum(const TransactionRecord& record, const Pairs& pairs) {
  std::int64_t sum = 0;
  for (const std::string& account : Accounts()) sum += BalanceOf(pairs, account);
  const auto expected = kInitialBalance * static_cast<std::int64_t>(options_.accounts);
  if (sum == expected) return;
  problems_.push_back(
      fmt::format("{} sees a total balance of {} instead of {}", ToString(record), sum, expected));
}

void TransactionWorkload::ReadAndWrite(Client& client, const Transaction& transaction) {
  const auto write = [this, &client, transaction](const Pairs&) { Write(client, transaction); };
  const std::string prefix =
      options_.keys_are_rows ? TableRange(SqlTable::kTransactional).lower : kKeyPrefix;
  if (random_.OneIn(4)) return Scan(client, transaction, prefix, write);
  const std::set<std::string> keys = RandomKeys(3);
  Read(client, transaction, {keys.begin(), keys.end()}, write);
}

// Locks some keys and writes some keys, not necessarily the same ones.
void TransactionWorkload::LockAndWrite(Client& client, const Transaction& transaction) {
  const std::set<std::string> keys = RandomKeys(3);
  const auto write = [this, &client, transaction](const Pairs&) {
    ReadAndWrite(client, transaction);
  };
  if (!transaction->is_pessimistic()) {
    return Read(client, transaction, {keys.begin(), keys.end()}, write);
  }
  Lock(client, transaction, {keys.begin(), keys.end()}, /*may_share=*/true, {}, write);
}

void TransactionWorkload::Put(Client& client, const Transaction& transaction,
                              const std::string& key, std::string value) {
  client.record.writes[key] = {.value = value};
  transaction->Put(key, std::move(value));
}

void TransactionWorkload::Write(Client& client, const Transaction& transaction) {
  for (std::uint64_t i = 1 + random_.Below(4); i > 0; --i) {
    const std::string key = RandomKey();
    if (client.record.writes.contains(key) || client.record.HasSharedLock(key)) continue;
    TransactionRecord::Write write;
    const std::uint64_t what = random_.Below(10);
    if (what < 6) {
      write = {.value = NewKeyValue("put")};
      transaction->Put(key, write.value);
    } else if (what < 8) {
      write.kind = WriteKind::kDelete;
      transaction->Delete(key);
    } else if (what < 9) {
      write = {.kind = WriteKind::kInsert, .value = NewKeyValue("insert")};
      transaction->Insert(key, write.value);
    } else {
      write.kind = WriteKind::kLock;
      transaction->LockKeys({key});
    }
    client.record.writes.emplace(key, std::move(write));
  }
  if (random_.OneIn(4)) return ReadOwnWrite(client, transaction);
  Commit(client, transaction);
}

void TransactionWorkload::ReadOwnWrite(Client& client, const Transaction& transaction) {
  if (client.record.writes.empty()) return Commit(client, transaction);
  const auto& [key, write] = *client.record.writes.begin();
  if (write.kind == WriteKind::kLock) return Commit(client, transaction);
  std::optional<std::string> own;
  if (write.kind != WriteKind::kDelete) own = write.value;
  transaction->Get(key, IfAlive(client, [this, &client, transaction,
                                         own](const TxnResult<std::optional<std::string>>& result) {
                     if (const auto* error = std::get_if<TxnError>(&result))
                       return OnError(client, *error);
                     if (std::get<std::optional<std::string>>(result) != own) {
                       problems_.push_back(ToString(client.record) + " does not see its own write");
                     }
                     Commit(client, transaction);
                   }));
}

void TransactionWorkload::Commit(Client& client, const Transaction& transaction) {
  client.is_committing = true;
  client.record.committing = world_.Now();
  // A key that is locked but not written is committed as a lock record.
  for (const auto& [key, lock] : client.record.locks) {
    client.record.writes.try_emplace(key, TransactionRecord::Write{.kind = WriteKind::kLock});
  }
  // The crash happens during this commit or soon after it.
  MaybeScheduleCrash(client, 2 * client.record.writes.size() + 4);
  transaction->Commit(IfAlive(client, [this, &client](const TxnResult<client::Timestamp>& result) {
    if (const auto* error = std::get_if<TxnError>(&result)) return OnError(client, *error);
    client.record.commit = std::get<client::Timestamp>(result).value();
    Finish(client, TxnOutcome::kCommitted);
  }));
}

}  // namespace rutile::sim
