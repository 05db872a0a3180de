// Feeds an arbitrary sequence of messages, ticks, proposals and completions into one Raft core. The
// core may reject an input or poison itself, but it must never abort, regress its term or commit
// index, or change its vote.

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/random.h"
#include "fuzz/input.h"
#include "raft/raft.h"

namespace rutile::fuzz {
namespace {

constexpr LogId kBase{Term(1), Index(4)};

// Plays the host and the peers of one Raft core, taking every decision from the fuzzer's input.
class Harness {
 public:
  explicit Harness(Input input) : input_(input), core_(Options(), MakeStart(), random_, now_) {}

  void Run() {
    // Limit the number of steps, so that no input runs for long.
    for (int step = 0; step < 400 && !input_.empty(); ++step) Step();
  }

 private:
  static raft::Options Options() {
    return {.id = PeerId(1),
            .election_ticks = 4,
            .heartbeat_ticks = 1,
            .lease = Milliseconds(80),
            .vote_refusal = Milliseconds(90),
            .max_inflight_messages = 3,
            .max_inflight_bytes = 400,
            .max_append_bytes = 150,
            .max_hand_out_bytes = 150,
            .max_uncommitted_bytes = 2000,
            .quiet = true};
  }

  raft::Raft::Start MakeStart() {
    raft::Configuration configuration{.voters = {PeerId(1), PeerId(2), PeerId(3)}};
    switch (input_.Below(4)) {
      case 0: break;
      case 1: configuration.voters = {PeerId(1)}; break;
      case 2: configuration.outgoing = {PeerId(1), PeerId(4), PeerId(5)}; break;
      default: configuration = {}; break;
    }
    return {.hard_state = {.term = Term(1), .commit = kBase.index},
            .tail = raft::LogTail(kBase),
            .configuration = std::move(configuration),
            .fresh = input_.Flag()};
  }

  void Step() {
    switch (input_.Below(16)) {
      case 0: now_ += Milliseconds(25); return HandleEffects(core_.Tick(now_));
      case 1: return Propose();
      case 2: return HandleEffects(core_.Campaign(now_));
      case 3: return HandleEffects(core_.ReadIndex(now_, raft::ReadId(input_.Below(8))));
      case 4: return HandleEffects(core_.TransferLeadership(now_, PeerId(input_.Below(6))));
      case 5: return HandleEffects(core_.OnUnreachable(now_, PeerId(input_.Below(6))));
      case 6: return CompleteApply();
      case 7:
        if (input_.Flag()) core_.CompactTo(NearIndex());
        core_.Evict(input_.Byte());
        return;
      case 8: return CompleteColdRead();
      case 9:
        return HandleEffects(
            core_.OnSnapshotSent(now_, PeerId(input_.Below(6)), NearId(), input_.Flag()));
      case 10:
      case 11: return CompleteWrite();
      case 12: return SendHostEvent();
      default: return HandleEffects(core_.Step(now_, MakeMessage()));
    }
  }

  // Reports an event that a host may report at any time: peer liveness, a new priority or new
  // limits.
  void SendHostEvent() {
    if (input_.Flag()) {
      return HandleEffects(core_.OnPeerLiveness(now_, PeerId(input_.Below(5)), input_.Flag()));
    }
    if (!input_.Flag()) {
      return HandleEffects(core_.SetPriority(now_, static_cast<std::int32_t>(input_.Below(5)) - 2));
    }
    HandleEffects(core_.SetLimits(now_, {.max_inflight_messages = input_.Below(4),
                                         .max_inflight_bytes = input_.Below(200),
                                         .max_append_bytes = input_.Below(100),
                                         .max_uncommitted_bytes = input_.Below(2000),
                                         .max_backlog_bytes = input_.Below(2000)}));
  }

  // --- Values near the core's current state. Arbitrary values would fail the first check.

  Term NearTerm() {
    const std::uint64_t term = core_.term().value() + input_.Below(5);
    return Term(term < 3 ? 0 : term - 3);
  }
  Index NearIndex() {
    const auto choice = input_.Below(20);
    const raft::LogTail& tail = core_.tail();
    if (choice >= 16) return choice == 19 ? Index(~std::uint64_t{0}) : Index(choice - 16);
    const Index from = input_.Flag() ? tail.last().index : tail.committed();
    const std::uint64_t index = from.value() + choice;
    return Index(index < 8 ? 0 : index - 8);
  }
  LogId NearId() {
    const Index index = NearIndex();
    // Usually return the id of an existing entry.
    const std::optional<Term> term = core_.tail().TermAt(index);
    return {term && input_.Below(4) != 0 ? *term : NearTerm(), index};
  }

  Bytes MakePayload(EntryType type) {
    if (type == EntryType::kConfig && input_.Below(4) != 0) {
      raft::Configuration configuration;
      for (std::uint64_t id = 1; id < 6; ++id) {
        if (input_.Flag()) configuration.voters.push_back(PeerId(id));
        if (input_.Below(4) == 0) configuration.outgoing.push_back(PeerId(id));
      }
      return raft::EncodeConfiguration(configuration);
    }
    return Bytes::Copy(input_.Text(input_.Below(40)));
  }

  LogSlice MakeSlice(Term newest) {
    LogSlice slice{.prev = NearId()};
    LogId at = slice.prev;
    for (auto count = input_.Below(5); count > 0; --count) {
      at.index = at.index.Next();
      if (at.term < newest && input_.Below(3) == 0) at.term = newest;
      const auto type = static_cast<EntryType>(std::min<std::uint64_t>(input_.Below(8) / 3, 2));
      slice.entries.push_back({.id = at, .type = type, .payload = MakePayload(type)});
    }
    // Occasionally violate the invariants of LogSlice.
    if (!slice.empty() && input_.Below(16) == 0) slice.entries.back().id = NearId();
    return slice;
  }

  raft::Message MakeMessage() {
    raft::Message message;
    message.type = static_cast<raft::MessageType>(1 + input_.Below(12));
    message.from = PeerId(input_.Below(6));
    message.to = PeerId(input_.Below(16) == 0 ? 2 : 1);
    message.term = NearTerm();
    message.last_log = NearId();
    message.granted = input_.Flag();
    message.transfer = input_.Flag();
    if (message.type == raft::MessageType::kAppend) message.slice = MakeSlice(message.term);
    message.commit = NearIndex();
    message.rejected = input_.Flag();
    message.match = NearIndex();
    message.hint = NearId();
    message.round = raft::Round(input_.Below(8));
    message.quiet = input_.Flag();
    message.applied = NearIndex();
    if (input_.Flag()) message.room = input_.Below(200);
    message.priority = static_cast<std::int32_t>(input_.Below(5)) - 2;
    message.read = raft::ReadId(input_.Below(8));
    message.read_index = NearIndex();
    if (message.type == raft::MessageType::kSnapshot && input_.Below(8) != 0) {
      message.snapshot = raft::SnapshotMeta{
          .id = NearId(), .configuration = {.voters = {PeerId(1), PeerId(2), PeerId(3)}}};
    }
    return message;
  }

  // --- Actions of the host.

  void Propose() {
    std::vector<Bytes> payloads;
    for (auto count = 1 + input_.Below(4); count > 0; --count) {
      payloads.push_back(MakePayload(EntryType::kNormal));
    }
    auto [outcome, effects] = core_.Propose(now_, std::move(payloads));
    RUTILE_CHECK(std::holds_alternative<raft::Proposed>(outcome) || effects.empty());
    HandleEffects(std::move(effects));
  }

  void CompleteWrite() {
    if (marks_.empty()) return;
    // Completions may be late, duplicated or out of order.
    HandleEffects(core_.OnDurable(now_, marks_[input_.Byte() % marks_.size()]));
  }

  void CompleteApply() {
    if (dispatched_.empty()) return;
    HandleEffects(core_.OnApplied(now_, dispatched_[input_.Byte() % dispatched_.size()]));
  }

  void CompleteColdRead() {
    if (reads_.empty()) return;
    const raft::ColdRead read = reads_[input_.Byte() % reads_.size()];
    LogSlice slice;
    if (input_.Flag()) slice = MakeSlice(core_.term());
    HandleEffects(core_.OnColdRead(now_, read, std::move(slice)));
  }

  // Checks `effects` and records the asynchronous work that they request.
  void HandleEffects(raft::Effects effects) {
    if (!effects.poisoned.empty()) RUTILE_CHECK(core_.poisoned());
    if (core_.poisoned()) {
      RUTILE_CHECK(effects.messages.empty() && !effects.write && effects.committed.empty());
      return;
    }
    CheckInvariants(effects);
    if (effects.write) marks_.push_back(effects.write->log.mark);
    if (effects.install) last_dispatched_ = effects.install->id;
    if (!effects.committed.empty()) {
      RUTILE_CHECK(effects.committed.prev == last_dispatched_ && effects.committed.Validate());
      last_dispatched_ = effects.committed.last();
      dispatched_.push_back(last_dispatched_.index);
    }
    for (const raft::ColdRead& read : effects.cold_reads) reads_.push_back(read);
  }

  // Checks that the term and commit index never decrease, that a vote never changes within a term,
  // and that only durable entries are acknowledged.
  void CheckInvariants(const raft::Effects& effects) {
    const raft::HardState state = core_.hard_state();
    RUTILE_CHECK(state.term >= state_.term);
    const bool same_term = state.term == state_.term && !state_.vote.IsZero();
    RUTILE_CHECK(!same_term || state.vote == state_.vote);
    RUTILE_CHECK(core_.tail().committed() >= committed_);
    state_ = state;
    committed_ = core_.tail().committed();
    for (const raft::Message& message : effects.messages) {
      RUTILE_CHECK(message.from == PeerId(1) && message.to != PeerId(1));
      const bool accepts = message.type == raft::MessageType::kAppendReply && !message.rejected;
      RUTILE_CHECK(!accepts || message.match <= core_.tail().durable());
    }
  }

  Input input_;
  SeededRandom random_{1};
  Instant now_{};
  raft::Raft core_;
  std::vector<raft::Mark> marks_ = {};  // The write tokens of all writes so far.
  std::vector<Index> dispatched_ = {};  // The last index of each batch dispatched to apply.
  std::vector<raft::ColdRead> reads_ = {};
  LogId last_dispatched_ = kBase;
  raft::HardState state_ = {};  // The hard state at the previous check.
  Index committed_ = {};        // The commit index at the previous check.
};

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Harness(rutile::fuzz::Input(data, size)).Run();
  return 0;
}
