#include "client/routing/placement_client.h"

#include <algorithm>

#include "base/diagnostics/probe.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

constexpr char kScheme[] = "://";

std::string AddressOf(const pdpb::Member& member) {
  if (member.client_urls_size() == 0) return {};
  const std::string& url = member.client_urls(0);
  const std::size_t scheme = url.find(kScheme);
  return scheme == std::string::npos ? url : url.substr(scheme + sizeof kScheme - 1);
}

// Whoever is asked, and whenever, says the same.
bool IsFinal(const Status& status) {
  switch (status.code()) {
    case Code::kInvalidArgument:
    case Code::kNotFound:
    case Code::kAlreadyExists:
    case Code::kFailedPrecondition:
    case Code::kUnimplemented: return true;
    default: return false;
  }
}

// The members that do not lead say these words, and have done nothing.
bool IsNotLeader(const Status& status) {
  return status.message().find("not leader") != std::string_view::npos;
}

}  // namespace

bool IsDenial(const Status& status) {
  return status.code() == Code::kFailedPrecondition &&
         status.message().find("access denied") != std::string_view::npos;
}

Status PlacementCalls::StatusOf(const pdpb::Error& error) {
  switch (error.type()) {
    case pdpb::OK: return {};
    case pdpb::INVALID_VALUE: return Status(Code::kInvalidArgument, error.message());
    case pdpb::STORE_TOMBSTONE:
    case pdpb::ENTRY_NOT_FOUND: return Status(Code::kNotFound, error.message());
    // Where there is no type for it PD says it in words.
    case pdpb::UNKNOWN:
      if (error.message().ends_with("not found")) return Status(Code::kNotFound, error.message());
      break;
    default: break;
  }
  return Status(Code::kUnavailable, error.message());
}

void PlacementCalls::Ask(Question question) {
  auto asking = std::make_shared<Asking>();
  asking->question = std::move(question);
  asking->keeper = shared_from_this();
  executor_.Post([this, asking] { Go(asking); });
}

void PlacementCalls::End(Asking& asking, Status why) {
  asking.is_over = true;
  const std::shared_ptr<PlacementCalls> stay = std::move(asking.keeper);
  // Timers and those who are silent keep `asking` for a while, but nobody who has asked.
  const Question question = std::exchange(asking.question, {});
  if (!why.ok()) question.fail(std::move(why));
}

PlacementCalls::Step PlacementCalls::GoingOn(const std::shared_ptr<Asking>& asking) {
  return [weak = weak_from_this(), asking] {
    if (const auto self = weak.lock()) self->Go(asking);
  };
}

PlacementCalls::Step PlacementCalls::Impatient(Instant deadline, Step step) {
  const auto shared = std::make_shared<Step>(std::move(step));
  Step once = [shared] {
    if (*shared != nullptr) std::exchange(*shared, nullptr)();
  };
  // Whoever waits for the answer keeps the step alive; a timer does not.
  executor_.PostAfter(std::clamp(deadline - clock_.Now(), Duration(), options_.patience),
                      [weak = std::weak_ptr<Step>(shared)] {
                        const std::shared_ptr<Step> alive = weak.lock();
                        if (alive == nullptr || *alive == nullptr) return;
                        RUTILE_SOMETIMES(true, "client: a silent member of placement is passed by");
                        std::exchange(*alive, nullptr)();
                      });
  return once;
}

void PlacementCalls::Go(const std::shared_ptr<Asking>& asking) {
  if (asking->is_over) return;
  const Instant now = clock_.Now();
  const Instant deadline = asking->question.deadline;
  if (now >= deadline) {
    if (asking->may_be_done) {
      return End(*asking, Status(Code::kDeadlineExceeded,
                                 "the outcome is unknown: placement did not answer in time"));
    }
    std::string text = "placement did not give " + asking->question.what + " in time";
    if (!asking->last_error.ok()) text += ": " + std::string(asking->last_error.message());
    return End(*asking, Status(Code::kUnavailable, text));
  }
  if (!leader_.empty() && !asking->asked.contains(leader_)) return AskOne(asking, leader_);
  if (!std::exchange(asking->has_looked, true)) {
    // The time may be up before all have been asked who leads.
    executor_.PostAfter(deadline - now, GoingOn(asking));
    return FindLeader(GoingOn(asking));
  }
  // Nobody leads, or whoever does is out of reach. Others may know the answer.
  for (const std::string& member : members_) {
    if (!asking->asked.contains(member)) return AskOne(asking, member);
  }
  asking->asked.clear();
  asking->has_looked = false;
  asking->backoff = std::clamp(2 * asking->backoff, options_.backoff_min, options_.backoff_max);
  executor_.PostAfter(std::min(asking->backoff, deadline - now), GoingOn(asking));
}

void PlacementCalls::AskOne(const std::shared_ptr<Asking>& asking, const std::string& address) {
  asking->asked.insert(address);
  const Question& question = asking->question;
  const Step go_on =
      question.is_once ? GoingOn(asking) : Impatient(question.deadline, GoingOn(asking));
  const Instant began = clock_.Now();
  const Duration left = question.deadline - began;
  const Duration timeout = question.is_once ? left : std::min(left, options_.attempt_timeout);
  asking->may_be_done = question.is_once;
  connections_.To(address).Call(
      question.method, question.encode(cluster_), timeout,
      [weak = weak_from_this(), asking, address, go_on, end = began + timeout](Status status,
                                                                               std::string bytes) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        self->executor_.Post([self, asking, address, go_on, end, status = std::move(status),
                              bytes = std::move(bytes)]() mutable {
          if (asking->is_over) return;
          // What somebody has said tells more than that another is silent.
          const bool was_silent = self->clock_.Now() >= end;
          Status before = was_silent ? asking->last_error : Status();
          self->OnAnswer(*asking, address, std::move(status), bytes);
          if (!before.ok()) asking->last_error = std::move(before);
          go_on();
        });
      });
}

void PlacementCalls::OnAnswer(Asking& asking, const std::string& address, Status status,
                              const std::string& bytes) {
  asking.may_be_done = false;
  if (status.ok()) status = asking.question.take(bytes);
  if (status.ok()) return End(asking, {});
  // Who does not know the cluster yet is refused for that alone.
  const bool is_stranger =
      cluster_ == 0 && status.code() == Code::kFailedPrecondition && !IsDenial(status);
  if (IsFinal(status) && !is_stranger) return End(asking, std::move(status));
  const bool is_untouched = status.code() == Code::kIoError || IsNotLeader(status);
  if (asking.question.is_once && !is_untouched) {
    return End(asking, Status(Code::kDeadlineExceeded,
                              "the outcome is unknown: " + std::string(status.message())));
  }
  if (address == leader_) leader_.clear();
  asking.last_error = std::move(status);
}

void PlacementCalls::FindLeader(Step then) {
  std::shared_ptr<Look> look = look_.lock();
  if (look != nullptr && !look->is_over) return look->waiting.push_back(std::move(then));
  look_ = look = std::make_shared<Look>();
  look->waiting.push_back(std::move(then));
  look->members = members_;
  if (look->members.empty()) return EndLook(*look);
  // Each look begins with another one: who is cut off may name a leader of long ago.
  const std::size_t first = first_++ % look->members.size();
  std::rotate(look->members.begin(), look->members.begin() + static_cast<std::ptrdiff_t>(first),
              look->members.end());
  GoOn(look);
}

void PlacementCalls::GoOn(const std::shared_ptr<Look>& look) {
  if (look->is_over) return;
  if (look->next == look->members.size()) return EndLook(*look);
  const Step go_on = Impatient(clock_.Now() + options_.patience, [weak = weak_from_this(), look] {
    if (const auto self = weak.lock()) self->GoOn(look);
  });
  connections_.To(look->members[look->next++])
      .Call("/pdpb.PD/GetMembers", {}, options_.attempt_timeout,
            [weak = weak_from_this(), look, go_on](const Status& status, std::string bytes) {
              const auto self = weak.lock();
              if (self == nullptr) return;
              self->executor_.Post(
                  [self, look, go_on, is_ok = status.ok(), bytes = std::move(bytes)] {
                    if (is_ok) self->OnMembers(*look, bytes);
                    go_on();
                  });
            });
}

void PlacementCalls::OnMembers(Look& look, const std::string& bytes) {
  pdpb::GetMembersResponse response;
  if (!response.ParseFromString(bytes) || response.header().has_error()) return;
  // Of another cluster, which somebody has started at an address of ours: its members cannot be
  // meant.
  if (cluster_ != 0 && response.header().cluster_id() != cluster_) return;
  // Who has been silent for long may not know the latest.
  if (look.is_over && !leader_.empty()) return;
  Learn(response);
  if (!leader_.empty() && !look.is_over) EndLook(look);
}

void PlacementCalls::Learn(const pdpb::GetMembersResponse& response) {
  cluster_ = response.header().cluster_id();
  members_ = options_.endpoints;
  for (const pdpb::Member& member : response.members()) {
    std::string address = AddressOf(member);
    const bool is_new = std::ranges::find(members_, address) == members_.end();
    if (!address.empty() && is_new) members_.push_back(std::move(address));
  }
  leader_ = AddressOf(response.leader());
}

void PlacementCalls::EndLook(Look& look) {
  look.is_over = true;
  std::vector<Step> waiting;
  waiting.swap(look.waiting);
  for (const Step& step : waiting) step();
}

}  // namespace rutile::client
