#include "mvcc/ranges_reader.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "mvcc/backward_scanner.h"

namespace rutile::mvcc {

RangesReader::RangesReader(const engine::Snapshot& snapshot, Options options)
    : snapshot_(snapshot), options_(std::move(options)), point_reader_(snapshot) {}

const RangesReader::Range& RangesReader::range(std::size_t ahead) const {
  const std::size_t index = finished_ranges_ + ahead;
  return options_.ranges[options_.is_descending ? options_.ranges.size() - 1 - index : index];
}

std::vector<std::string> RangesReader::NextPointKeys(std::size_t count) const {
  std::vector<std::string> keys;
  for (std::size_t i = 0; i < std::min(count, options_.ranges.size() - finished_ranges_); ++i) {
    if (range(i).is_point) keys.push_back(range(i).keys.lower);
  }
  return keys;
}

Status RangesReader::Read(std::size_t max_pairs, PairSink& sink, std::size_t max_bytes) {
  batch_bytes_ = 0;
  while (max_pairs > 0 && !is_done() && batch_bytes_ < max_bytes) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t used,
                            range().is_point ? ReadPoint(sink) : Scan(max_pairs, sink));
    max_pairs -= used;
  }
  stats_.bytes += batch_bytes_;
  return {};
}

Status RangesReader::CheckLatest() const {
  return is_outdated_ ? NotLatestError(options_.view.at) : Status();
}

ReadStats RangesReader::stats() const {
  ReadStats stats = stats_;
  stats.versions += point_reader_.stats().versions + (scanner_ ? scanner_->versions() : 0);
  return stats;
}

void RangesReader::Emit(const std::string& key, const std::string& value, Timestamp commit_ts,
                        PairSink& sink) {
  ++stats_.keys;
  batch_bytes_ += key.size() + value.size();
  largest_pair_bytes_ = std::max(largest_pair_bytes_, key.size() + value.size());
  last_key_ = key;
  sink.Consume(key, value, commit_ts);
}

Result<std::size_t> RangesReader::ReadPoint(PairSink& sink) {
  const std::string& key = range().keys.lower;
  RUTILE_ASSIGN_OR_RETURN(ReadResult result, point_reader_.Get(key, options_.view));
  ++finished_ranges_;
  if (auto* locked = std::get_if<KeyIsLocked>(&result)) {
    lock_ = std::move(*locked);
  } else if (std::holds_alternative<NewerRecord>(result)) {
    is_outdated_ = true;
  } else if (const auto& found = std::get<std::optional<FoundValue>>(result)) {
    Emit(key, found->value, found->commit_ts, sink);
  }
  return std::size_t{1};
}

Result<std::size_t> RangesReader::Scan(std::size_t max_pairs, PairSink& sink) {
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
  const Scanner::PlainScanResult plain = scanner_->ScanPlainPairs(max_pairs, sink);
  stats_.keys += plain.pairs;
  batch_bytes_ += plain.bytes;
  if (plain.pairs > 0) last_key_ = plain.last_key;
  if (plain.pairs == max_pairs) return max_pairs;
  scanner_->SetKeyBudget(1);
  RUTILE_ASSIGN_OR_RETURN(std::optional<Scanner::Item> item, scanner_->Next());
  if (scanner_->met_newer_data()) scans_met_newer_data_ = true;
  if (!item) {
    if (!scanner_->has_paused()) {
      stats_.versions += scanner_->versions();
      scanner_ = nullptr;
      ++finished_ranges_;
    }
  } else if (auto* locked = std::get_if<KeyIsLocked>(&*item)) {
    lock_ = std::move(*locked);
  } else if (std::holds_alternative<NewerRecord>(*item)) {
    is_outdated_ = true;
  } else {
    const auto& pair = std::get<Scanner::Pair>(*item);
    Emit(pair.key, pair.value, pair.commit_ts, sink);
  }
  return plain.pairs + 1;
}

}  // namespace rutile::mvcc
