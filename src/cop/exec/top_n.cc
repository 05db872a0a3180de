#include <algorithm>
#include <numeric>
#include <optional>

#include "cop/exec/batch_executor.h"

namespace rutile::cop {
namespace {

struct SortKey {
  ExpressionPtr expression;
  bool is_descending = false;
};

// Gathers rows, and whenever it has twice as many as are wanted, sorts them and drops the rest.
// From then on it takes only rows that come before the last one kept.
class TopN final : public Operator {
 public:
  TopN(const std::vector<FieldType>& types, std::vector<SortKey> keys, std::uint64_t limit,
       Context& context)
      : Operator(types),
        keys_(std::move(keys)),
        limit_(limit),
        context_(context),
        kept_types_(WithKeys(types)),
        kept_(kept_types_, context.memory()),
        outlet_(this->types(), context.memory()) {}

  void Push(const Batch& batch) override {
    std::vector<const Column*> columns = batch.columns;
    for (const SortKey& key : keys_) {
      columns.push_back(&key.expression->Evaluate(batch, batch.rows));
    }
    const auto column_of = [&](std::size_t place) -> const Column& { return *columns[place]; };
    for (const std::uint32_t row : batch.rows) {
      if (!context_.CheckTimeAfter(last_bytes_)) return;
      if (last_ && !ComesBefore(column_of, row, *last_)) continue;
      if (!kept_.ReserveRow()) return;
      for (std::size_t i = 0; i < columns.size(); ++i) {
        kept_.columns[i].Append(*columns[i], row, &kept_.texts);
      }
      ++rows_;
    }
    if (rows_ / 2 >= limit_) DropRest();
  }

  void End() override {
    std::vector<std::uint32_t> order = FirstInOrder();
    outlet_.Fill(std::move(kept_), std::move(order));
  }
  const Batch* Pull(std::size_t most) override { return outlet_.Pull(most); }
  std::uint64_t wanted() const override { return limit_ == 0 ? 0 : UINT64_MAX; }
  std::size_t kept_bytes() const override { return kept_.bytes(); }

 private:
  std::vector<FieldType> WithKeys(std::vector<FieldType> types) const {
    for (const SortKey& key : keys_) types.push_back(key.expression->type());
    return types;
  }

  // A row of any columns, and one that is kept.
  template <class ColumnOf>
  bool ComesBefore(const ColumnOf& column_of, std::size_t row, std::size_t kept_row) const {
    std::size_t place = types().size();
    for (const SortKey& key : keys_) {
      const std::partial_ordering order =
          CompareRows(column_of(place), row, kept_.columns[place], kept_row, kept_types_[place]);
      if (std::is_lt(order) || std::is_gt(order)) return std::is_lt(order) != key.is_descending;
      ++place;
    }
    return false;
  }

  std::vector<std::uint32_t> FirstInOrder() const {
    std::vector<std::uint32_t> order(rows_);
    std::iota(order.begin(), order.end(), 0U);
    const auto column_of = [this](std::size_t place) -> const Column& {
      return kept_.columns[place];
    };
    std::ranges::stable_sort(
        order, [&](std::uint32_t a, std::uint32_t b) { return ComesBefore(column_of, a, b); });
    order.resize(std::min(rows_, limit_));
    return order;
  }

  void DropRest() {
    const std::vector<std::uint32_t> order = FirstInOrder();
    Table best(kept_types_, context_.memory());
    for (std::size_t i = 0; i < order.size(); ++i) {
      if (!best.ReserveRow()) return;
    }
    for (std::size_t i = 0; i < best.columns.size(); ++i) {
      for (const std::uint32_t row : order) {
        best.columns[i].Append(kept_.columns[i], row, &best.texts);
      }
    }
    kept_ = std::move(best);
    rows_ = order.size();
    if (rows_ == 0) return;
    const auto last = static_cast<std::uint32_t>(rows_ - 1);
    last_ = last;
    last_bytes_ = 0;
    for (const Column& column : kept_.columns) last_bytes_ += 1 + LongestString(column, {&last, 1});
  }

  const std::vector<SortKey> keys_;
  const std::uint64_t limit_;
  Context& context_;
  const std::vector<FieldType> kept_types_;  // Those of the rows, then those of the keys.
  Table kept_;
  std::size_t rows_ = 0;
  std::optional<std::size_t> last_;  // Of the best `limit_` rows so far.
  std::size_t last_bytes_ = 0;       // A comparison with that row may read this much.
  Outlet outlet_;
};

}  // namespace

Result<OperatorPtr> MakeTopN(const tipb::TopN& plan, ExpressionBuilder& builder) {
  if (plan.partition_by_size() > 0) {
    return Status(Code::kUnimplemented,
                  "a TopN by partitions is not supported; leave tidb_opt_derive_topn off");
  }
  std::vector<SortKey> keys;
  bool has_order = true;
  for (const tipb::ByItem& item : plan.order_by()) {
    RUTILE_ASSIGN_OR_RETURN(ExpressionPtr key, builder.Build(item.expr()));
    has_order = has_order && key->type().has_order();
    keys.push_back({.expression = std::move(key), .is_descending = item.desc()});
  }
  // TiDB cannot be told to keep such a TopN to itself. But it sorts what all regions send once
  // more, so all rows are a right answer.
  if (!has_order) return MakePassage(builder.input());
  return OperatorPtr(
      std::make_unique<TopN>(builder.input(), std::move(keys), plan.limit(), builder.context()));
}

}  // namespace rutile::cop
