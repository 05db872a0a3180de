#include "raft/leader/read_rounds.h"

#include <utility>

#include "base/check.h"

namespace rutile::raft {

void ReadRounds::Add(Read read) { waiting_.push_back({sent_.Next(), std::move(read)}); }

bool ReadRounds::WantsRound() const {
  return HasWaiting() && waiting_.back().first > sent_ && carries_reads_ <= confirmed_;
}

Round ReadRounds::Start(Instant now) {
  sent_ = sent_.Next();
  unconfirmed_.push_back({sent_, now});
  if (HasWaiting() && waiting_.back().first == sent_) carries_reads_ = sent_;
  return sent_;
}

std::vector<ReadRounds::Read> ReadRounds::Confirm(Round round) {
  RUTILE_CHECK(round <= sent_);
  std::vector<Read> ready;
  if (round <= confirmed_) return ready;
  confirmed_ = round;
  while (!unconfirmed_.empty() && unconfirmed_.front().first <= round) {
    if (unconfirmed_.front().first > lease_after_) lease_start_ = unconfirmed_.front().second;
    unconfirmed_.pop_front();
  }
  while (HasWaiting() && waiting_.front().first <= round) {
    ready.push_back(std::move(waiting_.front().second));
    waiting_.pop_front();
  }
  return ready;
}

void ReadRounds::ForgetLease() {
  lease_after_ = sent_;
  lease_start_.reset();
}

std::vector<ReadRounds::Read> ReadRounds::Abandon() {
  std::vector<Read> reads;
  reads.reserve(waiting_.size());
  for (; HasWaiting(); waiting_.pop_front()) reads.push_back(std::move(waiting_.front().second));
  *this = ReadRounds();
  return reads;
}

}  // namespace rutile::raft
