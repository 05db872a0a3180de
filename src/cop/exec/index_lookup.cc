#include "cop/exec/index_lookup.h"

#include <algorithm>
#include <numeric>

namespace rutile::cop {
namespace {

// A round has about this many rows at most, and this many bytes or a sixteenth of the budget.
constexpr std::size_t kMaxRoundRows = 16'384;
constexpr std::size_t kMaxRoundBytes = std::size_t{8} << 20;
constexpr std::size_t kRoundGrowth = 8;

}  // namespace

IndexLookup::IndexLookup(const std::vector<FieldType>& index_types, bool has_row_keys,
                         Pipeline& table_side, OutputChannel& handed_back, Context& context)
    : index_types_(index_types),
      table_side_(table_side),
      handed_back_(handed_back),
      context_(context),
      is_enabled_(has_row_keys),
      index_rows_(index_types, context.memory()),
      round_memory_(context.memory()) {}

bool IndexLookup::IsAtCapacity() const {
  return rows_ >= kMaxRoundRows ||
         index_rows_.bytes() > std::min(kMaxRoundBytes, context_.memory().share_bytes() / 16);
}

void IndexLookup::Add(const Batch& batch) {
  // A TopN on the index side emits all its rows at once, and they may not fit into one round.
  if (!is_enabled_ || IsAtCapacity()) return handed_back_.Add(batch);
  // A vector that doubles takes three times its size while it moves.
  constexpr std::size_t kKeyBytes = 3 * (sizeof(std::string_view) + 2 * sizeof(std::uint32_t));
  if (!round_memory_.GrowTo((rows_ + batch.rows.size()) * kKeyBytes)) return;
  for (const std::uint32_t row : batch.rows) {
    if (!index_rows_.ReserveRow()) return;
    for (std::size_t i = 0; i < batch.columns.size(); ++i) {
      index_rows_.columns[i].Append(*batch.columns[i], row, &index_rows_.arena);
    }
    ++rows_;
  }
}

void IndexLookup::BeginRound() {
  if (order_.size() == rows_) return;
  const std::vector<StringRef>& keys = index_rows_.columns.back().values<StringRef>();
  order_.resize(rows_);
  std::iota(order_.begin(), order_.end(), 0U);
  std::ranges::sort(order_, {}, [&keys](std::uint32_t row) { return keys[row]; });
  for (const std::uint32_t row : order_) keys_.push_back(keys[row]);
  round_rows_ = std::min(kRoundGrowth * round_rows_, kMaxRoundRows);
}

void IndexLookup::Skip(std::size_t count) {
  const Rows rows = Rows(order_).subspan(next_, count);
  skipped_.insert(skipped_.end(), rows.begin(), rows.end());
  next_ += count;
}

void IndexLookup::Disable() {
  Skip(keys().size());
  is_enabled_ = false;
}

void IndexLookup::EndRound() {
  BeginRound();
  Skip(keys().size());
  Batch batch{.size = rows_};
  for (const Column& column : index_rows_.columns) batch.columns.push_back(&column);
  for (Rows rest = skipped_; !rest.empty() && table_side_.wanted_rows() > 0;) {
    batch.rows = rest.first(std::min(rest.size(), kBatchRows));
    rest = rest.subspan(batch.rows.size());
    handed_back_.Add(batch);
  }
  index_rows_ = RowBuffer(index_types_, context_.memory());
  rows_ = 0;
  next_ = 0;
  order_.clear();
  keys_.clear();
  skipped_.clear();
}

}  // namespace rutile::cop
