#include "placement/group/leader_relay.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "codec/integers.h"

namespace rutile::placement {
namespace {

using Fate = LeaderAnswer::Fate;

constexpr std::uint8_t kRelayFormat = 1;
enum class RelayMessage : std::uint8_t { kQuestion = 1, kAnswer = 2 };

// `what`: the kind of a question, the fate of an answer.
std::string EncodeRelayed(RelayMessage kind, std::uint64_t id, std::uint8_t what,
                          std::string_view text) {
  std::string out;
  codec::PutFixed8(&out, kRelayFormat);
  codec::PutFixed8(&out, static_cast<std::uint8_t>(kind));
  codec::PutVarint(&out, id);
  codec::PutFixed8(&out, what);
  codec::PutBytes(&out, text);
  return out;
}

}  // namespace

Result<std::string> ToResult(LeaderAnswer answer) {
  switch (answer.fate) {
    case Fate::kDone: return std::move(answer.text);
    case Fate::kNotDone:
    case Fate::kRefused: return Status(Code::kUnavailable, answer.text);
    case Fate::kUnknown: break;
  }
  return Status(Code::kDeadlineExceeded, "the outcome is unknown: " + answer.text);
}

void LeaderRelay::Ask(LeaderQuestion question, Done done) {
  Try(std::make_shared<Errand>(Errand{.question = std::move(question),
                                      .until = parts_.clock.Now() + kPatience,
                                      .done = std::move(done)}));
}

void LeaderRelay::Try(std::shared_ptr<Errand> errand) {
  const std::optional<StoreId> leader = parts_.leader();
  if (leader && *leader != parts_.self) return Send(*leader, errand);
  // Without a leader, too: the replica here is the first to know of a new one.
  const LeaderQuestion& question = errand->question;
  parts_.answer(question, [this, errand = std::move(errand)](LeaderAnswer answer) {
    Finish(errand, std::move(answer));
  });
}

void LeaderRelay::Send(StoreId leader, const std::shared_ptr<Errand>& errand) {
  if (errand->question.payload.size() > kMostBytes) {
    return Finish(errand, {.fate = Fate::kRefused, .text = "the command is too large"});
  }
  std::uint64_t id = 0;
  {
    MutexLock lock(mutex_);
    id = next_id_++;
    sent_.emplace(id, Sent{.to = leader, .errand = errand});
  }
  const Duration left = std::max(errand->until - parts_.clock.Now(), Duration());
  parts_.executor.PostAfter(errand->question.repeatable() ? std::min(left, kSilence) : left,
                            [this, id] { OnSilence(id, "placement's leader is silent"); });
  parts_.send(leader, EncodeRelayed(RelayMessage::kQuestion, id,
                                    static_cast<std::uint8_t>(errand->question.kind),
                                    errand->question.payload));
}

void LeaderRelay::Finish(const std::shared_ptr<Errand>& errand, LeaderAnswer answer) {
  if (answer.fate == Fate::kNotDone && parts_.clock.Now() + kPause < errand->until) {
    return parts_.executor.PostAfter(kPause, [this, errand] { Try(errand); });
  }
  errand->done(std::move(answer));
}

void LeaderRelay::OnSilence(std::uint64_t id, const char* why) {
  bool repeatable = false;
  {
    MutexLock lock(mutex_);
    const auto found = sent_.find(id);
    if (found == sent_.end()) return;
    repeatable = found->second.errand->question.repeatable();
  }
  OnAnswer(id, {.fate = repeatable ? Fate::kNotDone : Fate::kUnknown, .text = why});
}

void LeaderRelay::OnLeaderChanged() {
  const std::optional<StoreId> leader = parts_.leader();
  if (!leader) return;
  std::vector<std::uint64_t> in_vain, in_doubt;
  {
    MutexLock lock(mutex_);
    for (const auto& [id, sent] : sent_) {
      if (sent.to == *leader) continue;
      (sent.errand->question.repeatable() ? in_vain : in_doubt).push_back(id);
    }
  }
  static constexpr char kWhy[] = "placement's leader has changed";
  for (const std::uint64_t id : in_vain) OnSilence(id, kWhy);
  for (const std::uint64_t id : in_doubt) {
    parts_.executor.PostAfter(kSilence, [this, id] { OnSilence(id, kWhy); });
  }
}

void LeaderRelay::OnAnswer(std::uint64_t id, LeaderAnswer answer) {
  std::shared_ptr<Errand> errand;
  {
    MutexLock lock(mutex_);
    const auto found = sent_.find(id);
    if (found == sent_.end()) return;
    errand = std::move(found->second.errand);
    sent_.erase(found);
  }
  Finish(errand, std::move(answer));
}

bool LeaderRelay::IsRepeated(StoreId from, std::uint64_t id) {
  MutexLock lock(mutex_);
  if (!taken_.emplace(from, id).second) return true;
  taken_in_order_.emplace_back(from, id);
  if (taken_in_order_.size() > kRemembered) {
    taken_.erase(taken_in_order_.front());
    taken_in_order_.pop_front();
  }
  return false;
}

void LeaderRelay::OnQuestion(StoreId from, std::uint64_t id, const LeaderQuestion& question) {
  if (!question.repeatable() && IsRepeated(from, id)) return;
  // Not passed on: who asks knows a leader that knows better, or will soon.
  parts_.answer(question, [this, from, id](LeaderAnswer answer) {
    if (answer.text.size() > kMostBytes) {
      answer = {.fate = Fate::kUnknown, .text = "the answer is too large to be passed on"};
    }
    parts_.send(from, EncodeRelayed(RelayMessage::kAnswer, id,
                                    static_cast<std::uint8_t>(answer.fate), answer.text));
  });
}

void LeaderRelay::OnDatagram(StoreId from, std::string_view payload) {
  codec::Reader reader(payload);
  const std::uint8_t format = reader.Fixed8();
  const auto kind = static_cast<RelayMessage>(reader.Fixed8());
  const std::uint64_t id = reader.Varint();
  const std::uint8_t what = reader.Fixed8();
  std::string text(reader.Bytes());
  if (format != kRelayFormat || !reader.Done()) return;  // From a version of another time.
  switch (kind) {
    case RelayMessage::kQuestion:
      return OnQuestion(
          from, id, {.kind = static_cast<LeaderQuestion::Kind>(what), .payload = std::move(text)});
    case RelayMessage::kAnswer:
      return OnAnswer(id, {.fate = static_cast<Fate>(what), .text = std::move(text)});
  }
}

}  // namespace rutile::placement
