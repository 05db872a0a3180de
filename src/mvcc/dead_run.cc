#include "mvcc/dead_run.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "engine/dead_spans.h"
#include "mvcc/keys.h"

namespace rutile::mvcc {

bool DeadRun::Extend(std::string_view key, std::uint64_t since) {
  if (spans_ == nullptr) return false;
  if (RUTILE_BUGGIFY("buggify mvcc: a short run of dead keys counts as long")) is_eager_ = true;
  if (front_.empty()) SetBound(key, /*is_upper=*/is_reverse_, &back_);
  SetBound(key, /*is_upper=*/!is_reverse_, &front_);
  since_ = std::max(since_, since);
  ++keys_;
  if (keys_ % kKeysPerLookup != 0 && !is_eager_) return false;

  std::optional<std::string> known =
      is_reverse_ ? spans_->BeginOf(family_, front_, at_) : spans_->EndOf(family_, front_, at_);
  const bool closes_hole = known && previous_ != Previous::kNothing;
  if (keys_ >= kKeysPerPiece || closes_hole || is_eager_) AddPiece();
  if (!known) return false;
  RUTILE_SOMETIMES(is_eager_, "mvcc: a scan seeks past a dead span");
  front_ = *std::move(known);
  StartPiece(Previous::kKnownSpan);
  return true;
}

void DeadRun::SetBound(std::string_view key, bool is_upper, std::string* bound) const {
  bound->assign(key);
  if (!is_upper) return;
  if (family_ == engine::ColumnFamily::kWrite) AppendVersion(bound, Timestamp());
  bound->push_back('\0');
}

void DeadRun::StartPiece(Previous previous) {
  previous_ = previous;
  back_ = front_;
  keys_ = 0;
  since_ = 0;
}

void DeadRun::AddPiece() {
  spans_->Add(family_, is_reverse_ ? front_ : back_, is_reverse_ ? back_ : front_, since_);
  StartPiece(Previous::kPiece);
}

}  // namespace rutile::mvcc
