#include "engine/testing/crash_model.h"

#include <fmt/core.h>

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "base/random.h"
#include "codec/integers.h"
#include "codec/keys.h"

namespace rutile::engine::testing {
namespace {

// The low bits of a value id are its size, and the others count the values.
constexpr int kValueSizeBits = 24;
constexpr std::size_t kMaxModelValueBytes = std::size_t{4} << 20;
constexpr std::size_t kValueIdBytes = sizeof(std::uint64_t);

// Returns the bytes that follow the id in a value.
std::string_view ValueTailOf(std::uint64_t value) {
  static const auto* const noise = [] {
    auto* const bytes = new std::string;
    for (SeededRandom random(1); bytes->size() < 2 * kMaxModelValueBytes;) {
      codec::PutFixed64(bytes, random.Next());
    }
    return bytes;
  }();
  return std::string_view(*noise).substr(SeededRandom(value).Below(kMaxModelValueBytes),
                                         CrashModel::SizeOf(value) - kValueIdBytes);
}

std::string DescribeCell(std::size_t cell) {
  return fmt::format("key {} of {}", cell % CrashModel::kKeys,
                     ToString(CrashModel::FamilyOf(cell)));
}

Result<std::uint64_t> ValueIdOf(std::size_t cell, std::string_view bytes) {
  codec::Reader reader(bytes);
  const std::uint64_t value = reader.Fixed64();
  if (reader.ok() && reader.rest() == ValueTailOf(value)) return value;
  return Status(Code::kInternal, DescribeCell(cell) + " has a value that was never written");
}

// Describes the first difference, or returns an empty string.
std::string FindCellDifference(const CrashModel::Contents& found,
                               const CrashModel::Contents& expected) {
  for (std::size_t cell = 0; cell < CrashModel::kCells; ++cell) {
    const bool is_unknown =
        found[cell] == CrashModel::kUnknown || expected[cell] == CrashModel::kUnknown;
    if (is_unknown || found[cell] == expected[cell]) continue;
    return fmt::format("{} has value {} instead of {}", DescribeCell(cell),
                       found[cell] >> kValueSizeBits, expected[cell] >> kValueSizeBits);
  }
  return "";
}

// Fills in the cells of `family`. After an error, the remaining ones stay as they are.
Status ScanCells(const Snapshot& snapshot, ColumnFamily family, CrashModel::Contents* contents) {
  const std::size_t first = CrashModel::CellOf(family, 0);
  const std::size_t last = first + CrashModel::kKeys - 1;
  const std::unique_ptr<Iterator> iterator = snapshot.NewIterator(
      family, {.lower = CrashModel::KeyOf(first), .upper = CrashModel::KeyOf(last) + '\0'});
  iterator->Seek("");
  for (std::size_t cell = first; cell <= last; ++cell) {
    if (!iterator->Valid()) RUTILE_RETURN_IF_ERROR(iterator->status());
    (*contents)[cell] = CrashModel::kAbsent;
    if (!iterator->Valid() || iterator->key() != CrashModel::KeyOf(cell)) continue;
    RUTILE_ASSIGN_OR_RETURN((*contents)[cell], ValueIdOf(cell, iterator->value()));
    iterator->Next();
  }
  return {};
}

}  // namespace

// The engine defers the writes of applied positions, so those are the keys of kMeta.
std::string CrashModel::KeyOf(std::size_t cell) {
  if (FamilyOf(cell) == ColumnFamily::kMeta) return codec::AppliedKey(RegionId(1 + cell % kKeys));
  return fmt::format("key{:02}.version", cell % kKeys);
}

std::vector<std::size_t> CrashModel::CellsIn(const UnreadableRange& range) {
  std::vector<std::size_t> cells;
  for (std::size_t key = 0; key < kKeys; ++key) {
    const std::size_t cell = CellOf(range.family, key);
    if (range.begin <= KeyOf(cell) && KeyOf(cell) < range.end) cells.push_back(cell);
  }
  return cells;
}

std::uint64_t CrashModel::NewValue(std::size_t bytes) {
  RUTILE_CHECK(bytes > kValueIdBytes && bytes <= kMaxModelValueBytes);
  return ++values_ << kValueSizeBits | bytes;
}

std::size_t CrashModel::SizeOf(std::uint64_t value) {
  return value % (std::uint64_t{1} << kValueSizeBits);
}

std::string CrashModel::BytesOf(std::uint64_t value) {
  std::string bytes;
  codec::PutFixed64(&bytes, value);
  bytes += ValueTailOf(value);
  return bytes;
}

WriteBatch CrashModel::BatchOf(const Changes& changes) {
  WriteBatch batch;
  for (const auto& [cell, value] : changes) {
    value == kAbsent ? batch.Delete(FamilyOf(cell), KeyOf(cell))
                     : batch.Put(FamilyOf(cell), KeyOf(cell), BytesOf(value));
  }
  return batch;
}

Result<CrashModel::Contents> CrashModel::Read(const KvEngine& engine) {
  const std::unique_ptr<const Snapshot> snapshot = engine.GetSnapshot();
  Contents found(kCells, kAbsent);
  for (std::size_t cell = 0; cell < kCells; ++cell) {
    const Result<std::optional<std::string>> value = snapshot->Get(FamilyOf(cell), KeyOf(cell));
    if (!value.ok()) {
      if (value.status().code() != Code::kCorruption) return value.status();
      found[cell] = kUnknown;
    } else if (value.value()) {
      RUTILE_ASSIGN_OR_RETURN(found[cell], ValueIdOf(cell, *value.value()));
    }
  }
  Contents scanned(kCells, kUnknown);
  for (const ColumnFamily family : kAllColumnFamilies) {
    const Status status = ScanCells(*snapshot, family, &scanned);
    if (!status.ok() && status.code() != Code::kCorruption) return status;
  }
  const std::string difference = FindCellDifference(scanned, found);
  if (!difference.empty()) return Status(Code::kInternal, "in a scan, " + difference);
  return found;
}

void CrashModel::OnWritten(const Changes& changes, std::uint64_t sequence) {
  State next{.contents = current(), .sequence = sequence};
  for (const auto& [cell, value] : changes) next.contents[cell] = value;
  states_.push_back(std::move(next));
}

void CrashModel::OnIngested(const Changes& changes) {
  for (State& state : states_) {
    for (const auto& [cell, value] : changes) state.contents[cell] = value;
  }
}

void CrashModel::OnIngestionFailed(const Changes& changes) {
  OnCrash();
  const std::vector<State> unchanged = states_;
  OnIngested(changes);
  states_.insert(states_.end(), unchanged.begin(), unchanged.end());
}

void CrashModel::OnDurable(std::uint64_t sequence) {
  auto durable = states_.end() - 1;
  while (durable != states_.begin() && durable->sequence > sequence) --durable;
  states_.erase(states_.begin(), durable);
}

void CrashModel::OnCrash() {
  for (State& state : states_) state.sequence = kNeverDurable;
}

Status CrashModel::CheckCurrent(const Contents& found) const {
  const std::string difference = FindCellDifference(found, current());
  return difference.empty() ? Status() : Status(Code::kInternal, difference);
}

Status CrashModel::Recover(const Contents& found) {
  std::optional<State> recovered;
  std::string differences;
  for (const State& state : states_) {
    const std::string difference = FindCellDifference(found, state.contents);
    differences += "; " + difference;
    if (!difference.empty()) continue;
    if (!recovered) recovered = state;
    // Several states match if they differ only in cells that cannot be read.
    for (std::size_t cell = 0; cell < kCells; ++cell) {
      if (recovered->contents[cell] != state.contents[cell]) recovered->contents[cell] = kUnknown;
    }
  }
  if (!recovered) {
    return Status(Code::kInternal, "a crash led to no state since the durable one" + differences);
  }
  states_ = {*std::move(recovered)};
  return {};
}

}  // namespace rutile::engine::testing
