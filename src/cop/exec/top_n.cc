#include <algorithm>
#include <numeric>
#include <optional>

#include "cop/exec/batch_executor.h"
#include "cop/exec/key_runs.h"

namespace rutile::cop {
namespace {

struct SortKey {
  ExpressionPtr expression;
  bool is_descending = false;
};

// The TopN executor. It buffers rows, and whenever it has twice the limit, sorts them and drops
// those beyond the limit. From then on it accepts only rows that sort before the last one kept.
//
// With partition keys, it keeps the top rows of each run of adjacent rows with equal keys, and
// emits them when the next run begins. TiDB derives such a TopN from a filter on ROW_NUMBER().
class TopN final : public BatchExecutor {
 public:
  TopN(const std::vector<FieldType>& types, std::vector<SortKey> keys, std::uint64_t limit,
       KeyRuns partitions, Context& context)
      : BatchExecutor(types),
        keys_(std::move(keys)),
        limit_(limit),
        partitions_(std::move(partitions)),
        context_(context),
        kept_types_(WithKeys(types)),
        kept_(kept_types_, context.memory()),
        emitter_(this->types(), context.memory()) {}

  void Push(const Batch& batch) override {
    std::vector<const Column*> columns = batch.columns;
    for (const SortKey& key : keys_) {
      columns.push_back(&key.expression->Evaluate(batch, batch.rows));
    }
    bool is_new_partition = false;
    for (const Rows piece : partitions_.Divide(batch)) {
      if (std::exchange(is_new_partition, true)) {
        partition_ends_.push_back(rows_);
        last_.reset();
      }
      if (!Buffer(columns, piece)) return;
    }
    if (!partition_ends_.empty() || rows_ / 2 >= limit_) TrimToLimit();
  }

  void End() override {
    std::vector<std::uint32_t> order = SortTopRows(0, rows_);
    emitter_.Fill(std::move(kept_), std::move(order));
  }
  const Batch* Pull(std::size_t max_rows) override { return emitter_.Pull(max_rows); }
  std::uint64_t wanted_rows() const override { return limit_ == 0 ? 0 : UINT64_MAX; }
  std::size_t buffered_bytes() const override { return kept_.bytes(); }

 private:
  std::vector<FieldType> WithKeys(std::vector<FieldType> types) const {
    for (const SortKey& key : keys_) types.push_back(key.expression->type());
    return types;
  }

  // Buffers those of `rows` that may be among the top rows. Returns false if the request has
  // failed.
  bool Buffer(const std::vector<const Column*>& columns, Rows rows) {
    const auto column_of = [&](std::size_t index) -> const Column& { return *columns[index]; };
    for (const std::uint32_t row : rows) {
      if (!context_.CheckTimeAfter(last_bytes_)) return false;
      if (last_ && !ComesBefore(column_of, row, *last_)) continue;
      if (!kept_.ReserveRow()) return false;
      for (std::size_t i = 0; i < columns.size(); ++i) {
        kept_.columns[i].Append(*columns[i], row, &kept_.arena);
      }
      ++rows_;
    }
    return true;
  }

  // Returns whether `row` of the columns that `column_of` returns sorts before the buffered row
  // `kept_row`.
  template <class ColumnOf>
  bool ComesBefore(const ColumnOf& column_of, std::size_t row, std::size_t kept_row) const {
    std::size_t index = types().size();
    for (const SortKey& key : keys_) {
      const std::partial_ordering order =
          CompareRows(column_of(index), row, kept_.columns[index], kept_row, kept_types_[index]);
      if (std::is_lt(order) || std::is_gt(order)) return std::is_lt(order) != key.is_descending;
      ++index;
    }
    return false;
  }

  // Returns the indexes of the first `limit_` of the buffered rows [begin, end), in sort order.
  std::vector<std::uint32_t> SortTopRows(std::size_t begin, std::size_t end) const {
    std::vector<std::uint32_t> order(end - begin);
    std::iota(order.begin(), order.end(), static_cast<std::uint32_t>(begin));
    const auto column_of = [this](std::size_t index) -> const Column& {
      return kept_.columns[index];
    };
    std::ranges::stable_sort(
        order, [&](std::uint32_t a, std::uint32_t b) { return ComesBefore(column_of, a, b); });
    order.resize(std::min(order.size(), limit_));
    return order;
  }

  // Emits the top rows of the complete partitions, and keeps only those of the current one.
  void TrimToLimit() {
    std::vector<std::uint32_t> complete;
    std::size_t begin = 0;
    for (const std::size_t end : std::exchange(partition_ends_, {})) {
      const std::vector<std::uint32_t> top = SortTopRows(std::exchange(begin, end), end);
      complete.insert(complete.end(), top.begin(), top.end());
    }
    const std::vector<std::uint32_t> order = SortTopRows(begin, rows_);
    RowBuffer best(kept_types_, context_.memory());
    for (std::size_t i = 0; i < order.size(); ++i) {
      if (!best.ReserveRow()) return;
    }
    for (std::size_t i = 0; i < best.columns.size(); ++i) {
      for (const std::uint32_t row : order) {
        best.columns[i].Append(kept_.columns[i], row, &best.arena);
      }
    }
    RowBuffer all = std::exchange(kept_, std::move(best));
    if (!complete.empty()) emitter_.Fill(std::move(all), std::move(complete));
    rows_ = order.size();
    if (rows_ == 0 || rows_ < limit_) return;
    const auto last = static_cast<std::uint32_t>(rows_ - 1);
    last_ = last;
    last_bytes_ = 0;
    for (const Column& column : kept_.columns) last_bytes_ += 1 + LongestString(column, {&last, 1});
  }

  const std::vector<SortKey> keys_;
  const std::uint64_t limit_;
  KeyRuns partitions_;
  Context& context_;
  const std::vector<FieldType> kept_types_;  // The input columns, then the sort keys.
  RowBuffer kept_;
  std::size_t rows_ = 0;
  // Where each complete partition ends in `kept_`. It is empty between batches.
  std::vector<std::size_t> partition_ends_;
  std::optional<std::size_t> last_;  // The partition's last top row at the latest trim.
  std::size_t last_bytes_ = 0;       // A comparison with that row may read this much.
  BatchEmitter emitter_;
};

}  // namespace

Result<BatchExecutorPtr> MakeTopN(const tipb::TopN& plan, ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(KeyRuns partitions, KeyRuns::OfPartitions(plan.partition_by(), builder));
  std::vector<SortKey> keys;
  bool has_order = partitions.has_order();
  for (const tipb::ByItem& item : plan.order_by()) {
    RUTILE_ASSIGN_OR_RETURN(ExpressionPtr key, builder.Build(item.expr()));
    has_order = has_order && key->type().has_order();
    keys.push_back({.expression = std::move(key), .is_descending = item.desc()});
  }
  // The sort order is not supported, and TiDB cannot be configured to stop pushing down such a
  // TopN. Returning all rows is still correct, because TiDB sorts the output of all regions again.
  if (!has_order) return MakePassThrough(builder.input());
  return BatchExecutorPtr(std::make_unique<TopN>(builder.input(), std::move(keys), plan.limit(),
                                                 std::move(partitions), builder.context()));
}

}  // namespace rutile::cop
