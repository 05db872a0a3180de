#include "mvcc/ranges_reader.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "mvcc/backward_scanner.h"

namespace rutile::mvcc {

RangesReader::RangesReader(const engine::Snapshot& snapshot, Options options)
    : snapshot_(snapshot), options_(std::move(options)), points_(snapshot) {}

const RangesReader::Range& RangesReader::range() const {
  const std::size_t last = options_.ranges.size() - 1;
  return options_.ranges[options_.is_descending ? last - finished_ranges_ : finished_ranges_];
}

Status RangesReader::Read(std::size_t most, PairTaker& taker, std::size_t max_bytes) {
  part_bytes_ = 0;
  while (most > 0 && !is_over() && part_bytes_ < max_bytes) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t used,
                            range().is_point ? ReadPoint(taker) : Scan(most, taker));
    most -= used;
  }
  return {};
}

void RangesReader::Show(const std::string& key, const std::string& value, Timestamp commit,
                        PairTaker& taker) {
  ++pairs_;
  part_bytes_ += key.size() + value.size();
  largest_pair_bytes_ = std::max(largest_pair_bytes_, key.size() + value.size());
  last_key_ = key;
  taker.Take(key, value, commit);
}

Result<std::size_t> RangesReader::ReadPoint(PairTaker& taker) {
  const std::string& key = range().keys.lower;
  RUTILE_ASSIGN_OR_RETURN(ReadAnswer answer, points_.Get(key, options_.view));
  ++finished_ranges_;
  if (auto* locked = std::get_if<KeyIsLocked>(&answer)) {
    lock_ = std::move(*locked);
  } else if (const auto& found = std::get<std::optional<Found>>(answer)) {
    Show(key, found->value, found->commit, taker);
  }
  return std::size_t{1};
}

Result<std::size_t> RangesReader::Scan(std::size_t most, PairTaker& taker) {
  if (scanner_ == nullptr) {
    Scanner::Options options = {.lower = range().keys.lower,
                                .upper = range().keys.upper,
                                .view = options_.view,
                                .key_only = options_.key_only,
                                .within = options_.within};
    if (options_.is_descending) {
      scanner_ = std::make_unique<BackwardScanner>(snapshot_, std::move(options));
    } else {
      scanner_ = std::make_unique<ForwardScanner>(snapshot_, std::move(options));
    }
  }
  const Scanner::Shown plain = scanner_->ShowPlainPairs(most, taker);
  pairs_ += plain.pairs;
  part_bytes_ += plain.bytes;
  if (plain.pairs > 0) last_key_ = plain.last_key;
  if (plain.pairs == most) return most;
  scanner_->Allow(1);
  RUTILE_ASSIGN_OR_RETURN(std::optional<Scanner::Item> item, scanner_->Next());
  if (!item) {
    if (!scanner_->has_paused()) {
      scanner_ = nullptr;
      ++finished_ranges_;
    }
  } else if (auto* locked = std::get_if<KeyIsLocked>(&*item)) {
    lock_ = std::move(*locked);
  } else {
    const auto& pair = std::get<Scanner::Pair>(*item);
    Show(pair.key, pair.value, pair.commit, taker);
  }
  return plain.pairs + 1;
}

}  // namespace rutile::mvcc
