#include <algorithm>
#include <array>
#include <numeric>
#include <string>
#include <unordered_map>

#include "cop/exec/aggregate.h"
#include "cop/exec/batch_executor.h"

namespace rutile::cop {
namespace {

// The groups are handed over as partial results when they take this much, or a sixteenth of the
// query's budget. When memory is tight, an eighth of that is enough.
constexpr std::size_t kMaxGroupsBytes = std::size_t{32} << 20;
// What a group takes in the hash table, beside its key.
constexpr std::size_t kHashEntryBytes = 96;

// Gives the aggregates, and then what is grouped by.
class Aggregation final : public Operator {
 public:
  Aggregation(std::vector<FieldType> types, std::vector<std::unique_ptr<Aggregate>> aggregates,
              std::vector<ExpressionPtr> keys, bool is_sorted, Context& context)
      : Operator(std::move(types)),
        aggregates_(std::move(aggregates)),
        keys_(std::move(keys)),
        is_sorted_(is_sorted),
        context_(context),
        key_memory_(context.memory()),
        groups_(this->types(), context.memory()),
        group_memory_(context.memory()),
        outlet_(this->types(), context.memory()) {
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
      if (IsFull()) GiveAway();
      return;
    }
    // All groups are whole but the last, which may go on in the next batch.
    const Rows last = LastRun(batch.rows);
    Add(batch.rows.first(batch.rows.size() - last.size()));
    if (KeyOf(last.front()) != last_key_) GiveAway();
    Add(last);
  }

  void End() override { GiveAway(); }
  const Batch* Pull(std::size_t most) override { return outlet_.Pull(most); }

  std::size_t kept_bytes() const override {
    std::size_t bytes = groups_.bytes() + group_memory_.bytes();
    for (const auto& aggregate : aggregates_) bytes += aggregate->text_bytes();
    return bytes;
  }

 private:
  bool IsFull() const {
    const MemoryBudget& budget = context_.memory();
    const std::size_t limit = std::min(kMaxGroupsBytes, budget.max_bytes() / 16);
    return kept_bytes() > (budget.IsTight() ? limit / 8 : limit);
  }

  // Reserves memory for the longest key of these rows: for key_ and last_key_, which may have twice
  // the capacity that they need, and for one more copy.
  bool ReserveKeys(Rows rows) {
    max_key_bytes_ = 0;
    for (std::size_t place = aggregates_.size(); place < columns_.size(); ++place) {
      max_key_bytes_ += MaxGroupKeyBytes(LongestString(*columns_[place], rows));
    }
    return !context_.has_failed() && key_memory_.GrowTo(5 * max_key_bytes_);
  }

  // Reserves memory for one more group, whose key takes `key_bytes` in the hash table.
  bool ReserveGroup(std::size_t key_bytes) {
    return group_memory_.Grow(group_bytes_ + key_bytes) && groups_.ReserveRow();
  }

  // Texts whose collation is not served are grouped by their bytes. The client joins such groups.
  const std::string& KeyOf(std::uint32_t row) {
    key_.clear();
    for (std::size_t place = aggregates_.size(); place < columns_.size(); ++place) {
      PutGroupKey(*columns_[place], row, types()[place], &key_);
    }
    return key_;
  }

  // The rows at the end that are of one group.
  Rows LastRun(Rows rows) {
    const std::string key = KeyOf(rows.back());
    std::size_t size = 1;
    while (size < rows.size() && context_.CheckTimeAfter(max_key_bytes_) &&
           KeyOf(rows[rows.size() - 1 - size]) == key) {
      ++size;
    }
    return rows.last(size);
  }

  // Most queries group by one integer, and have few groups. These are found without making a key.
  void FindGroupsOfInts(Rows rows) {
    const Column& column = *columns_.back();
    const std::vector<std::int64_t>& numbers = column.values<std::int64_t>();
    const Column& kept = groups_.columns.back();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      const std::int64_t number = numbers[rows[i]];
      std::uint32_t& group = recent_[static_cast<std::size_t>(number) % recent_.size()];
      const bool is_it = group < count_ && !column.is_null(rows[i]) && !kept.is_null(group) &&
                         kept.values<std::int64_t>()[group] == number;
      if (!is_it) group = GroupOf(rows[i]);
      groups_of_rows_[i] = group;
    }
  }

  // The result means nothing once the request has failed.
  std::uint32_t GroupOf(std::uint32_t row) {
    if (!context_.CheckTimeAfter(max_key_bytes_)) return 0;
    const std::string& key = KeyOf(row);
    if (is_sorted_) {
      if (count_ > 0 && key == last_key_) return count_ - 1;
      last_key_ = key;
    } else {
      const auto [found, is_new] = by_key_.try_emplace(key, count_);
      if (!is_new) return found->second;
    }
    if (!ReserveGroup(is_sorted_ ? 0 : kHashEntryBytes + key.size())) return 0;
    for (std::size_t place = aggregates_.size(); place < columns_.size(); ++place) {
      groups_.columns[place].Append(*columns_[place], row, &groups_.texts);
    }
    return count_++;
  }

  void Add(Rows rows) {
    if (rows.empty()) return;
    groups_of_rows_.resize(rows.size());
    if (keys_.empty()) {
      if (count_ == 0 && ReserveGroup(0)) count_ = 1;
    } else if (!is_sorted_ && keys_.size() == 1 && types().back().kind == Kind::kInt) {
      FindGroupsOfInts(rows);
    } else {
      std::ranges::transform(rows, groups_of_rows_.begin(),
                             [this](std::uint32_t row) { return GroupOf(row); });
    }
    for (std::size_t i = 0; i < aggregates_.size() && context_.CheckTime(); ++i) {
      aggregates_[i]->Add(*columns_[i], rows, groups_of_rows_, count_);
    }
  }

  void GiveAway() {
    if (context_.has_failed()) return;
    for (std::size_t i = 0; i < aggregates_.size(); ++i) {
      groups_.columns[i].Resize(count_);
      aggregates_[i]->MoveTo(groups_.columns[i], groups_.texts);
    }
    std::vector<std::uint32_t> order(std::exchange(count_, 0));
    std::iota(order.begin(), order.end(), 0U);
    outlet_.Fill(std::exchange(groups_, Table(types(), context_.memory())), std::move(order));
    by_key_ = decltype(by_key_)();
    group_memory_.Reset();
  }

  const std::vector<std::unique_ptr<Aggregate>> aggregates_;
  const std::vector<ExpressionPtr> keys_;
  const bool is_sorted_;
  Context& context_;
  std::vector<const Column*> columns_;  // Of this batch: the arguments, then the keys.
  Reservation key_memory_;
  std::size_t max_key_bytes_ = 0;  // No row of this batch has a longer key.
  std::string key_;
  std::vector<std::uint32_t> groups_of_rows_;

  Table groups_;
  Reservation group_memory_;     // Covers the states and the hash table.
  std::size_t group_bytes_ = 0;  // The states of one group take this much.
  std::uint32_t count_ = 0;
  std::unordered_map<std::string, std::uint32_t> by_key_;  // Looked up only.
  std::array<std::uint32_t, 1024> recent_ = {};  // Guesses, by the lowest bits of an integer.
  std::string last_key_;                         // Of the last group, if rows are sorted.
  Outlet outlet_;
};

}  // namespace

Result<OperatorPtr> MakeAggregation(const tipb::Aggregation& plan, bool is_sorted,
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
  return OperatorPtr(std::make_unique<Aggregation>(std::move(types), std::move(aggregates),
                                                   std::move(keys), is_sorted, builder.context()));
}

}  // namespace rutile::cop
