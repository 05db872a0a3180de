// The verbs that commit transactions and run GC through the client library.

#include "client/txn_client.h"
#include "sim/cluster/client_network.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"
#include "sim/workloads/gc_workload.h"

namespace rutile::sim {
namespace {

// Returns the Call::outcome for a result of the client library.
template <class TxnResult>
std::string TxnOutcomeOf(const TxnResult& result) {
  const auto* error = std::get_if<client::TxnError>(&result);
  if (error == nullptr) return "ok";
  const bool is_unknown = error->code == client::TxnCode::kUndetermined;
  return (is_unknown ? "unknown: " : "refused: ") + ToString(*error);
}

}  // namespace

// A client with one transaction.
struct ClusterLevel::TxnSession {
  TxnSession(World& world, Cluster& cluster, std::size_t node)
      : random(world.NewRandom()),
        network(world, cluster, Milliseconds(1)),
        txn_client({.endpoints = network.Endpoints(node - 1)}, network.Connector([](StoreId) {}),
                   network.clock(), random, network.executor()) {}

  SeededRandom random;
  ClientNetwork network;
  client::TxnClient txn_client;
  std::shared_ptr<client::Transaction> transaction;
};

void ClusterLevel::AddTransactionVerbs() {
  for (const bool locks : {false, true}) {
    AddVerb(locks ? "lock" : "commit-1pc", "NODE \"KEY\"... as NAME",
            locks ? "makes a client of the node begin a pessimistic transaction and lock the keys, "
                    "without waiting"
                  : "makes a client of the node write the keys in a transaction that tries 1PC, "
                    "without waiting",
            [this, locks](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
              std::vector<std::string> keys;
              do {
                RUTILE_ASSIGN_OR_RETURN(keys.emplace_back(), words.QuotedString());
              } while (!words.Accept("as"));
              RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
              return MakeAction([=, this] { return BeginTransaction(node, keys, name, locks); });
            });
  }
  AddVerb("commit", "NAME", "writes the keys that `lock` has locked, without waiting",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
            return MakeAction([=, this] { return CommitLocked(name); });
          });
  AddVerb("gc", "", "raises the GC safe point to the present",
          [this](ScenarioWords&) -> Result<ScenarioAction> {
            return MakeAction([this] { return RaiseSafePoint(); });
          });
}

Status ClusterLevel::RaiseSafePoint() {
  const auto gc = std::make_shared<GcWorkload>(
      *world_, *cluster_,
      GcWorkload::Options{.interval = Milliseconds(10), .life = Milliseconds(1)});
  clients_.push_back(gc);
  gc->Start();
  const bool is_raised = world_->RunUntil([&] { return gc->raised() > 0; }, StatementTimeout());
  gc->Stop();
  return is_raised ? Status() : Status(Code::kUnavailable, "no round of GC has finished");
}

Status ClusterLevel::BeginTransaction(std::size_t node, const std::vector<std::string>& keys,
                                      const std::string& name, bool is_pessimistic) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::size_t index,
      RecordCall(node, "transaction " + name, {.kind = RegisterCall::Kind::kPut, .value = name}));
  named_calls_[name] = index;
  const auto complete = [this, index](const auto& result) {
    CompleteCall(index, TxnOutcomeOf(result), std::nullopt);
  };
  const auto owner = std::make_shared<TxnSession>(*world_, *cluster_, node);
  clients_.push_back(owner);
  TxnSession* const session = owner.get();
  if (is_pessimistic) uncommitted_[name] = session;
  const client::TransactionOptions options{.is_pessimistic = is_pessimistic,
                                           .use_async_commit = false};
  session->network.executor().Post([=] {
    session->txn_client.Begin(options, [=](const auto& begun) {
      if (begun.index() != 0) return complete(begun);
      session->transaction = std::get<0>(begun);
      for (const std::string& key : keys) session->transaction->Put(key, name);
      if (is_pessimistic) return session->transaction->Lock(keys, {}, complete);
      session->transaction->Commit(complete);
    });
  });
  return {};
}

Status ClusterLevel::CommitLocked(const std::string& name) {
  const auto entry = uncommitted_.extract(name);
  if (entry.empty() || calls_[named_calls_[name]]->outcome != "ok") {
    return Failure("no transaction named " + name + " holds locks");
  }
  const std::size_t index = named_calls_[name];
  calls_[index]->outcome = "waits";
  TxnSession* const session = entry.mapped();
  session->network.executor().Post([=, this] {
    session->transaction->Commit(
        [=, this](const auto& result) { CompleteCall(index, TxnOutcomeOf(result), std::nullopt); });
  });
  return {};
}

}  // namespace rutile::sim
