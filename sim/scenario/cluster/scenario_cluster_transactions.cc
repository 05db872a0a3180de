// The verbs that commit transactions and run GC through the client library.

#include <algorithm>

#include "client/txn_client.h"
#include "sim/cluster/client_network.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"
#include "sim/workloads/gc_workload.h"
#include "sim/workloads/mistaken_resolver.h"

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

// The channel of a client that exits before the second phase of its commit.
class PrewriteOnlyChannel final : public client::Channel {
 public:
  explicit PrewriteOnlyChannel(std::unique_ptr<Channel> channel) : channel_(std::move(channel)) {}

  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    if (method.ends_with("/KvCommit")) return;
    channel_->Call(std::move(method), std::move(request), timeout, std::move(done));
  }

 private:
  const std::unique_ptr<Channel> channel_;
};

client::Connect SessionConnector(ClientNetwork& network, bool only_prewrites) {
  client::Connect connect = network.Connector([](StoreId) {});
  if (!only_prewrites) return connect;
  return [connect](const std::string& address) {
    return std::make_unique<PrewriteOnlyChannel>(connect(address));
  };
}

}  // namespace

// A client with one transaction.
struct ClusterLevel::TxnSession {
  TxnSession(World& world, Cluster& cluster, std::size_t node, TxnStyle style)
      : random(world.NewRandom()),
        network(world, cluster, Milliseconds(1)),
        txn_client({.endpoints = network.Endpoints(node - 1)},
                   SessionConnector(network, style == TxnStyle::kAsyncThenExit), network.clock(),
                   random, network.executor()) {}

  SeededRandom random;
  ClientNetwork network;
  client::TxnClient txn_client;
  std::shared_ptr<client::Transaction> transaction;
};

void ClusterLevel::AddBeginVerb(const char* verb, TxnStyle style, const char* help) {
  AddVerb(verb, "NODE \"KEY\"... as NAME", help,
          [this, style](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            std::vector<std::string> keys;
            do {
              RUTILE_ASSIGN_OR_RETURN(keys.emplace_back(), words.QuotedString());
            } while (!words.Accept("as"));
            RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
            return MakeAction([=, this] { return BeginTransaction(node, keys, name, style); });
          });
}

void ClusterLevel::AddTransactionVerbs() {
  AddBeginVerb("commit-1pc", TxnStyle::kOnePhase,
               "makes a client of the node write the keys in a transaction that tries 1PC, "
               "without waiting");
  AddBeginVerb("commit-async", TxnStyle::kAsyncThenExit,
               "makes a client of the node write the keys with async commit, and exit before it "
               "has removed its locks, without waiting");
  AddBeginVerb("lock", TxnStyle::kPessimistic,
               "makes a client of the node begin a pessimistic transaction and lock the keys, "
               "without waiting");
  AddVerb("get", "NODE \"KEY\" expects \"VALUE\"", "reads a key in a new transaction",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            RUTILE_RETURN_IF_ERROR(words.Require("expects"));
            RUTILE_ASSIGN_OR_RETURN(const std::string value, words.QuotedString());
            return MakeAction([=, this] { return ExpectCommitted(node, key, value); });
          });
  AddVerb("clean-up", "NODE \"KEY\"",
          "sends KvCleanup for the lock that the node has on the key, and waits for the response",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
            return MakeAction([=, this] { return CleanUp(node, key); });
          });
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
                                      const std::string& name, TxnStyle style) {
  const bool is_pessimistic = style == TxnStyle::kPessimistic;
  const bool is_async = style == TxnStyle::kAsyncThenExit;
  RUTILE_ASSIGN_OR_RETURN(
      const std::size_t index,
      RecordCall(node, "transaction " + name, {.kind = RegisterCall::Kind::kPut, .value = name}));
  named_calls_[name] = index;
  const auto complete = [this, index](const auto& result) {
    CompleteCall(index, TxnOutcomeOf(result), std::nullopt);
  };
  const auto owner = std::make_shared<TxnSession>(*world_, *cluster_, node, style);
  clients_.push_back(owner);
  TxnSession* const session = owner.get();
  if (is_pessimistic) uncommitted_[name] = session;
  const client::TransactionOptions options{
      .is_pessimistic = is_pessimistic, .use_async_commit = is_async, .try_one_phase = !is_async};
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

Status ClusterLevel::ExpectCommitted(std::size_t node, const std::string& key,
                                     const std::string& value) {
  const auto owner = std::make_shared<TxnSession>(*world_, *cluster_, node, TxnStyle::kOnePhase);
  clients_.push_back(owner);
  TxnSession* const session = owner.get();
  const auto seen = std::make_shared<std::optional<std::string>>();
  session->network.executor().Post([=] {
    session->txn_client.Begin({}, [=](const auto& begun) {
      if (begun.index() != 0) return void(*seen = TxnOutcomeOf(begun));
      session->transaction = std::get<0>(begun);
      session->transaction->Get(key, [=](const auto& read) {
        *seen = read.index() == 0 ? std::get<0>(read).value_or("absent") : TxnOutcomeOf(read);
      });
    });
  });
  world_->RunUntil([&] { return seen->has_value(); }, StatementTimeout());
  if (*seen == value) return {};
  return Failure("Q1: " + key + " is " + seen->value_or("unreadable") + ", expected " + value);
}

Status ClusterLevel::CleanUp(std::size_t node, const std::string& key) {
  const auto resolver = std::make_shared<MistakenResolver>(*world_, *cluster_);
  clients_.push_back(resolver);
  const std::vector<MistakenResolver::Lock> locks = resolver->LocksOn(node - 1);
  const auto lock = std::ranges::find(locks, key, &MistakenResolver::Lock::key);
  if (lock == locks.end()) return Failure(NameOf(node) + " has no lock on " + key);
  const auto result = std::make_shared<std::optional<Status>>();
  resolver->RollBack(*lock, MistakenResolver::Request::kCleanup,
                     [result](const Status& status) { *result = status; });
  world_->RunUntil([&] { return result->has_value(); }, StatementTimeout());
  return result->value_or(Failure("the cleanup of " + key + " is not answered"));
}

}  // namespace rutile::sim
