#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/time.h"
#include "kv/consistency/check_message.h"
#include "kv/consistency/check_pass.h"
#include "kv/consistency/listed_record.h"
#include "store/region/region.h"

namespace rutile::kv {

// What a check of one whole region has found.
struct RegionCheckReport {
  // The versions of one record. A replica that lacks the record is left out.
  using Versions = std::map<PeerId, ListedRecord>;

  store::Region region = {};
  std::uint64_t bytes = 0;       // The size of the compared data, on one replica.
  std::set<PeerId> silent = {};  // These replicas were not compared to the end.
  Index differed = {};           // The applied index of the last confirmed mismatch, or zero.
  Index agreed = {};             // See ConsistencyCheckPass::agreed().
  std::optional<PeerId> outvoted = {};  // The only replica that differs from the majority.
  std::vector<Versions> records = {};   // The first records that differ.
  bool has_more_records = false;
};

// Chooses the rounds of a check that an operator has asked for. It first makes one
// ConsistencyCheckPass over the region. Then it has the replicas list the records of the slices
// that differed, page by page, and compares those. In each round all replicas read at the same
// applied index, so concurrent writes cause no mismatch.
//
// The region's members and key range must not change meanwhile. It is a plain value and not
// thread-safe.
class RegionCheck {
 public:
  struct Options {
    std::size_t slice_bytes = 0;
    std::size_t max_records = 0;
    // A round is repeated after a quarter of this time. A replica that lets the whole time pass in
    // the second attempt counts as silent.
    Duration timeout = {};
  };

  RegionCheck(const store::Region& region, const Options& options)
      : options_(options), report_({.region = region}) {}

  const RegionCheckReport& report() const { return report_; }
  bool is_done() const { return is_hashed_ && unlisted_.empty(); }
  bool has_round() const { return number_ != 0; }
  // Returns the applied index of the latest round that any replica has answered.
  Index at() const { return at_; }

  // Returns the next query, without its peer and index. REQUIRES: !is_done() && !has_round().
  SliceQuery BeginRound(std::uint64_t number, Instant now);
  void OnReply(const SliceReply& reply);
  // Continues without a replica whose store is down.
  void GiveUpOn(PeerId peer);
  bool IsRoundOver(Instant now) const { return HasAllReplies() || now >= deadline_; }
  // Returns kUnavailable if the replicas keep changing their answers.
  Status FinishRound();

 private:
  // The records in [from, to). A `to` at the start of the region means its end.
  struct Span {
    DataPosition from = {};
    DataPosition to = {};
  };

  bool HasAllReplies() const {
    return replies_.size() + report_.silent.size() >= report_.region.peers.size();
  }
  Status CompareHashes();
  void CompareRecords();

  Options options_;
  RegionCheckReport report_;
  ConsistencyCheckPass pass_;
  bool is_hashed_ = false;     // The pass has ended.
  std::deque<Span> unlisted_;  // What has differed and was not listed yet.
  int unconfirmed_ = 0;        // The consecutive rounds with an unconfirmed mismatch.
  Index at_;

  std::uint64_t number_ = 0;  // The number of the current round, or zero between rounds.
  Instant deadline_ = {};
  bool is_repeated_ = false;              // The previous round lacked a reply.
  std::map<PeerId, SliceReply> replies_;  // It has none of a silent replica.
};

}  // namespace rutile::kv
