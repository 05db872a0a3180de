// Defines and parses the verbs of `level: core` for the cluster, the group and the network. `rutile
// sim --verbs` prints them.

#include <array>
#include <utility>

#include "raft/state/witness.h"
#include "sim/scenario/core/scenario_core.h"

namespace rutile::sim {

using raft::MessageType;

namespace {

constexpr std::array kMessageTypes = {
    MessageType::kPreVote,    MessageType::kPreVoteReply,   MessageType::kVote,
    MessageType::kVoteReply,  MessageType::kAppend,         MessageType::kAppendReply,
    MessageType::kHeartbeat,  MessageType::kHeartbeatReply, MessageType::kSnapshot,
    MessageType::kTimeoutNow, MessageType::kReadIndex,      MessageType::kReadIndexReply,
};

}  // namespace

Result<CoreLevel::Kinds> CoreLevel::ReadKinds(ScenarioWords& words) {
  Kinds kinds;
  std::string_view rest = words.Peek();
  if (rest.empty() || rest[0] < 'A' || rest[0] > 'Z') return kinds;
  while (!rest.empty()) {
    const std::size_t end = std::min(rest.find(','), rest.size());
    bool known = false;
    for (const MessageType type : kMessageTypes) {
      if (rest.substr(0, end) != ToString(type)) continue;
      kinds.insert(type);
      known = true;
    }
    if (!known) {
      std::string all;
      for (const MessageType type : kMessageTypes) all += " " + std::string(ToString(type));
      return words.Expected("kinds of messages (" + all.substr(1) + ", joined by commas)");
    }
    rest.remove_prefix(std::min(end + 1, rest.size()));
  }
  words.Accept(words.Peek());
  return kinds;
}

Result<CoreLevel::Filter> CoreLevel::ReadFilter(ScenarioWords& words) {
  Filter filter;
  RUTILE_ASSIGN_OR_RETURN(filter.links, words.Links());
  RUTILE_ASSIGN_OR_RETURN(filter.kinds, ReadKinds(words));
  return filter;
}

CoreLevel::Selection CoreLevel::ReadSelection(ScenarioWords& words, Selection otherwise) {
  if (words.Accept("first")) return Selection::kFirst;
  if (words.Accept("last")) return Selection::kLast;
  if (words.Accept("all")) return Selection::kAll;
  return otherwise;
}

Result<std::pair<CoreLevel::Worker, std::size_t>> CoreLevel::ReadWorker(
    ScenarioWords& words) const {
  static constexpr std::array<std::pair<std::string_view, Worker>, 4> kWorkers = {
      {{"writer", Worker::kWriter},
       {"apply", Worker::kApply},
       {"reader", Worker::kReader},
       {"sender", Worker::kSender}}};
  for (const auto& [name, worker] : kWorkers) {
    if (!words.Peek().starts_with(std::string(name) + "(")) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.NodeIn(name));
    return std::pair(worker, node);
  }
  return words.Expected("writer(NODE), apply(NODE), reader(NODE) or sender(NODE)");
}

// --- The initial state of the cluster.

Status CoreLevel::ReadOption(ScenarioWords& words) {
  raft::Options& options = setup_.options;
  if (words.Accept("no-lease")) {
    options.lease = Duration::zero();
  } else if (words.Accept("apply-when-durable")) {
    options.apply_before_durable = false;
  } else if (words.Accept("one-entry-messages")) {
    options.max_append_bytes = 1;
  } else if (words.Accept("one-entry-pages")) {
    options.max_hand_out_bytes = 1;
  } else if (words.Accept("quiet")) {
    options.quiet = true;
  } else if (words.Accept("may-poison")) {
    setup_.may_poison = true;
  } else if (words.Accept("window")) {
    RUTILE_ASSIGN_OR_RETURN(options.max_inflight_messages, words.Number());
    if (options.max_inflight_messages == 0) return words.Mismatch("a window of 1 or more", "0");
  } else if (words.Accept("window-bytes")) {
    RUTILE_ASSIGN_OR_RETURN(options.max_inflight_bytes, words.Number());
    if (options.max_inflight_bytes == 0) return words.Mismatch("a window of 1 or more", "0");
  } else if (words.Accept("uncommitted-bytes")) {
    RUTILE_ASSIGN_OR_RETURN(options.max_uncommitted_bytes, words.Number());
  } else if (words.Accept("backlog-bytes")) {
    RUTILE_ASSIGN_OR_RETURN(options.max_backlog_bytes, words.Number());
  } else {
    return words.Expected(
        "no-lease, apply-when-durable, one-entry-messages, one-entry-pages, window NUMBER, "
        "window-bytes NUMBER, uncommitted-bytes NUMBER, backlog-bytes NUMBER, quiet or may-poison");
  }
  return {};
}

void CoreLevel::AddClusterVerbs() {
  AddVerb("cluster", "NODES [learners N] [spare N] [OPTION...]",
          "names the nodes (capital letters). Voters come first, then N learners, then N spare "
          "nodes, which are empty and not members yet. Options: no-lease, apply-when-durable, "
          "one-entry-messages, one-entry-pages, window N, window-bytes N, uncommitted-bytes N, "
          "backlog-bytes N, quiet (enables hibernation; all nodes start as live), may-poison",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_RETURN_IF_ERROR(ParseNodeNames(words));
            if (words.Accept("learners")) {
              RUTILE_ASSIGN_OR_RETURN(setup_.learners, words.Number());
              if (setup_.learners >= nodes().size()) {
                return words.Mismatch("fewer learners than nodes", std::to_string(setup_.learners));
              }
            }
            if (words.Accept("spare")) {
              RUTILE_ASSIGN_OR_RETURN(setup_.spares, words.Number());
              if (setup_.spares >= nodes().size() - setup_.learners) {
                return words.Mismatch("fewer spare nodes than voters",
                                      std::to_string(setup_.spares));
              }
            }
            setup_.voters = nodes().size() - setup_.learners - setup_.spares;
            setup_.logs.resize(nodes().size());
            while (!words.done()) RUTILE_RETURN_IF_ERROR(ReadOption(words));
            return MakeAction([] {});
          });
  AddVerb("disk", "NODE = \"LOG\"",
          "sets the log on the node's disk before the cluster starts: \"1..3@1 4@2\"",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("="));
            RUTILE_ASSIGN_OR_RETURN(const std::string text, words.QuotedString());
            RUTILE_ASSIGN_OR_RETURN(const std::vector<LogId> log, ParseScenarioLog(text));
            if (!log.empty() && log.front().index != Index(1)) {
              return words.Mismatch("a log that starts at index 1", text);
            }
            for (const LogId& id : log) setup_.logs[node - 1].push_back(id.term.value());
            return MakeAction([this] {
              return cluster_ == nullptr ? Status() : Failure("the cluster has already started");
            });
          });
  AddVerb("begin", "with N entries led by NODE",
          "elects the node and proposes until N entries are durable and applied on all nodes",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_RETURN_IF_ERROR(words.Require("with"));
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t entries, words.Number());
            if (entries == 0 || entries > 10'000) {
              return ScenarioWords::Mismatch("1 to 10000 entries", std::to_string(entries));
            }
            for (const char* word : {"entries", "led", "by"}) {
              RUTILE_RETURN_IF_ERROR(words.Require(word));
            }
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] { return BeginWithEntries(node, entries); });
          });
}

// --- Elections, proposals and reads.

void CoreLevel::AddGroupVerbs() {
  AddVerb("elect", "NODE [in term N]",
          "advances time until all nodes may vote, makes the node campaign, and runs until idle; "
          "it must win",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            std::optional<std::uint64_t> term;
            if (words.Accept("in")) {
              RUTILE_RETURN_IF_ERROR(words.Require("term"));
              RUTILE_ASSIGN_OR_RETURN(term, words.Number());
            }
            return MakeAction([=, this] { return Elect(node, term); });
          });
  AddVerb("campaign", "NODE", "makes the node campaign immediately; nothing else runs",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(node));
              cluster_->Campaign(node);
              AfterStep();
              return Status();
            });
          });
  AddVerb("propose", "NODE \"PAYLOAD\"... | NODE N entries | NODE refused WHY",
          "proposes the payloads in one batch, or expects a rejection: not-leader, transferring, "
          "busy, poisoned",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            if (words.Accept("refused")) {
              RUTILE_ASSIGN_OR_RETURN(const std::string why,
                                      words.Word("not-leader, transferring, busy or poisoned"));
              if (!RejectionNames().contains(why)) {
                return ScenarioWords::Mismatch("not-leader, transferring, busy or poisoned", why);
              }
              return MakeAction([=, this] { return ExpectProposalRejected(node, why); });
            }
            std::vector<std::string> payloads;
            if (words.PeekIsNumber()) {
              RUTILE_ASSIGN_OR_RETURN(const std::uint64_t count, words.Number());
              RUTILE_RETURN_IF_ERROR(words.Require("entries"));
              if (count == 0 || count > 10'000) {
                return ScenarioWords::Mismatch("1 to 10000 entries", std::to_string(count));
              }
              payloads.assign(count, "x");
              return MakeAction([=, this] { return Propose(node, payloads); });
            }
            while (payloads.empty() || !words.done()) {
              RUTILE_ASSIGN_OR_RETURN(std::string payload, words.QuotedString());
              payloads.push_back(std::move(payload));
            }
            return MakeAction([=, this] { return Propose(node, payloads); });
          });
}

void CoreLevel::AddLeaderVerbs() {
  AddVerb("read", "NODE as NAME", "starts a linearizable read on the node",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_RETURN_IF_ERROR(words.Require("as"));
            RUTILE_ASSIGN_OR_RETURN(const std::string name, words.Word("a name"));
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(node));
              reads_[name] = {node, cluster_->ReadIndex(node)};
              AfterStep();
              return Status();
            });
          });
  AddVerb("transfer", "A->B", "starts a leader transfer from A to B",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const auto link, words.Link());
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(link.first));
              cluster_->Transfer(link.first, link.second);
              AfterStep();
              return Status();
            });
          });
}

void CoreLevel::AddOperatorVerbs() {
  AddVerb("notice", "NODE dead|alive",
          "notifies all other nodes that this one is dead or alive (`start` does so automatically)",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            const bool dead = words.Accept("dead");
            if (!dead) RUTILE_RETURN_IF_ERROR(words.Require("alive"));
            return MakeAction([=, this] { NotifyLiveness(node, !dead); });
          });
  AddVerb("priority", "NODE N", "sets the node's election priority until its next restart",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t priority, words.Number());
            if (priority > 1000) {
              return ScenarioWords::Mismatch("0 to 1000", std::to_string(priority));
            }
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(node));
              cluster_->SetPriority(node, static_cast<std::int32_t>(priority));
              AfterStep();
              return Status();
            });
          });
}

// --- The network.

void CoreLevel::AddNetworkVerbs() {
  AddVerb("isolate", "NODE", "drops all messages to and from the node from now on",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] {
              for (std::size_t other : AllNodes()) {
                cut_.insert({node, other});
                cut_.insert({other, node});
              }
            });
          });
  AddVerb("cut", "A-B | A->B",
          "drops all messages on the link from now on, in both directions or in one",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const ScenarioLinks links, words.Links());
            return MakeAction([=, this] {
              for (std::size_t from : AllNodes()) {
                for (std::size_t to : AllNodes()) {
                  if (links.Match(from, to)) cut_.insert({from, to});
                }
              }
            });
          });
  AddVerb("heal", "[A-B | A->B]", "restores one link, or all links",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            if (words.done()) return MakeAction([this] { cut_.clear(); });
            RUTILE_ASSIGN_OR_RETURN(const ScenarioLinks links, words.Links());
            return MakeAction([=, this] {
              std::erase_if(cut_,
                            [&](const auto& cut) { return links.Match(cut.first, cut.second); });
            });
          });
}

void CoreLevel::AddMessageVerbs() {
  AddVerb("hold", "LINK [KIND,...]",
          "keeps matching messages in the network until `deliver` or `release`",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const Filter filter, ReadFilter(words));
            return MakeAction([=, this] { held_.push_back(filter); });
          });
  AddVerb("release", "", "ends every `hold`; the next `run` delivers the held messages",
          [this](ScenarioWords&) -> Result<ScenarioAction> {
            return MakeAction([this] { held_.clear(); });
          });
  const auto handle = [this](const std::string& name, const std::string& description,
                             MessageAction action) {
    AddVerb(
        name, "LINK [KIND,...] [\"SAYING\"] [first|last|all]", description,
        [this, action](ScenarioWords& words) -> Result<ScenarioAction> {
          RUTILE_ASSIGN_OR_RETURN(const Filter filter, ReadFilter(words));
          std::string text;
          if (words.PeekIsString()) {
            RUTILE_ASSIGN_OR_RETURN(text, words.QuotedString());
          }
          const Selection selection = ReadSelection(words, Selection::kAll);
          return MakeAction([=, this] { return HandleMessages(filter, text, selection, action); });
        });
  };
  handle("deliver", "delivers matching messages now, even if they are held",
         MessageAction::kDeliver);
  handle("duplicate", "delivers copies of matching messages now; the originals stay in the network",
         MessageAction::kCopy);
  handle("drop", "drops matching messages from the network", MessageAction::kDrop);
  AddVerb(
      "resend", "A->B after N [to N] [commit N] [stripped]",
      "makes the leader A send entries of its log to B again; with `stripped`, as for a witness",
      [this](ScenarioWords& words) -> Result<ScenarioAction> {
        RUTILE_ASSIGN_OR_RETURN(const auto link, words.Link());
        RUTILE_RETURN_IF_ERROR(words.Require("after"));
        RUTILE_ASSIGN_OR_RETURN(const std::uint64_t after, words.Number());
        std::optional<std::uint64_t> until;
        std::optional<std::uint64_t> commit;
        if (words.Accept("to")) {
          RUTILE_ASSIGN_OR_RETURN(until, words.Number());
        }
        if (words.Accept("commit")) {
          RUTILE_ASSIGN_OR_RETURN(commit, words.Number());
        }
        const bool is_stripped = words.Accept("stripped");
        return MakeAction([=, this] {
          RUTILE_RETURN_IF_ERROR(Resend(link.first, link.second, after, until, commit));
          if (is_stripped) raft::StripData(cluster_->network().back().slice);
          return Status();
        });
      });
  AddVerb("unreachable", "A->B", "reports to A that B is unreachable",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const auto link, words.Link());
            return MakeAction([=, this] {
              RUTILE_RETURN_IF_ERROR(RequireUp(link.first));
              cluster_->Unreachable(link.first, link.second);
              AfterStep();
              return Status();
            });
          });
}

}  // namespace rutile::sim
