// What only the leader of placement can do, for those who ask any member: commands and leases.
#include <charconv>
#include <utility>

#include "base/exceptions.h"
#include "placement/command_limits.h"
#include "placement/placement.h"

namespace rutile::placement {
namespace {

using Fate = LeaderAnswer::Fate;

constexpr Duration kLookEvery = Milliseconds(500);
// Leases that end with one command.
constexpr std::size_t kMostAtOnce = 1000;
// Longer than an election takes.
constexpr Duration kLeaderless = Seconds(5);

template <class Number>
Number Parse(std::string_view text) {
  Number number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

Fate FateAfter(const store::RegionError& error) {
  if (std::holds_alternative<store::NotLeader>(error) ||
      std::holds_alternative<store::StaleCommand>(error) ||
      std::holds_alternative<store::ServerIsBusy>(error)) {
    return Fate::kNotDone;
  }
  return std::holds_alternative<store::Undetermined>(error) ? Fate::kUnknown : Fate::kRefused;
}

Result<std::string> ToResult(LeaderAnswer answer) {
  switch (answer.fate) {
    case Fate::kDone: return std::move(answer.text);
    case Fate::kNotDone:
    case Fate::kRefused: return Status(Code::kUnavailable, answer.text);
    case Fate::kUnknown: break;
  }
  return Status(Code::kDeadlineExceeded, "the outcome is unknown: " + answer.text);
}

}  // namespace

// --- Asking.

void Placement::Execute(const Command& command, CommandDone done) {
  std::string encoded = EncodeCommand(command);
  // The leader checks again. This check keeps the error's code, and protects an older leader.
  if (Status status = CheckProposal(*View(), encoded); !status.ok()) return done(std::move(status));
  relay_.Ask({.kind = LeaderQuestion::Kind::kExecute, .payload = std::move(encoded)},
             [done = std::move(done)](LeaderAnswer answer) mutable {
               // This may run on the apply thread, after the command is in the engine.
               static_cast<void>(CatchExceptions("answering a placement command", [&] {
                 std::exchange(done, nullptr)(ToResult(std::move(answer)));
               }));
             });
}

void Placement::ExecuteInTerm(Term term, const Command& command, CommandDone done) {
  std::string encoded = EncodeCommand(command);
  const std::shared_ptr<const State> state = View();
  if (Status status = CheckProposal(*state, encoded); !status.ok()) return done(std::move(status));
  if (term == Term()) return done(NotLeader());
  if (const std::uint64_t needed = ClusterVersionFor(encoded); state->cluster_version < needed) {
    return done(Status(Code::kUnavailable, HeldBack(AgreedVersion(), needed)));
  }
  Replicate(
      std::move(encoded),
      [done = std::move(done)](LeaderAnswer answer) mutable { done(ToResult(std::move(answer))); },
      term);
}

void Placement::NewIds(std::uint64_t count, UniqueFunction<void(Result<std::uint64_t>)> done) {
  Execute(AllocateIds{count}, [done = std::move(done)](const Result<std::string>& first) mutable {
    if (!first.ok()) return done(first.status());
    done(Parse<std::uint64_t>(first.value()));
  });
}

void Placement::RenewLease(std::int64_t id, LeaseDone done) {
  AskOfLease(LeaderQuestion::Kind::kRenewLease, id, std::move(done));
}

void Placement::GetLeaseTime(std::int64_t id, LeaseDone done) {
  AskOfLease(LeaderQuestion::Kind::kLeaseTime, id, std::move(done));
}

void Placement::AskOfLease(LeaderQuestion::Kind kind, std::int64_t id, LeaseDone done) {
  relay_.Ask({.kind = kind, .payload = std::to_string(id)},
             [done = std::move(done)](LeaderAnswer answer) mutable {
               const Result<std::string> result = ToResult(std::move(answer));
               if (!result.ok()) return done(result.status());
               done(Parse<std::int64_t>(result.value()));
             });
}

// --- Answering.

void Placement::Answer(const LeaderQuestion& question, LeaderRelay::Done done) {
  switch (question.kind) {
    case LeaderQuestion::Kind::kExecute: return Propose(question.payload, std::move(done));
    case LeaderQuestion::Kind::kRenewLease:
    case LeaderQuestion::Kind::kLeaseTime: return AnswerOfLease(question, std::move(done));
  }
  done({.fate = Fate::kRefused, .text = "a question of a newer version"});
}

bool Placement::GivesUp(std::string_view command) {
  const Result<Command> decoded = DecodeCommand(command);
  const auto* set = decoded.ok() ? std::get_if<SetStoreState>(&decoded.value()) : nullptr;
  if (set == nullptr || set->state != StoreState::kGone) return false;
  MutexLock lock(mutex_);
  given_up_.insert(set->store);
  return true;
}

void Placement::Propose(std::string command, LeaderRelay::Done done) {
  // The command may come from an older member, or from a peer that is broken.
  if (const Status status = CheckProposal(*View(), command); !status.ok()) {
    return done({.fate = Fate::kRefused, .text = std::string(status.message())});
  }
  const std::uint64_t needed = ClusterVersionFor(command);
  if (View()->cluster_version >= needed) return Replicate(std::move(command), std::move(done));
  const bool gives_up = GivesUp(command);
  if (const Agreement agreed = AgreedVersion(); agreed.version < needed) {
    // Whoever gives up several does not wait for the first: the next may be what holds it back.
    return done(
        {.fate = gives_up ? Fate::kRefused : Fate::kNotDone, .text = HeldBack(agreed, needed)});
  }
  std::string raise = EncodeCommand(RaiseClusterVersion{needed});
  if (command == raise) return Replicate(std::move(command), std::move(done));
  Replicate(std::move(raise), [this, command = std::move(command),
                               done = std::move(done)](LeaderAnswer raised) mutable {
    if (raised.fate == Fate::kDone) return Replicate(std::move(command), std::move(done));
    done({.fate = Fate::kNotDone, .text = std::move(raised.text)});
  });
}

void Placement::Replicate(std::string command, LeaderRelay::Done done, Term term) {
  store_.WritePayload(
      {.region = store::kPlacementRegion, .term = term}, std::move(command),
      [this, done = std::move(done)](store::WriteOutcome outcome) mutable {
        if (auto* result = std::get_if<store::CommandResult>(&outcome)) {
          return done({.fate = Fate::kDone, .text = std::move(result->payload)});
        }
        const auto& error = std::get<store::RegionError>(outcome);
        done({.fate = FateAfter(error), .text = std::string(Failure(error).message())});
      });
}

void Placement::AnswerOfLease(const LeaderQuestion& question, LeaderRelay::Done done) {
  // A later leader counts from a later moment than this one.
  const Instant now = clock_.Now();
  ConfirmLeader([this, now, id = Parse<std::int64_t>(question.payload),
                 renews = question.kind == LeaderQuestion::Kind::kRenewLease,
                 done = std::move(done)](Result<Leading> leading) mutable {
    if (!leading.ok()) {
      return done({.fate = Fate::kNotDone, .text = std::string(leading.status().message())});
    }
    const std::shared_ptr<const Lease> lease = View()->values.FindLease(id);
    std::int64_t seconds = 0;
    if (lease != nullptr) {
      MutexLock lock(leases_mutex_);
      // Where it leads in another term by now, that one has counted from its beginning.
      leases_.Begin(leading.value().term);
      if (!renews) {
        seconds = std::chrono::ceil<std::chrono::seconds>(leases_.Left(*lease, now)).count();
      } else if (leases_.Renew(*lease, now)) {
        seconds = lease->ttl_seconds;
      }
    }
    done({.fate = Fate::kDone, .text = std::to_string(seconds)});
  });
}

// --- Looking after leases and watchers.

void Placement::Look() {
  executor_.PostAfter(kLookEvery, [this] { Look(); });
  watchers_.Wake();
  const Instant now = clock_.Now();
  const bool led = Leader().has_value();
  bool lost = false;
  {
    MutexLock lock(mutex_);
    if (led || led_ == Instant()) led_ = now;
    lost = now - led_ >= kLeaderless;
    if (lost) led_ = now;
  }
  if (lost) watchers_.TellLeaderLost();
  LookAtNodes();
  EndLeasesThatAreOver();
}

void Placement::EndLeasesThatAreOver() {
  const std::optional<store::GateState> gate = store_.Gate(store::kPlacementRegion);
  if (!gate || !gate->is_leader) return;
  const std::shared_ptr<const State> state = View();
  EndLeases end;
  {
    MutexLock lock(leases_mutex_);
    if (ending_leases_ || !leases_.Begin(gate->term)) return;
    end.leases = leases_.TakeEnded(state->values, clock_.Now(), kMostAtOnce);
    if (end.leases.empty()) return;
    ending_leases_ = true;
  }
  // In the term that has counted, or not at all.
  store_.WritePayload({.region = store::kPlacementRegion, .term = gate->term},
                      EncodeCommand(ValueCommand(std::move(end))),
                      [this](const store::WriteOutcome& outcome) {
                        MutexLock lock(leases_mutex_);
                        ending_leases_ = false;
                        if (std::holds_alternative<store::RegionError>(outcome)) {
                          leases_.EndFailed();
                        }
                      });
}

}  // namespace rutile::placement
