#include "sim/scenario/core/scenario_core.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/check.h"

namespace rutile::sim {

using raft::Message;
using raft::MessageType;
using raft::testing::TestCluster;

namespace {

constexpr std::uint64_t kMaxSteps = 100'000;  // More steps than this indicate a livelock.

}  // namespace

CoreLevel::CoreLevel() {
  AddClusterVerbs();
  AddGroupVerbs();
  AddLeaderVerbs();
  AddMemberVerbs();
  AddOperatorVerbs();
  AddNetworkVerbs();
  AddMessageVerbs();
  AddDiskVerbs();
  AddStateVerbs();
  AddLogVerbs();
  AddCrashVerbs();
  AddTimeVerbs();
}

Status CoreLevel::Open() {
  if (cluster_ != nullptr) return {};
  setup_.logs.resize(nodes().size());
  cluster_ = std::make_unique<TestCluster>(setup_);
  model_ = std::make_unique<ReferenceModel>(*cluster_);
  AfterStep();
  for (std::size_t node : AllNodes()) NotifyLiveness(node, true);
  return {};
}

void CoreLevel::NotifyLiveness(std::size_t node, bool alive) {
  if (!setup_.options.quiet) return;
  for (std::size_t other : AllNodes()) {
    if (other == node || !cluster_->alive(other)) continue;
    cluster_->SetLive(other, node, alive);
    AfterStep();
  }
}

std::string CoreLevel::Violation() {
  if (cluster_ == nullptr) return {};
  if (!cluster_->violation().empty()) return cluster_->violation();
  return model_->violation();
}

std::vector<std::size_t> CoreLevel::AllNodes() const {
  std::vector<std::size_t> all;
  for (std::size_t id = 1; id <= nodes().size(); ++id) all.push_back(id);
  return all;
}

std::vector<std::size_t> CoreLevel::GroupMembers() {
  const std::size_t leader = cluster_->Leader();
  std::vector<std::size_t> group;
  if (leader == 0) {
    for (std::size_t id = 1; id <= setup_.voters + setup_.learners; ++id) group.push_back(id);
    return group;
  }
  for (PeerId id : cluster_->raft(leader).configuration().Members()) group.push_back(id.value());
  return group;
}

Status CoreLevel::RequireUp(std::size_t node) const {
  if (cluster_->alive(node)) return {};
  return Failure(NameOf(node) + " is down");
}

bool CoreLevel::Filter::Match(const Message& message) const {
  return links.Match(message.from.value(), message.to.value()) &&
         (kinds.empty() || kinds.contains(message.type));
}

bool CoreLevel::IsHeld(const Message& message) const {
  return std::any_of(held_.begin(), held_.end(),
                     [&](const Filter& filter) { return filter.Match(message); });
}

void CoreLevel::AfterStep() {
  auto& network = cluster_->network();
  for (std::size_t i = known_messages_; i < network.size();) {
    model_->OnSent(network[i]);
    if (cut_.contains({network[i].from.value(), network[i].to.value()})) {
      network.erase(network.begin() + static_cast<std::ptrdiff_t>(i));
    } else {
      ++i;
    }
  }
  known_messages_ = network.size();
  model_->Compare();
  CollectTranscript();
  RecordConfigurationChanges();
  RecordUpAndDown();
}

void CoreLevel::RecordUpAndDown() {
  if (recorder_ == nullptr) return;
  is_up_.resize(nodes().size(), true);
  for (std::size_t i = 0; i < is_up_.size(); ++i) {
    const bool is_up = cluster_->alive(i + 1);
    if (is_up_[i] == is_up) continue;
    is_up_[i] = is_up;
    is_up ? recorder_->OnUp(i) : recorder_->OnDown(i);
  }
}

void CoreLevel::RecordConfigurationChanges() {
  for (std::size_t id : AllNodes()) {
    if (!cluster_->alive(id)) continue;
    const raft::Configuration& now = cluster_->raft(id).configuration();
    const auto [known, first] = members_.try_emplace(id, now);
    if (known->second == now) continue;
    known->second = now;
    const std::string line = NameOf(id) + " uses configuration " + Describe(now) + "\n";
    transcript_ += line;
    full_transcript_ += line;
  }
}

void CoreLevel::AttachRecorder(TimelineRecorder& recorder) {
  recorder_ = &recorder;
  for (std::size_t id : AllNodes()) {
    setup_.options.observer = recorder.Watch(RegionId(1), PeerId(id), id - 1);
  }
}

Duration CoreLevel::Now() {
  return cluster_ == nullptr ? Duration() : cluster_->now().time_since_epoch();
}

std::vector<std::pair<std::size_t, std::string>> CoreLevel::ActiveFaults() {
  const auto is_isolated = [this](std::size_t id) {
    const auto all = AllNodes();
    return std::all_of(all.begin(), all.end(), [&](std::size_t other) {
      return other == id || (cut_.contains({id, other}) && cut_.contains({other, id}));
    });
  };
  std::vector<std::pair<std::size_t, std::string>> found;
  for (std::size_t id : AllNodes()) {
    if (is_isolated(id)) found.emplace_back(id - 1, "isolated");
  }
  for (const auto& [from, to] : cut_) {
    if (from == to || is_isolated(from) || is_isolated(to)) continue;
    found.emplace_back(from - 1, "cannot reach " + NameOf(to));
  }
  const std::map<Worker, std::string> names = {{Worker::kWriter, "writer paused"},
                                               {Worker::kApply, "apply paused"},
                                               {Worker::kReader, "reader paused"},
                                               {Worker::kSender, "sender paused"}};
  for (const auto& [worker, node] : paused_) found.emplace_back(node - 1, names.at(worker));
  return found;
}

void CoreLevel::Inject(Message message) {
  if (!cluster_->alive(message.to.value())) return;
  model_->BeforeMessage(message);
  cluster_->Inject(std::move(message));
  AfterStep();
}

void CoreLevel::CompleteWrite(std::size_t node, bool notify) {
  cluster_->CompleteWrite(node, notify);
  model_->AfterDiskWrite(node);
  AfterStep();
}

Status CoreLevel::Elect(std::size_t node, std::optional<std::uint64_t> term) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  // The node's term may lag behind that of the voters. It learns the term from a rejection, so
  // retry.
  for (int attempt = 0; attempt < 4; ++attempt) {
    if (cluster_->raft(node).is_leader()) break;
    cluster_->Elapse(setup_.options.vote_refusal);
    cluster_->Campaign(node);
    AfterStep();
    RUTILE_RETURN_IF_ERROR(RunUntilIdle());
  }
  if (!cluster_->raft(node).is_leader()) return Failure(NameOf(node) + " is not elected");
  const std::uint64_t won = cluster_->raft(node).term().value();
  if (term && won != *term) {
    return Failure(fmt::format("{} leads term {}, expected {}", NameOf(node), won, *term));
  }
  return {};
}

Status CoreLevel::BeginWithEntries(std::size_t node, std::uint64_t entries) {
  RUTILE_RETURN_IF_ERROR(Elect(node, std::nullopt));
  while (cluster_->raft(node).tail().last().index < Index(entries)) {
    RUTILE_RETURN_IF_ERROR(Propose(node, {"x"}));
    RUTILE_RETURN_IF_ERROR(RunUntilIdle());
  }
  RUTILE_RETURN_IF_ERROR(Tick(4));
  for (std::size_t id : GroupMembers()) {
    cluster_->FlushMachine(id);
    if (cluster_->machine(id).applied.index != Index(entries)) {
      return Failure(fmt::format("{} has not applied {} entries", NameOf(id), entries));
    }
  }
  transcript_ = full_transcript_ = {};  // The setup is the same in every scenario.
  if (recorder_ != nullptr) recorder_->Clear();
  return {};
}

Status CoreLevel::Propose(std::size_t node, const std::vector<std::string>& payloads) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  std::vector<Bytes> batch;
  batch.reserve(payloads.size());
  for (const std::string& payload : payloads) batch.emplace_back(payload);
  const auto result = cluster_->ProposeBatch(node, batch);
  const bool accepted = std::holds_alternative<raft::Proposed>(result);
  if (accepted) model_->AfterPropose(node, batch);
  AfterStep();
  return accepted ? Status() : Failure(NameOf(node) + " rejects the proposal");
}

const std::map<std::string, raft::ProposeError>& CoreLevel::RejectionNames() {
  static const std::map<std::string, raft::ProposeError> kNames = {
      {"not-leader", raft::ProposeError::kNotLeader},
      {"transferring", raft::ProposeError::kTransferring},
      {"busy", raft::ProposeError::kBusy},
      {"poisoned", raft::ProposeError::kPoisoned}};
  return kNames;
}

Status CoreLevel::ExpectProposalRejected(std::size_t node, const std::string& why) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  const auto result = cluster_->ProposeBatch(node, {Bytes("refused")});
  const auto* error = std::get_if<raft::ProposeError>(&result);
  if (error == nullptr) {
    return Failure(NameOf(node) + " accepts the proposal, expected a rejection");
  }
  if (RejectionNames().at(why) == *error) return {};
  const auto actual = std::find_if(RejectionNames().begin(), RejectionNames().end(),
                                   [&](const auto& known) { return known.second == *error; });
  RUTILE_CHECK(actual != RejectionNames().end());
  return Failure(NameOf(node) + " rejects it as " + actual->first + ", expected " + why);
}

Status CoreLevel::Change(std::size_t node, const raft::ConfigurationChange& change) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  const Result<raft::Proposed> proposed = cluster_->ProposeChange(node, change);
  if (proposed.ok()) model_->AfterChange(node, change);
  AfterStep();
  return proposed.ok()
             ? Status()
             : Failure(NameOf(node) +
                       " rejects the change: " + std::string(proposed.status().message()));
}

Status CoreLevel::ExpectChangeRejected(std::size_t node, const raft::ConfigurationChange& change,
                                       const std::string& why) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  const Result<raft::Proposed> proposed = cluster_->ProposeChange(node, change);
  if (proposed.ok()) return Failure(NameOf(node) + " accepts the change, expected a rejection");
  AfterStep();
  const std::string actual(proposed.status().message());
  if (actual.find(why) != std::string::npos) return {};
  return Failure(NameOf(node) + " rejects the change with \"" + actual + "\", expected \"" + why +
                 "\"");
}

Status CoreLevel::Wipe(std::size_t node) {
  cluster_->Wipe(node);
  model_->AfterWipe(node);
  AfterStep();
  return {};
}

Status CoreLevel::Crash(std::size_t node, bool lose_log, bool lose_engine,
                        std::size_t surviving_writes) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  const std::size_t survive = lose_log ? surviving_writes : cluster_->writes_in_flight(node);
  cluster_->Crash(node, survive, !lose_engine);
  model_->AfterCrash(node, survive);
  AfterStep();
  return {};
}

Status CoreLevel::Start(std::size_t node) {
  if (cluster_->alive(node)) return Failure(NameOf(node) + " is up");
  cluster_->Restart(node);
  model_->AfterStart(node);
  AfterStep();
  NotifyLiveness(node, false);  // The previous process is gone.
  for (std::size_t other : AllNodes()) NotifyLiveness(other, cluster_->alive(other));
  return {};
}

Status CoreLevel::Resend(std::size_t from, std::size_t to, std::uint64_t after,
                         std::optional<std::uint64_t> until, std::optional<std::uint64_t> commit) {
  RUTILE_RETURN_IF_ERROR(RequireUp(from));
  const raft::Raft& leader = cluster_->raft(from);
  if (!leader.is_leader()) return Failure(NameOf(from) + " does not lead");
  const Index last = leader.tail().last().index;
  std::optional<LogSlice> slice =
      leader.tail().Read(Index(after), until ? std::min(Index(*until), last) : last, SIZE_MAX);
  if (!slice)
    return Failure(fmt::format("{} cannot read the entries after {}", NameOf(from), after));
  Message message{
      .type = MessageType::kAppend, .from = PeerId(from), .to = PeerId(to), .term = leader.term()};
  message.slice = *std::move(slice);
  message.commit = commit ? Index(*commit) : leader.tail().committed();
  cluster_->network().push_back(std::move(message));
  AfterStep();
  return {};
}

Status CoreLevel::HandleMessages(const Filter& filter, const std::string& text, Selection selection,
                                 MessageAction action) {
  auto& network = cluster_->network();
  std::vector<std::size_t> found;
  for (std::size_t i = 0; i < network.size(); ++i) {
    const bool has_text = SubstituteNodeNames(ToString(network[i])).find(text) != std::string::npos;
    if (filter.Match(network[i]) && has_text) found.push_back(i);
  }
  if (found.empty()) return Failure("there is no such message");
  if (selection == Selection::kFirst) found.resize(1);
  if (selection == Selection::kLast) found.erase(found.begin(), found.end() - 1);
  std::vector<Message> taken;
  taken.reserve(found.size());
  for (std::size_t i : found) taken.push_back(network[i]);
  if (action != MessageAction::kCopy) {
    for (auto i = found.rbegin(); i != found.rend(); ++i) {
      network.erase(network.begin() + static_cast<std::ptrdiff_t>(*i));
    }
    known_messages_ = network.size();
  }
  if (action == MessageAction::kDrop) return {};
  for (Message& message : taken) Inject(std::move(message));
  return {};
}

bool CoreLevel::StepNetwork() {
  auto& network = cluster_->network();
  for (std::size_t i = 0; i < network.size(); ++i) {
    if (IsHeld(network[i])) continue;
    Message message = std::move(network[i]);
    network.erase(network.begin() + static_cast<std::ptrdiff_t>(i));
    known_messages_ = network.size();
    if (!cut_.contains({message.from.value(), message.to.value()})) Inject(std::move(message));
    return true;
  }
  return false;
}

bool CoreLevel::StepNode(std::size_t node) {
  if (!cluster_->alive(node)) return false;
  bool progressed = false;
  if (!IsPaused(Worker::kWriter, node) && cluster_->writes_in_flight(node) > 0) {
    CompleteWrite(node, true);
    progressed = true;
  }
  if (!IsPaused(Worker::kApply, node)) progressed |= cluster_->ApplyOne(node);
  AfterStep();
  if (!IsPaused(Worker::kReader, node)) progressed |= cluster_->CompleteColdRead(node);
  AfterStep();
  if (!IsPaused(Worker::kSender, node)) progressed |= cluster_->SendSnapshot(node);
  AfterStep();
  return progressed;
}

Status CoreLevel::RunUntilIdle(const std::function<bool()>& done) {
  bool progressed = true;
  for (std::uint64_t steps = 0; progressed; ++steps) {
    if (done && done()) return {};
    if (steps > kMaxSteps) return Failure("T1: the cluster never becomes idle");
    progressed = StepNetwork();
    for (std::size_t node : AllNodes()) {
      if (done && done()) return {};
      progressed |= StepNode(node);
    }
    if (!Violation().empty()) return {};
  }
  return {};
}

Status CoreLevel::Tick(int times, const std::function<bool()>& done) {
  for (int i = 0; i < times; ++i) {
    if (done && done()) return {};
    cluster_->Elapse(raft::testing::kTick);
    for (std::size_t node : AllNodes()) {
      cluster_->Tick(node);
      if (cluster_->alive(node)) AfterStep();
    }
    RUTILE_RETURN_IF_ERROR(RunUntilIdle(done));
    if (!Violation().empty()) return {};
  }
  return {};
}

Status CoreLevel::TickOne(std::size_t node, std::uint64_t times) {
  RUTILE_RETURN_IF_ERROR(RequireUp(node));
  for (std::uint64_t i = 0; i < times; ++i) {
    cluster_->Elapse(raft::testing::kTick);
    cluster_->Tick(node);
    AfterStep();
  }
  return {};
}

std::string CoreLevel::DescribeDifference(const std::vector<std::size_t>& nodes, bool states) {
  for (std::size_t id : nodes) {
    if (!cluster_->alive(id)) return NameOf(id) + " is down";
    const std::size_t first = nodes.front();
    const std::string mine = DescribeScenarioLog(LogOf(id));
    const raft::LogTail& tail = cluster_->raft(id).tail();
    const raft::LogTail& other = cluster_->raft(first).tail();
    const Index last = std::max(tail.last().index, other.last().index);
    for (Index i = std::max(tail.first(), other.first()); i <= last; i = i.Next()) {
      if (tail.TermAt(i) != other.TermAt(i)) {
        return NameOf(id) + " has \"" + mine + "\", " + NameOf(first) + " has \"" +
               DescribeScenarioLog(LogOf(first)) + "\"";
      }
    }
    const raft::testing::MachineState& actual = cluster_->machine(id);
    const raft::testing::MachineState& expected = cluster_->machine(first);
    if (states && (actual.applied != expected.applied || actual.hash != expected.hash)) {
      return NameOf(id) + " has applied " + ToString(actual.applied) + ", " + NameOf(first) + " " +
             ToString(expected.applied) +
             (actual.applied == expected.applied ? ", with different contents" : "");
    }
  }
  return {};
}

Status CoreLevel::Converge() {
  RUTILE_RETURN_IF_ERROR(Open());
  cut_.clear();
  held_.clear();
  paused_.clear();
  for (std::size_t node : AllNodes()) {
    if (!cluster_->alive(node)) RUTILE_RETURN_IF_ERROR(Start(node));
    while (!cluster_->marks(node).empty()) {
      cluster_->NotifyDurable(node, cluster_->marks(node).front());
      cluster_->marks(node).erase(cluster_->marks(node).begin());
      AfterStep();
    }
  }
  const auto done = [this] {
    const std::size_t leader = cluster_->Leader();
    return leader != 0 && cluster_->raft(leader).HasCommittedInTerm() &&
           !cluster_->raft(leader).configuration().auto_leave &&
           DescribeDifference(GroupMembers(), true).empty();
  };
  RUTILE_RETURN_IF_ERROR(Tick(kMaxTicks, done));
  if (done() || !Violation().empty()) return {};
  std::string difference = DescribeDifference(GroupMembers(), true);
  if (difference.empty()) {
    difference = cluster_->Leader() == 0
                     ? "there is no leader"
                     : "the leader has not committed in its term or left the joint configuration";
  }
  return Failure("T1: after all faults ended, " + difference);
}

}  // namespace rutile::sim
