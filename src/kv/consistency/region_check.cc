#include "kv/consistency/region_check.h"

#include <algorithm>
#include <utility>

namespace rutile::kv {
namespace {

// A listing has about as many bytes as its slice, and travels in one datagram.
constexpr std::size_t kMaxListedSliceBytes = std::size_t{256} << 10;
constexpr int kMaxUnconfirmedRounds = 8;

// Returns whether `position` precedes `end`. As an end, the start of the region means no bound.
bool IsBeforeEnd(const DataPosition& position, const DataPosition& end) {
  return end == DataPosition() || position < end;
}

}  // namespace

SliceQuery RegionCheck::BeginRound(std::uint64_t number, Instant now) {
  number_ = number;
  deadline_ = now + (is_repeated_ ? options_.timeout : options_.timeout / 4);
  replies_.clear();
  SliceQuery query{.region = report_.region.id,
                   .number = number,
                   .from = pass_.next(),
                   .slice_bytes = options_.slice_bytes};
  if (is_hashed_) {
    query.from = unlisted_.front().from;
    query.slice_bytes = std::min(options_.slice_bytes, kMaxListedSliceBytes);
    query.method = kRecordListMethod;
  }
  return query;
}

void RegionCheck::OnReply(const SliceReply& reply) {
  if (reply.number != number_ || report_.silent.contains(reply.peer)) return;
  at_ = reply.at;
  replies_[reply.peer] = reply;
}

void RegionCheck::GiveUpOn(PeerId peer) {
  report_.silent.insert(peer);
  replies_.erase(peer);
}

Status RegionCheck::FinishRound() {
  number_ = 0;
  is_repeated_ = !is_repeated_ && !HasAllReplies();
  if (is_repeated_) return {};
  for (const store::Peer& peer : report_.region.peers) {
    if (!replies_.contains(peer.id)) report_.silent.insert(peer.id);
  }
  if (replies_.size() < 2) {
    is_hashed_ = true;
    unlisted_.clear();
    return {};
  }
  if (!is_hashed_) return CompareHashes();
  CompareRecords();
  return {};
}

Status RegionCheck::CompareHashes() {
  ConsistencyCheckPass::Replies hashes;
  std::uint64_t bytes = 0;
  for (const auto& [peer, reply] : replies_) {
    hashes[peer] = {.found = reply.found, .is_copy = reply.is_copy};
    bytes = std::max(bytes, reply.found.bytes);
  }
  const DataPosition from = pass_.next();
  const ConsistencyCheckPass::Finding finding = pass_.Add(report_.region, at_, hashes);
  if (pass_.is_suspicious()) {
    if (++unconfirmed_ < kMaxUnconfirmedRounds) return {};
    return Status(Code::kUnavailable,
                  "the replicas of region " + ToString(report_.region.id) +
                      " keep changing their answers; check the memory of their machines");
  }
  unconfirmed_ = 0;
  report_.bytes += bytes;
  // A pass that waits for silent replicas would never end, so all that remains is listed instead.
  const DataPosition to = finding.awaits_voters ? DataPosition() : pass_.next();
  if (finding.differs) {
    report_.differed = at_;
    unlisted_.push_back({.from = from, .to = to});
  }
  is_hashed_ = to == DataPosition();
  report_.agreed = pass_.agreed();
  report_.outvoted = finding.divergent;
  return {};
}

void RegionCheck::CompareRecords() {
  // Replicas with different data end their pages at different positions.
  Span& span = unlisted_.front();
  DataPosition end = span.to;
  for (const auto& [peer, reply] : replies_) {
    const DataPosition& next = reply.found.next;
    if (next != DataPosition() && IsBeforeEnd(next, end)) end = next;
  }
  std::map<DataPosition, RegionCheckReport::Versions> records;
  for (auto& [peer, reply] : replies_) {
    for (ListedRecord& record : reply.records) {
      const DataPosition position{.range = record.range, .key = record.key};
      if (IsBeforeEnd(position, end)) records[position][peer] = std::move(record);
    }
  }
  for (auto& [position, versions] : records) {
    const auto is_like_first = [digest = versions.begin()->second.digest](const auto& one) {
      return one.second.digest == digest;
    };
    if (versions.size() == replies_.size() && std::ranges::all_of(versions, is_like_first))
      continue;
    if (report_.records.size() == options_.max_records) {
      report_.has_more_records = true;
      return unlisted_.clear();
    }
    report_.records.push_back(std::move(versions));
  }
  span.from = end;
  if (end == span.to) unlisted_.pop_front();
}

}  // namespace rutile::kv
