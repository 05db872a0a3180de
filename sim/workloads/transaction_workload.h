#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/time.h"
#include "client/txn_client.h"
#include "env/sim/world.h"
#include "sim/checkers/snapshot_isolation.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

class MistakenResolver;

// Simulated clients that run transactions through the client library. Each transaction is
// optimistic or pessimistic, and commits with 2PC, async commit or 1PC. The transactions are
// transfers between accounts, sums over all accounts, appends to lists, and reads and writes of a
// few keys with unique values. The workload records what each transaction saw, for FindAnomalies().
// A client may crash between any two RPCs and leave its locks behind. A new client then replaces
// it.
//
// All keys start with kTransactionPrefix, and their encoding in the engine differs from that of any
// raw key. Not thread-safe: it runs in the events of the simulated world.
class TransactionWorkload {
 public:
  struct Options {
    std::size_t clients = 0;
    std::size_t accounts = 4;
    std::size_t keys = 4;
    bool keys_are_rows = false;  // Whether those keys are the rows of SqlTable::kTransactional.
    Duration max_think = Milliseconds(100);  // The maximum pause between transactions.
    Duration max_one_way = Milliseconds(1);  // The maximum client-to-node delay.
    Duration timeout = Seconds(2);  // Per attempt. An operation may take five times as long.
    Duration lock_ttl = Seconds(1);
    std::size_t batch_keys = 256;           // The maximum number of keys per request.
    std::uint64_t long_value_percent = 10;  // Values too long to be inlined in the write record.
    // The percentage of commits during or soon after which the client crashes.
    std::uint64_t death_percent = 0;
    bool readers_pass = true;  // Readers push min_commit_ts instead of waiting for locks.
    bool follower_reads = false;
    std::size_t lists = 2;
    // If positive, some transactions write up to this many keys. Half of those are pipelined.
    std::size_t large_keys = 0;
    // The percentages of transactions that use each protocol.
    std::uint64_t pessimistic_percent = 0;
    std::uint64_t async_percent = 0;
    std::uint64_t one_phase_percent = 0;
    // The limits beyond which a commit falls back to 2PC. See client::TxnClientOptions.
    std::size_t async_keys = 256;
    Duration commit_window = Seconds(2);
    // The mean time between the attempts of a MistakenResolver. Zero means that there is none.
    Duration mistake_interval = {};
  };
  struct Counts {
    std::uint64_t committed = 0;
    std::uint64_t failed = 0;
    std::uint64_t undetermined = 0;
    std::uint64_t died = 0;
  };

  // `world` and `cluster` must outlive the workload, which must not be destroyed before the world
  // has stopped.
  TransactionWorkload(World& world, Cluster& cluster, const Options& options);
  ~TransactionWorkload();
  TransactionWorkload(const TransactionWorkload&) = delete;
  TransactionWorkload& operator=(const TransactionWorkload&) = delete;

  void Start();
  // Stops client crashes and mistakes, and switches to timeouts and a lock TTL that suffice for any
  // cluster whose nodes are up. On a slow disk, where each write waits for all others, transactions
  // would otherwise never commit because their locks expire first.
  void RelaxTimeouts();
  // Starts no more transactions. Those in flight run to their end.
  void Stop() { stopped_ = true; }
  bool is_idle() const { return in_flight_ == 0; }
  const Counts& counts() const { return counts_; }
  const std::vector<TransactionRecord>& history() const { return history_; }
  // Returns the violations that clients detected immediately, without the full history.
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  class CrashingChannel;
  struct Incarnation;
  struct Client;
  using Transaction = std::shared_ptr<client::Transaction>;
  using Pairs = client::Transaction::Pairs;

  void RestartClient(Client& client);
  client::TxnClientOptions ClientOptions(const Client& client) const;
  client::Connect Connector(const Client& client);
  void OnClientCrash(Client& client);
  void ScheduleNextTransaction(Client& client);
  void Begin(Client& client);
  client::TransactionOptions RandomProtocol();
  void MaybeScheduleCrash(Client& client, std::uint64_t calls);
  void Run(Client& client, const Transaction& transaction);
  void Transfer(Client& client, const Transaction& transaction);
  void Append(Client& client, const Transaction& transaction);
  void WriteOneOfTwo(Client& client, const Transaction& transaction);
  void WriteMany(Client& client, const Transaction& transaction);
  void Sum(Client& client, const Transaction& transaction, bool by_scan);
  void CheckSum(const TransactionRecord& record, const Pairs& pairs);
  void ReadAndWrite(Client& client, const Transaction& transaction);
  void LockAndWrite(Client& client, const Transaction& transaction);
  void Write(Client& client, const Transaction& transaction);
  void ReadOwnWrite(Client& client, const Transaction& transaction);
  void Put(Client& client, const Transaction& transaction, const std::string& key,
           std::string value);
  void Commit(Client& client, const Transaction& transaction);
  void CommitPipelined(Client& client, client::Timestamp start);
  void OnError(Client& client, const client::TxnError& error);
  void Finish(Client& client, TransactionRecord::TxnOutcome outcome);
  // Reads `keys`, records the result and calls `then`. Fails the transaction if the read fails.
  template <class Then>
  void Read(Client& client, const Transaction& transaction, const std::vector<std::string>& keys,
            Then then);
  // Reads `keys` in order to write them. A pessimistic transaction locks them in random order,
  // either in one request or one by one.
  template <class Then>
  void ReadForUpdate(Client& client, const Transaction& transaction, std::vector<std::string> keys,
                     Then then);
  // Locks `keys` and calls `then` with their values plus `found`, the values of the keys locked
  // earlier. With `may_share`, some locks are shared, and those keys are not written.
  template <class Then>
  void Lock(Client& client, const Transaction& transaction, std::vector<std::string> keys,
            bool may_share, Pairs found, Then then);
  template <class Then>
  void Scan(Client& client, const Transaction& transaction, const std::string& prefix, Then then);
  // Wraps the callback `f` so that it is dropped if the client has crashed in the meantime.
  template <class F>
  auto IfAlive(Client& client, F f);

  std::string RandomKey();
  std::set<std::string> RandomKeys(std::uint64_t max_count);
  std::string NewValue(const std::string& what);
  // Returns a new value for a key from RandomKey().
  std::string NewKeyValue(const std::string& what);
  std::vector<std::string> Accounts() const;

  World& world_;
  const Options options_;
  SeededRandom random_;
  ClientNetwork network_;
  std::vector<std::unique_ptr<Client>> clients_;
  std::unique_ptr<MistakenResolver> resolver_;  // It may be null.
  std::vector<TransactionRecord> history_;
  std::vector<std::string> problems_;
  Counts counts_;
  std::uint64_t next_value_ = 1;
  std::size_t in_flight_ = 0;
  bool is_relaxed_ = false;
  bool stopped_ = false;
};

}  // namespace rutile::sim
