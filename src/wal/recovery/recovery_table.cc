#include "wal/recovery/recovery_table.h"

namespace rutile::wal {
namespace {

constexpr auto kAny = std::nullopt;
constexpr bool kYes = true;
constexpr bool kNo = false;

// The rows are in the same order as in docs/internals/wal-recovery.md.
constexpr Row kTable[] = {
    // The columns are name, sealed, at_end, found, has_later_header, synced and decision.
    {"sealed-end", kYes, kYes, kAny, kAny, kAny, Decision::kEnd},
    {"sealed-whole", kYes, kNo, BatchState::kIntact, kAny, kAny, Decision::kKeep},
    {"sealed-hole", kYes, kNo, BatchState::kAbsent, kAny, kAny, Decision::kCorrupt},
    {"sealed-broken", kYes, kNo, BatchState::kBroken, kAny, kAny, Decision::kCorrupt},
    {"sealed-holed", kYes, kNo, BatchState::kBadPayload, kAny, kAny, Decision::kRepair},
    {"sealed-misplaced", kYes, kNo, BatchState::kMisplaced, kAny, kAny, Decision::kCorrupt},
    {"full", kNo, kYes, kAny, kAny, kAny, Decision::kEnd},
    {"whole", kNo, kNo, BatchState::kIntact, kAny, kAny, Decision::kKeep},
    {"misplaced", kNo, kNo, BatchState::kMisplaced, kAny, kAny, Decision::kCorrupt},
    {"end", kNo, kNo, BatchState::kAbsent, kNo, kNo, Decision::kEnd},
    {"lost-batch", kNo, kNo, BatchState::kAbsent, kYes, kNo, Decision::kDropTail},
    {"synced-hole", kNo, kNo, BatchState::kAbsent, kYes, kYes, Decision::kCorrupt},
    {"torn-batch", kNo, kNo, BatchState::kBroken, kAny, kNo, Decision::kDropTail},
    {"synced-broken", kNo, kNo, BatchState::kBroken, kYes, kYes, Decision::kCorrupt},
    {"torn-payload", kNo, kNo, BatchState::kBadPayload, kAny, kNo, Decision::kDropTail},
    {"synced-holed", kNo, kNo, BatchState::kBadPayload, kYes, kYes, Decision::kRepair},
};

template <class T>
bool FieldMatches(const std::optional<T>& wanted, T actual) {
  return !wanted || *wanted == actual;
}

}  // namespace

bool Row::Matches(const Facts& facts) const {
  return FieldMatches(sealed, facts.sealed) && FieldMatches(at_end, facts.at_end) &&
         FieldMatches(found, facts.found) &&
         FieldMatches(has_later_header, facts.has_later_header) &&
         FieldMatches(synced, facts.synced);
}

std::span<const Row> RecoveryTable() { return kTable; }

bool IsPossible(const Facts& facts) { return facts.has_later_header || !facts.synced; }

const Row& Decide(const Facts& facts) {
  for (const Row& row : kTable) {
    if (row.Matches(facts)) return row;
  }
  RUTILE_UNREACHABLE();
}

}  // namespace rutile::wal
