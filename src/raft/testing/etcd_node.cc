#include "raft/testing/etcd_node.h"

#include <algorithm>
#include <cstddef>
#include <limits>
#include <string_view>

#include "base/check.h"

namespace rutile::raft::testing {
namespace {

// All nodes in all scripts use this election timeout, and a heartbeat interval of one tick.
constexpr int kScriptElectionTicks = 3;
constexpr Duration kTickTime = Milliseconds(100);
constexpr std::size_t kUnlimited = std::numeric_limits<std::size_t>::max() / 2;

Options MakeOptions(PeerId id, const EtcdGroup& group) {
  Options options{.id = id, .election_ticks = kScriptElectionTicks, .heartbeat_ticks = 1};
  options.lease = Duration::zero();
  // etcd's nodes reject votes on a leader's behalf only if CheckQuorum is enabled.
  options.vote_refusal = group.check_quorum ? kScriptElectionTicks * kTickTime : Duration(1);
  options.max_inflight_messages = group.inflight == 0 ? kUnlimited : group.inflight;
  options.max_inflight_bytes = kUnlimited;
  options.max_append_bytes = kUnlimited;
  options.max_uncommitted_bytes = kUnlimited;
  options.max_hand_out_bytes =
      group.max_committed_bytes == 0 ? kUnlimited : group.max_committed_bytes;
  options.apply_before_durable = !group.async;
  options.announce_commit = true;
  return options;
}

// Returns whether etcd sends this message only after its storage write has completed.
bool WaitsForStorage(const Message& message) {
  return message.type == MessageType::kAppendReply || message.type == MessageType::kVoteReply ||
         message.type == MessageType::kPreVoteReply;
}

std::string_view RoleText(Role role) {
  switch (role) {
    case Role::kFollower: return "StateFollower";
    case Role::kPreCandidate: return "StatePreCandidate";
    case Role::kCandidate: return "StateCandidate";
    case Role::kLeader: return "StateLeader";
  }
  RUTILE_UNREACHABLE();
}

std::string_view TypeText(MessageType type) {
  switch (type) {
    case MessageType::kPreVote: return "MsgPreVote";
    case MessageType::kPreVoteReply: return "MsgPreVoteResp";
    case MessageType::kVote: return "MsgVote";
    case MessageType::kVoteReply: return "MsgVoteResp";
    case MessageType::kAppend: return "MsgApp";
    case MessageType::kAppendReply: return "MsgAppResp";
    case MessageType::kHeartbeat: return "MsgHeartbeat";
    case MessageType::kHeartbeatReply: return "MsgHeartbeatResp";
    case MessageType::kSnapshot: return "MsgSnap";
    case MessageType::kTimeoutNow: return "MsgTimeoutNow";
    case MessageType::kReadIndex: return "MsgReadIndex";
    case MessageType::kReadIndexReply: return "MsgReadIndexResp";
  }
  RUTILE_UNREACHABLE();
}

// Converts `id` to etcd's numbering. etcd's initial members start in term 0 with a snapshot of term
// 1. Ours start after an entry of term 0, so that their current terms match etcd's, and that entry
// is shown as term 1.
LogId EtcdId(LogId id) {
  const bool is_initial = id.term.IsZero() && !id.index.IsZero();
  return {is_initial ? Term(1) : id.term, id.index};
}

std::string DescribePayload(const Entry& entry) {
  if (entry.type != EntryType::kConfig) return Quoted(entry.payload.view());
  std::string_view steps;
  RUTILE_CHECK(DecodeConfiguration(entry.payload.view(), &steps).has_value());
  return steps.empty() ? "conf" : "conf " + std::string(steps);
}

std::string EntryLine(const Entry& entry) {
  return EntryText(EtcdId(entry.id), DescribePayload(entry));
}

std::vector<std::string> EntryLines(const rutile::Entries& entries) {
  std::vector<std::string> lines;
  for (const Entry& entry : entries) lines.push_back(EntryLine(entry));
  return lines;
}

}  // namespace

EtcdNode::EtcdNode(PeerId id, const EtcdGroup& group)
    : id_(id),
      async_(group.async),
      pre_vote_(group.pre_vote),
      check_quorum_(group.check_quorum),
      lease_reads_(group.lease_reads),
      inflight_(group.inflight),
      apply_one_per_ready_(group.max_committed_bytes == 1),
      disk_base_{Term(), group.index},
      applied_id_{Term(), group.index},
      applied_configuration_(group.configuration),
      reported_hard_state_{.commit = group.index} {
  Raft::Start start;
  start.tail = LogTail(disk_base_);
  start.configuration = group.configuration;
  start.fresh = true;
  raft_ = std::make_unique<Raft>(MakeOptions(id, group), std::move(start), random_, now_);
}

// --- Inputs.

Instant EtcdNode::Now() {
  // Without CheckQuorum, votes are rejected for only Duration(1), which this lets expire.
  if (!check_quorum_) now_ += Microseconds(1);
  return now_;
}

void EtcdNode::HandleEffects(Effects effects) {
  if (!effects.poisoned.empty()) violation_ += "poisoned: " + effects.poisoned + "\n";
  const std::pair<Role, Term> before =
      std::exchange(role_and_term_, {raft_->role(), raft_->term()});
  if (role_and_term_ != before && role_and_term_.first != Role::kFollower) {
    role_changes_.push_back(FormatLine("becomes " + std::string(ToString(raft_->role())) +
                                       " at term " + ToString(raft_->term())));
  }
  if (effects.write) pending_.writes.push_back(*std::move(effects.write));
  for (Message& message : effects.messages) {
    const bool already_sent =
        message.type == MessageType::kHeartbeatReply && early_replies_.erase(message.round) > 0;
    if (!already_sent) pending_.messages.push_back(std::move(message));
  }
  for (Entry& entry : effects.committed.entries) pending_.committed.push_back(std::move(entry));
  if (effects.install) pending_.install = effects.install;
  for (const SnapshotWanted& wanted : effects.snapshots) {
    pending_.messages.push_back(MakeSnapshot(wanted.to_peer));
  }
  if (pending_change_) RetryChange();
}

void EtcdNode::Campaign() {
  if (!pre_vote_) return HandleEffects(raft_->Campaign(Now()));
  // Our core starts a pre-vote only when its election timer expires.
  now_ += kScriptElectionTicks * kTickTime;
  for (int tick = 0; tick < kScriptElectionTicks && !raft_->is_leader(); ++tick) {
    Effects effects = raft_->Tick(now_);
    const bool campaigns = effects.state_changed;
    HandleEffects(std::move(effects));
    if (campaigns) return;
  }
}

void EtcdNode::Tick(int times) {
  for (; times > 0; --times) {
    now_ += kTickTime;
    if (withheld_ticks_ > 0) {
      --withheld_ticks_;
    } else {
      HandleEffects(raft_->Tick(Now()));
    }
  }
}

void EtcdNode::ForgetLeader() {
  if (check_quorum_ && !lease_reads_ && !raft_->is_leader()) {
    now_ += kScriptElectionTicks * kTickTime;
  }
}

// With an election timeout this short, our core always draws exactly kScriptElectionTicks. A longer
// timeout is emulated by dropping ticks.
void EtcdNode::StretchTimeout(int ticks) {
  withheld_ticks_ = std::max(0, ticks - kScriptElectionTicks);
}

bool EtcdNode::Propose(const std::string& payload) {
  auto [result, effects] = raft_->Propose(Now(), {Bytes(payload)});
  HandleEffects(std::move(effects));
  return std::holds_alternative<Proposed>(result);
}

bool EtcdNode::ProposeChange(const ConfigurationChange& change) {
  auto [result, effects] = raft_->ProposeChange(Now(), change);
  const bool retry = !result.ok() && result.status().code() == Code::kUnavailable;
  if (retry) pending_change_ = change;
  HandleEffects(std::move(effects));
  return result.ok() || retry;
}

void EtcdNode::RetryChange() {
  if (!raft_->is_leader() || !raft_->HasCommittedInTerm()) return;
  if (raft_->configuration_since() > raft_->tail().applied()) return;
  const ConfigurationChange change = *std::exchange(pending_change_, std::nullopt);
  ProposeChange(change);
}

void EtcdNode::Transfer(PeerId to) { HandleEffects(raft_->TransferLeadership(Now(), to)); }

void EtcdNode::Unreachable(PeerId peer) { HandleEffects(raft_->OnUnreachable(Now(), peer)); }

void EtcdNode::Deliver(const EtcdDelivery& delivery, std::vector<std::string>& lines) {
  if (delivery.local) {
    // The core may already know about some of these writes. Repeated completions are harmless.
    for (const Mark& mark : delivery.durable) HandleEffects(raft_->OnDurable(Now(), mark));
    if (!delivery.last_index.IsZero()) {
      lines.push_back(FormatLine(
          StoredText(delivery.last_index, raft_->tail().durable() >= delivery.last_index)));
    }
    if (!delivery.applied.IsZero()) HandleEffects(raft_->OnApplied(Now(), delivery.applied));
    return;
  }
  Effects effects = raft_->Step(Now(), delivery.message);
  if (effects.install) {
    lines.push_back(FormatLine("config " + ConfigurationText(effects.install->configuration)));
  }
  const bool early = async_ && delivery.message.type == MessageType::kHeartbeat &&
                     delivery.message.term == raft_->term() && effects.messages.empty();
  HandleEffects(std::move(effects));
  if (early) ReplyToHeartbeatEarly(delivery.message);
}

// Replies on behalf of the core. Our core replies to a heartbeat only when its term is durable, but
// etcd replies immediately, and its scripts depend on that.
void EtcdNode::ReplyToHeartbeatEarly(const Message& heartbeat) {
  Message reply;
  reply.type = MessageType::kHeartbeatReply;
  reply.from = id_;
  reply.to = heartbeat.from;
  reply.term = raft_->term();
  reply.round = heartbeat.round;
  early_replies_.insert(heartbeat.round);
  pending_.messages.push_back(std::move(reply));
}

Message EtcdNode::MakeSnapshot(PeerId to) const {
  Message message;
  message.type = MessageType::kSnapshot;
  message.from = id_;
  message.to = to;
  message.term = raft_->term();
  message.snapshot = SnapshotMeta{.id = applied_id_, .configuration = applied_configuration_};
  return message;
}

void EtcdNode::Compact(Index index) {
  raft_->CompactTo(index);
  if (raft_->tail().base().index <= disk_base_.index) return;
  disk_base_ = raft_->tail().base();
  disk_.erase(disk_.begin(), disk_.upper_bound(disk_base_.index));
}

// --- The host's loop.

bool EtcdNode::HasReady() const {
  const HardState& hard = raft_->hard_state();
  return !pending_.writes.empty() || !pending_.messages.empty() || !pending_.committed.empty() ||
         pending_.install || reported_soft_state_ != SoftState(raft_->leader(), raft_->role()) ||
         reported_hard_state_.term != hard.term || reported_hard_state_.vote != hard.vote ||
         reported_hard_state_.commit != raft_->tail().committed();
}

// Outputs the role, leader and hard state if they have changed since the last Ready. Returns
// whether the term or the vote has changed.
bool EtcdNode::ReportState(std::vector<std::string>& lines) {
  const SoftState lead(raft_->leader(), raft_->role());
  if (lead != reported_soft_state_) {
    lines.push_back(
        FormatLine("lead " + ToString(lead.first) + " " + std::string(RoleText(lead.second))));
  }
  reported_soft_state_ = lead;
  HardState hard = raft_->hard_state();
  hard.commit = raft_->tail().committed();
  const bool vote =
      hard.term != reported_hard_state_.term || hard.vote != reported_hard_state_.vote;
  if (hard != reported_hard_state_) {
    lines.push_back(
        FormatLine("hard " + HardText(hard.term.value(), hard.vote.value(), hard.commit.value())));
  }
  reported_hard_state_ = hard;
  return vote;
}

// Returns the entries that remain after all `writes`, of which a later one may replace the entries
// of an earlier one.
std::vector<std::string> EtcdNode::WrittenEntryLines(const std::vector<LogWrite>& writes) {
  std::map<Index, Entry> entries;
  for (const LogWrite& write : writes) {
    if (write.log.cut || write.log.reset) {
      entries.erase(entries.upper_bound(write.log.slice.prev.index), entries.end());
    }
    for (const Entry& entry : write.log.slice.entries) entries[entry.id.index] = entry;
  }
  std::vector<std::string> texts;
  for (const auto& [index, entry] : entries) texts.push_back(EntryLine(entry));
  return texts;
}

void EtcdNode::ProcessReady(std::vector<std::string>& lines, std::vector<EtcdDelivery>& network) {
  Pending ready = std::exchange(pending_, {});
  const HardState before = reported_hard_state_;
  std::vector<std::string> state;
  const bool new_vote = ReportState(state);
  const bool new_hard = !(before == reported_hard_state_);
  const std::vector<std::string> entries = WrittenEntryLines(ready.writes);
  if (new_vote || !entries.empty()) lines.push_back(FormatLine("sync"));
  lines.insert(lines.end(), state.begin(), state.end());
  for (const std::string& entry : entries) lines.push_back(FormatLine("appends " + entry));
  if (ready.install) {
    applied_id_ = ready.install->id;
    applied_configuration_ = ready.install->configuration;
    lines.push_back(FormatLine("installs " + IdText(applied_id_) + " " +
                               ConfigurationText(applied_configuration_)));
  }
  if (!async_) return FinishSync(std::move(ready), lines, network);
  const std::string hard =
      new_hard ? HardText(reported_hard_state_.term.value(), reported_hard_state_.vote.value(),
                          reported_hard_state_.commit.value()) +
                     " "
               : "";
  FinishAsync(std::move(ready), hard, entries, lines, network);
}

void EtcdNode::FinishSync(Pending ready, std::vector<std::string>& lines,
                          std::vector<EtcdDelivery>& network) {
  const Index committed = raft_->tail().committed();
  for (const LogWrite& write : ready.writes) Complete(write, ready.messages);
  // Our core dispatches committed entries only once they are durable. That has just happened, so
  // they are moved into this Ready, where etcd has them.
  while (!pending_.committed.empty() && pending_.committed.front().id.index <= committed) {
    ready.committed.push_back(pending_.committed.front());
    pending_.committed.erase(pending_.committed.begin());
  }
  if (apply_one_per_ready_ && ready.committed.size() > 1) {
    const auto rest = std::next(ready.committed.begin());
    pending_.committed.insert(pending_.committed.begin(), rest, ready.committed.end());
    ready.committed.erase(rest, ready.committed.end());
  }
  for (const Entry& entry : ready.committed)
    lines.push_back(FormatLine("applies " + EntryLine(entry)));
  SendAll(ready.messages, lines, network);
  if (ready.committed.empty()) return;
  Apply(ready.committed, lines);
  HandleEffects(raft_->OnApplied(Now(), ready.committed.back().id.index));
}

void EtcdNode::FinishAsync(Pending ready, const std::string& hard,
                           const std::vector<std::string>& entries, std::vector<std::string>& lines,
                           std::vector<EtcdDelivery>& network) {
  AppendJob job{.text = hard + EntriesText(entries)};
  const LogTail& tail = raft_->tail();
  if (tail.last().index > tail.durable()) job.last_index = tail.last().index;
  const auto first_reply =
      std::stable_partition(ready.messages.begin(), ready.messages.end(),
                            [](const Message& m) { return !WaitsForStorage(m); });
  job.replies.assign(first_reply, ready.messages.end());
  ready.messages.erase(first_reply, ready.messages.end());
  job.writes = std::move(ready.writes);
  // Our core requests votes only after its own vote is durable, but the script expects the requests
  // immediately. The write is therefore completed now.
  if (raft_->role() == Role::kCandidate && append_jobs_.empty()) {
    for (const LogWrite& write : job.writes) Complete(write, ready.messages);
    job.done = true;
  }
  if (!job.writes.empty() || !job.replies.empty() || !hard.empty()) {
    append_jobs_.push_back(std::move(job));
  }
  for (const Entry& entry : ready.committed)
    lines.push_back(FormatLine("applies " + EntryLine(entry)));
  if (!ready.committed.empty()) apply_jobs_.push_back(std::move(ready.committed));
  SendAll(ready.messages, lines, network);
}

void EtcdNode::ProcessAppendThread(std::vector<std::string>& lines,
                                   std::vector<EtcdDelivery>& network) {
  if (append_jobs_.empty()) return lines.push_back(FormatLine("has nothing to store"));
  AppendJob job = std::move(append_jobs_.front());
  append_jobs_.pop_front();
  lines.push_back(FormatLine("stores " + job.text));
  EtcdDelivery completion{.local = true, .last_index = job.last_index};
  completion.message.to = id_;
  // As in etcd, a leader learns about its own write from a local message. A follower is notified
  // now, so that its replies are sent now.
  const bool leads = raft_->is_leader();
  for (const LogWrite& write : job.writes) {
    completion.durable.push_back(write.log.mark);
    if (job.done) continue;
    leads ? Write(write) : Complete(write, job.replies);
  }
  SendAll(job.replies, lines, network);
  network.push_back(std::move(completion));
}

void EtcdNode::ProcessApplyThread(std::vector<std::string>& lines,
                                  std::vector<EtcdDelivery>& network) {
  if (apply_jobs_.empty()) return lines.push_back(FormatLine("has nothing to apply"));
  const rutile::Entries entries = std::move(apply_jobs_.front());
  apply_jobs_.pop_front();
  lines.push_back(FormatLine("has applied " + EntriesText(EntryLines(entries))));
  Apply(entries, lines);
  EtcdDelivery completion{.local = true, .applied = entries.back().id.index};
  completion.message.to = id_;
  network.push_back(std::move(completion));
}

void EtcdNode::Write(const LogWrite& write) {
  const LogSlice& slice = write.log.slice;
  if (write.log.reset) {
    disk_.clear();
    disk_base_ = slice.prev;
  }
  disk_.erase(disk_.upper_bound(slice.prev.index), disk_.end());
  for (const Entry& entry : slice.entries) disk_[entry.id.index] = entry;
}

void EtcdNode::Complete(const LogWrite& write, std::vector<Message>& replies) {
  Write(write);
  Effects effects = raft_->OnDurable(Now(), write.log.mark);
  const auto is_released = [this](const Message& m) {
    const bool already_sent =
        m.type == MessageType::kHeartbeatReply && early_replies_.contains(m.round);
    return !already_sent && (WaitsForStorage(m) || m.type == MessageType::kVote ||
                             m.type == MessageType::kHeartbeatReply);
  };
  std::copy_if(effects.messages.begin(), effects.messages.end(), std::back_inserter(replies),
               is_released);
  erase_if(effects.messages, is_released);
  HandleEffects(std::move(effects));
}

void EtcdNode::Apply(const rutile::Entries& entries, std::vector<std::string>& lines) {
  for (const Entry& entry : entries) {
    if (entry.id.index != applied_id_.index.Next()) violation_ += "applied out of order\n";
    applied_id_ = entry.id;
    if (entry.type != EntryType::kConfig) continue;
    applied_configuration_ = *DecodeConfiguration(entry.payload.view());
    lines.push_back(FormatLine("config " + ConfigurationText(applied_configuration_)));
  }
}

void EtcdNode::SendAll(const std::vector<Message>& messages, std::vector<std::string>& lines,
                       std::vector<EtcdDelivery>& network) {
  for (const Message& message : messages) {
    lines.push_back(FormatLine("sends " + MessageText(message)));
    EtcdDelivery& delivery = network.emplace_back(EtcdDelivery{.message = message});
    // Without CheckQuorum, etcd never rejects a vote on a leader's behalf. The transfer flag has
    // the same effect on our core.
    if (!check_quorum_ && message.type == MessageType::kVote) delivery.message.transfer = true;
  }
}

// --- Output for the script.

std::string EtcdNode::IdText(LogId id) const {
  return ToString(EtcdId(id).term) + "/" + ToString(id.index);
}

std::string EtcdNode::MessageText(const Message& message) const {
  EtcdMessage text{.from = ToString(message.from),
                   .to = ToString(message.to),
                   .type = std::string(TypeText(message.type)),
                   .term = message.term.value(),
                   .commit = message.commit.value()};
  switch (message.type) {
    case MessageType::kPreVote:
    case MessageType::kVote: text.log = EtcdId(message.last_log); break;
    case MessageType::kPreVoteReply:
    case MessageType::kVoteReply: text.rejected = !message.granted; break;
    case MessageType::kAppend:
      text.log = EtcdId(message.slice.prev);
      text.entries = EntryLines(message.slice.entries);
      break;
    case MessageType::kAppendReply:
      text.rejected = message.rejected;
      text.log = {EtcdId(message.hint).term, message.match};
      text.hint = message.hint.index.value();
      break;
    case MessageType::kHeartbeatReply:
      // A reply without a round only tells a stale leader the current term. etcd uses MsgAppResp
      // for that.
      if (message.round.IsZero()) text.type = "MsgAppResp";
      break;
    case MessageType::kSnapshot:
      text.snapshot =
          IdText(message.snapshot->id) + " " + ConfigurationText(message.snapshot->configuration);
      break;
    default: break;
  }
  return Text(text);
}

std::vector<std::string> EtcdNode::LogLines() const {
  std::vector<std::string> lines;
  for (const auto& [index, entry] : disk_) lines.push_back(FormatLine("log " + EntryLine(entry)));
  if (lines.empty()) {
    lines.push_back(FormatLine("log ends before it begins: log is empty: first index=" +
                               ToString(disk_base_.index.Next()) +
                               ", last index=" + ToString(disk_base_.index)));
  }
  return lines;
}

std::vector<std::string> EtcdNode::StatusLines() const {
  std::vector<std::string> lines;
  if (!raft_->is_leader()) return lines;
  const Configuration& configuration = raft_->configuration();
  const auto line = [](PeerId id, const std::string& state, Index match, Index next) {
    return ToString(id) + " State" + state + " match=" + ToString(match) +
           " next=" + ToString(next);
  };
  if (configuration.IsMember(id_)) {
    // etcd lists the leader's own disk like a follower.
    const Index durable = raft_->tail().durable();
    lines.push_back(line(id_, "Replicate", durable, durable.Next()));
  }
  for (const PeerStatus& peer : raft_->Peers()) {
    std::string state = peer.state;
    state[0] = static_cast<char>(state[0] - 'a' + 'A');
    std::string text = line(peer.id, state, peer.match, peer.next);
    if (!configuration.IsVoter(peer.id)) text += " learner";
    if (peer.paused) text += " paused";
    if (!peer.active) text += " inactive";
    if (peer.inflight > 0) text += " inflight=" + std::to_string(peer.inflight);
    if (inflight_ > 0 && peer.inflight >= inflight_) text += "[full]";
    lines.push_back(text);
  }
  return lines;
}

std::string EtcdNode::StateLine() const {
  return FormatLine("is " + std::string(RoleText(raft_->role())) +
                    (raft_->configuration().IsVoter(id_) ? " (Voter)" : " (Non-Voter)") +
                    " Term:" + ToString(raft_->term()) + " Lead:" + ToString(raft_->leader()));
}

}  // namespace rutile::raft::testing
