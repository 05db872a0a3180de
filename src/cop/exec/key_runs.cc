#include "cop/exec/key_runs.h"

#include <algorithm>
#include <utility>

namespace rutile::cop {

KeyRuns::KeyRuns(std::vector<ExpressionPtr> keys, Context& context)
    : keys_(std::move(keys)), context_(&context), last_({}, context.memory()) {
  for (const ExpressionPtr& key : keys_) types_.push_back(key->type());
}

Result<KeyRuns> KeyRuns::OfPartitions(const google::protobuf::RepeatedPtrField<tipb::ByItem>& items,
                                      ExpressionBuilder& builder) {
  std::vector<ExpressionPtr> keys;
  for (const tipb::ByItem& item : items) {
    RUTILE_ASSIGN_OR_RETURN(keys.emplace_back(), builder.Build(item.expr()));
  }
  return KeyRuns(std::move(keys), builder.context());
}

bool KeyRuns::has_order() const { return std::ranges::all_of(types_, &FieldType::has_order); }

const std::vector<Rows>& KeyRuns::Divide(const Batch& batch) {
  const Rows rows = batch.rows;
  pieces_.assign(1, rows);
  if (keys_.empty() || rows.empty()) return pieces_;
  std::vector<const Column*> columns;
  std::size_t key_bytes = 0;
  for (const ExpressionPtr& key : keys_) {
    columns.push_back(&key->Evaluate(batch, rows));
    key_bytes += 1 + LongestString(*columns.back(), rows);
  }
  const auto starts_run = [&](std::size_t i) {
    for (std::size_t key = 0; key < columns.size(); ++key) {
      const Column& before = i == 0 ? last_.columns[key] : *columns[key];
      const std::size_t row = i == 0 ? 0 : rows[i - 1];
      if (std::is_neq(CompareRows(*columns[key], rows[i], before, row, types_[key]))) return true;
    }
    return false;
  };
  for (std::size_t i = has_last_ ? 0 : 1; i < rows.size() && context_->CheckTimeAfter(key_bytes);
       ++i) {
    if (!starts_run(i)) continue;
    const Rows run = rows.subspan(i);
    pieces_.back() = pieces_.back().first(pieces_.back().size() - run.size());
    pieces_.push_back(run);
  }
  last_ = RowBuffer(types_, context_->memory());
  has_last_ = last_.ReserveRow();
  for (std::size_t key = 0; has_last_ && key < columns.size(); ++key) {
    last_.columns[key].Append(*columns[key], rows.back(), &last_.arena);
  }
  return pieces_;
}

}  // namespace rutile::cop
