#include "placement/group/proposer.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include "base/exceptions.h"
#include "placement/command_limits.h"

namespace rutile::placement {
namespace {

using Outcome = LeaderResponse::Outcome;

Outcome ToOutcome(const store::RegionError& error) {
  if (std::holds_alternative<store::NotLeader>(error) ||
      std::holds_alternative<store::StaleCommand>(error) ||
      std::holds_alternative<store::ServerIsBusy>(error)) {
    return Outcome::kRetryable;
  }
  return std::holds_alternative<store::Undetermined>(error) ? Outcome::kUnknown
                                                            : Outcome::kRejected;
}

bool SetsReplicaCount(std::string_view command) {
  const Result<Command> decoded = DecodeCommand(command);
  if (!decoded.ok()) return false;
  const auto* rules = std::get_if<ChangeRules>(&decoded.value());
  return rules != nullptr ? rules->replicas != 0
                          : std::holds_alternative<SetReplicas>(decoded.value());
}

bool AddsStore(std::string_view command) {
  const Result<Command> decoded = DecodeCommand(command);
  return decoded.ok() && std::holds_alternative<AddStore>(decoded.value());
}

}  // namespace

void Proposer::Execute(const Command& command, Done done) {
  std::string encoded = EncodeCommand(command);
  // The leader checks again. This check keeps the error's code, and protects an older leader.
  if (Status status = CheckProposal(*group_.View(), encoded); !status.ok()) {
    return done(std::move(status));
  }
  relay_.Forward({.kind = LeaderRequest::Kind::kExecute, .payload = std::move(encoded)},
                 [done = std::move(done)](LeaderResponse response) mutable {
                   // This may run on the apply thread, after the command is in the engine.
                   static_cast<void>(CatchExceptions("answering a placement command", [&] {
                     std::exchange(done, nullptr)(ToResult(std::move(response)));
                   }));
                 });
}

void Proposer::ExecuteInTerm(Term term, const Command& command, Done done) {
  std::string encoded = EncodeCommand(command);
  const std::shared_ptr<const State> state = group_.View();
  if (Status status = CheckProposal(*state, encoded); !status.ok()) return done(std::move(status));
  if (term == Term()) return done(leadership_.NotLeader());
  if (const std::uint64_t needed = ClusterVersionFor(encoded); state->cluster_version < needed) {
    return done(Status(Code::kUnavailable, stores_.AgreedVersion().ExplainBelow(needed)));
  }
  Replicate(
      std::move(encoded),
      [done = std::move(done)](LeaderResponse response) mutable {
        done(ToResult(std::move(response)));
      },
      term);
}

void Proposer::ProposeDefaultReplicas(std::uint64_t count) {
  // A confirmed leader has applied any count that an earlier leader proposed.
  leadership_.Confirm([this, count](const Result<Leadership::Confirmation>& leads) {
    if (!leads.ok() || is_first_count_in_flight_.exchange(true)) return;
    std::string command = EncodeCommand(SetReplicas{count});
    const std::shared_ptr<const State> state = group_.View();
    if (state->replicas != 0 || !CheckProposal(*state, command).ok()) {
      return is_first_count_in_flight_.store(false);
    }
    group_.Propose(leads.value().term, std::move(command),
                   [this](const store::WriteOutcome&) { is_first_count_in_flight_ = false; },
                   /*on_step_down=*/{});
  });
}

void Proposer::NewIds(std::uint64_t count, IdsDone done) {
  Execute(AllocateIds{count}, [done = std::move(done)](const Result<std::string>& first) mutable {
    if (!first.ok()) return done(first.status());
    done(ParseRelayedNumber<std::uint64_t>(first.value()));
  });
}

void Proposer::Serve(std::string command, LeaderRelay::Done done) {
  // The command may come from an older member, or from a peer that is broken.
  if (const Status status = CheckProposal(*group_.View(), command); !status.ok()) {
    return done({.outcome = Outcome::kRejected, .body = std::string(status.message())});
  }
  const std::uint64_t needed = ClusterVersionFor(command);
  if (group_.View()->cluster_version >= needed) {
    return Replicate(std::move(command), std::move(done));
  }
  // A new leader may not have applied the hold of an upgrade yet.
  leadership_.Confirm([this, needed, command = std::move(command), done = std::move(done)](
                          const Result<Leadership::Confirmation>& leads) mutable {
    if (leads.ok()) return RaiseAndReplicate(needed, std::move(command), std::move(done));
    done({.outcome = Outcome::kRetryable, .body = std::string(leads.status().message())});
  });
}

void Proposer::RaiseAndReplicate(std::uint64_t needed, std::string command,
                                 LeaderRelay::Done done) {
  const bool removes_store = ExcludeRemovedStore(command);
  if (const VersionAgreement agreed = stores_.AgreedVersion(); agreed.version < needed) {
    // A removal is rejected instead of retried. The caller may be removing several stores, and the
    // next of them may be the one that holds the version back.
    return done({.outcome = removes_store ? Outcome::kRejected : Outcome::kRetryable,
                 .body = agreed.ExplainBelow(needed)});
  }
  std::string raise = EncodeCommand(RaiseClusterVersion{needed});
  if (command == raise) return Replicate(std::move(command), std::move(done));
  Replicate(std::move(raise), [this, command = std::move(command),
                               done = std::move(done)](LeaderResponse raised) mutable {
    if (raised.outcome == Outcome::kDone) return Replicate(std::move(command), std::move(done));
    done({.outcome = Outcome::kRetryable, .body = std::move(raised.body)});
  });
}

bool Proposer::ExcludeRemovedStore(std::string_view command) {
  const Result<Command> decoded = DecodeCommand(command);
  const auto* set = decoded.ok() ? std::get_if<SetStoreState>(&decoded.value()) : nullptr;
  if (set == nullptr) return false;
  const std::vector<StoreInfo> reporters = stores_.Reporters();
  const bool is_replaced = set->state == StoreState::kDecommissioning &&
                           std::ranges::count(reporters, set->store, &StoreInfo::id) == 0;
  if (set->state != StoreState::kTombstone && !is_replaced) return false;
  stores_.ExcludeFromAgreement(set->store);
  return true;
}

void Proposer::Replicate(std::string command, LeaderRelay::Done done, Term term) {
  // Only the initial members know the count. As the leader, a new node would store the default.
  if (group_.View()->replicas == 0 && AddsStore(command)) {
    return done({.outcome = Outcome::kRetryable,
                 .body = "the cluster has not stored its replica count yet; try again"});
  }
  const bool is_first_count = group_.View()->replicas == 0 && SetsReplicaCount(command);
  if (is_first_count && is_first_count_in_flight_.exchange(true)) {
    return done({.outcome = Outcome::kRetryable,
                 .body = "another change of the replica count is in progress; try again"});
  }
  group_.Propose(
      term, std::move(command),
      [this, is_first_count, done = std::move(done)](store::WriteOutcome outcome) mutable {
        if (is_first_count) is_first_count_in_flight_ = false;
        if (auto* result = std::get_if<store::CommandResult>(&outcome)) {
          return done({.outcome = Outcome::kDone, .body = std::move(result->payload)});
        }
        const auto& error = std::get<store::RegionError>(outcome);
        done({.outcome = ToOutcome(error),
              .body = std::string(leadership_.ToStatus(error).message())});
      },
      /*on_step_down=*/{});
}

}  // namespace rutile::placement
