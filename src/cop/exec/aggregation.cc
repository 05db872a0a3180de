#include <algorithm>
#include <array>
#include <numeric>
#include <string>
#include <unordered_map>

#include "cop/exec/aggregate.h"
#include "cop/exec/batch_executor.h"

namespace rutile::cop {
namespace {

// The groups are flushed as partial results when they take this much memory, or a sixteenth of the
// query's budget. When memory is tight, the limit is an eighth of that.
constexpr std::size_t kMaxGroupsBytes = std::size_t{32} << 20;
// The memory of a group's hash table entry, excluding its key.
constexpr std::size_t kHashEntryBytes = 96;

// The executor for hash aggregation and, if `is_sorted`, stream aggregation. Its output has the
// aggregate columns, followed by the group-by columns. Groups are numbered in order of appearance,
// and each Aggregate keeps its states by that number.
class Aggregation final : public BatchExecutor {
 public:
  Aggregation(std::vector<FieldType> types, std::vector<std::unique_ptr<Aggregate>> aggregates,
              std::vector<ExpressionPtr> keys, bool is_sorted, Context& context)
      : BatchExecutor(std::move(types)),
        aggregates_(std::move(aggregates)),
        keys_(std::move(keys)),
        is_sorted_(is_sorted),
        context_(context),
        key_memory_(context.memory()),
        groups_(this->types(), context.memory()),
        group_memory_(context.memory()),
        emitter_(this->types(), context.memory()) {
    // A vector that doubles takes three times its size while it moves.
    for (const auto& aggregate : aggregates_) group_bytes_ += 3 * aggregate->state_bytes();
  }

  void Push(const Batch& batch) override {
    columns_.clear();
    for (const auto& aggregate : aggregates_) {
      columns_.push_back(&aggregate->argument().Evaluate(batch, batch.rows));
    }
    for (const ExpressionPtr& key : keys_) columns_.push_back(&key->Evaluate(batch, batch.rows));
    if (!ReserveKeys(batch.rows)) return;
    if (!is_sorted_ || keys_.empty()) {
      Add(batch.rows);
      if (IsFull()) FlushGroups();
      return;
    }
    // All groups are complete except the last, which may continue in the next batch.
    const Rows last = LastRun(batch.rows);
    Add(batch.rows.first(batch.rows.size() - last.size()));
    if (KeyOf(last.front()) != last_key_) FlushGroups();
    Add(last);
  }

  void End() override { FlushGroups(); }
  const Batch* Pull(std::size_t max_rows) override { return emitter_.Pull(max_rows); }

  std::size_t buffered_bytes() const override {
    std::size_t bytes = groups_.bytes() + group_memory_.bytes();
    for (const auto& aggregate : aggregates_) bytes += aggregate->string_bytes();
    return bytes;
  }

 private:
  bool IsFull() const {
    const MemoryBudget& budget = context_.memory();
    const std::size_t limit = std::min(kMaxGroupsBytes, budget.share_bytes() / 16);
    return buffered_bytes() > (budget.IsTight() ? limit / 8 : limit);
  }

  // Reserves memory for the longest key of these rows: for key_ and last_key_, which may have twice
  // the capacity that they need, and for one more copy.
  bool ReserveKeys(Rows rows) {
    max_key_bytes_ = 0;
    for (std::size_t index = aggregates_.size(); index < columns_.size(); ++index) {
      max_key_bytes_ += MaxGroupKeyBytes(LongestString(*columns_[index], rows), types()[index]);
    }
    return !context_.has_failed() && key_memory_.GrowTo(5 * max_key_bytes_);
  }

  // Reserves memory for one more group, whose key takes `key_bytes` in the hash table.
  bool ReserveGroup(std::size_t key_bytes) {
    return group_memory_.Grow(group_bytes_ + key_bytes) && groups_.ReserveRow();
  }

  // Returns the group key of `row`. Strings with an unsupported collation are grouped by their
  // bytes, and TiDB merges such groups.
  const std::string& KeyOf(std::uint32_t row) {
    key_.clear();
    for (std::size_t index = aggregates_.size(); index < columns_.size(); ++index) {
      PutGroupKey(*columns_[index], row, types()[index], &key_);
    }
    return key_;
  }

  // Returns the trailing rows that belong to the same group.
  Rows LastRun(Rows rows) {
    const std::string key = KeyOf(rows.back());
    std::size_t size = 1;
    while (size < rows.size() && context_.CheckTimeAfter(max_key_bytes_) &&
           KeyOf(rows[rows.size() - 1 - size]) == key) {
      ++size;
    }
    return rows.last(size);
  }

  // The fast path for the common query that groups by one integer and has few groups. A
  // direct-mapped cache finds the group without encoding a key.
  void FindGroupsOfInts(Rows rows) {
    const Column& column = *columns_.back();
    const std::vector<std::int64_t>& numbers = column.values<std::int64_t>();
    const Column& kept = groups_.columns.back();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      const std::int64_t number = numbers[rows[i]];
      std::uint32_t& group =
          int_group_cache_[static_cast<std::size_t>(number) % int_group_cache_.size()];
      const bool is_hit = group < group_count_ && !column.is_null(rows[i]) &&
                          !kept.is_null(group) && kept.values<std::int64_t>()[group] == number;
      if (!is_hit) group = FindOrAddGroup(rows[i]);
      groups_of_rows_[i] = group;
    }
  }

  // The result means nothing once the request has failed.
  std::uint32_t FindOrAddGroup(std::uint32_t row) {
    if (!context_.CheckTimeAfter(max_key_bytes_)) return 0;
    const std::string& key = KeyOf(row);
    if (is_sorted_) {
      if (group_count_ > 0 && key == last_key_) return group_count_ - 1;
      last_key_ = key;
    } else {
      const auto [found, is_new] = group_by_key_.try_emplace(key, group_count_);
      if (!is_new) return found->second;
    }
    if (!ReserveGroup(is_sorted_ ? 0 : kHashEntryBytes + key.size())) return 0;
    for (std::size_t index = aggregates_.size(); index < columns_.size(); ++index) {
      groups_.columns[index].Append(*columns_[index], row, &groups_.arena);
    }
    return group_count_++;
  }

  void Add(Rows rows) {
    if (rows.empty()) return;
    groups_of_rows_.resize(rows.size());
    if (keys_.empty()) {
      if (group_count_ == 0 && ReserveGroup(0)) group_count_ = 1;
    } else if (!is_sorted_ && keys_.size() == 1 && types().back().eval_type == EvalType::kInt) {
      FindGroupsOfInts(rows);
    } else {
      std::ranges::transform(rows, groups_of_rows_.begin(),
                             [this](std::uint32_t row) { return FindOrAddGroup(row); });
    }
    for (std::size_t i = 0; i < aggregates_.size() && context_.CheckTime(); ++i) {
      aggregates_[i]->Add(*columns_[i], rows, groups_of_rows_, group_count_);
    }
  }

  // Hands all groups to the emitter and resets the states.
  void FlushGroups() {
    if (context_.has_failed()) return;
    for (std::size_t i = 0; i < aggregates_.size(); ++i) {
      groups_.columns[i].Resize(group_count_);
      aggregates_[i]->MoveTo(groups_.columns[i], groups_.arena);
    }
    std::vector<std::uint32_t> order(std::exchange(group_count_, 0));
    std::iota(order.begin(), order.end(), 0U);
    emitter_.Fill(std::exchange(groups_, RowBuffer(types(), context_.memory())), std::move(order));
    group_by_key_ = decltype(group_by_key_)();
    group_memory_.Reset();
  }

  const std::vector<std::unique_ptr<Aggregate>> aggregates_;
  const std::vector<ExpressionPtr> keys_;
  const bool is_sorted_;
  Context& context_;
  std::vector<const Column*> columns_;  // For this batch: the aggregates' arguments, then the keys.
  Reservation key_memory_;
  std::size_t max_key_bytes_ = 0;  // No row of this batch has a longer key.
  std::string key_;
  std::vector<std::uint32_t> groups_of_rows_;

  RowBuffer groups_;
  Reservation group_memory_;     // Covers the states and the hash table.
  std::size_t group_bytes_ = 0;  // The states of one group take this much.
  std::uint32_t group_count_ = 0;
  // Looked up only, never iterated, so its order is irrelevant.
  std::unordered_map<std::string, std::uint32_t> group_by_key_;
  // Maps the low bits of an integer key to its probable group. Each hit is verified.
  std::array<std::uint32_t, 1024> int_group_cache_ = {};
  std::string last_key_;  // The key of the last group, in stream aggregation.
  BatchEmitter emitter_;
};

}  // namespace

Result<BatchExecutorPtr> MakeAggregation(const tipb::Aggregation& plan, bool is_sorted,
                                         ExpressionBuilder& builder) {
  std::vector<std::unique_ptr<Aggregate>> aggregates;
  for (const tipb::Expr& function : plan.agg_func()) {
    RUTILE_RETURN_IF_ERROR(Aggregate::Build(function, builder, &aggregates));
  }
  std::vector<FieldType> types;
  types.reserve(aggregates.size());
  for (const auto& aggregate : aggregates) types.push_back(aggregate->type());
  std::vector<ExpressionPtr> keys;
  for (const tipb::Expr& expr : plan.group_by()) {
    RUTILE_ASSIGN_OR_RETURN(keys.emplace_back(), builder.Build(expr));
    types.push_back(keys.back()->type());
  }
  return BatchExecutorPtr(std::make_unique<Aggregation>(
      std::move(types), std::move(aggregates), std::move(keys), is_sorted, builder.context()));
}

}  // namespace rutile::cop
