#include "kv/changes/raw_history.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <utility>

#include "codec/integers.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "codec/raw_history_keys.h"
#include "kv/raw/raw_value.h"

namespace rutile::kv {
namespace {

constexpr std::uint8_t kChangeHasValue = 1;
constexpr std::uint8_t kChangeHasOldValue = 2;

bool IsRawMutation(const store::Mutation& mutation) {
  using Kind = store::Mutation::Kind;
  return mutation.family == engine::ColumnFamily::kDefault &&
         mutation.raw_cf == codec::RawCf::kDefault &&
         (mutation.kind == Kind::kPut || mutation.kind == Kind::kDelete ||
          mutation.kind == Kind::kCompareAndSwap || mutation.kind == Kind::kDeleteRange);
}

// Returns what `mutation` does to its key, or nullopt for a compare-and-swap that does not match.
Result<std::optional<RawChange>> RawChangeOf(const store::Mutation& mutation,
                                             std::uint64_t now_seconds, store::ApplyBatch& batch) {
  RawChange change;
  RUTILE_ASSIGN_OR_RETURN(change.old_value,
                          batch.Get(mutation.family, codec::DataKey(mutation.key)));
  std::optional<std::string_view> previous;
  if (change.old_value) {
    // API V1 lets a raw write replace the value of a transaction, which need not decode. That must
    // not stop apply.
    const Result<RawValue> raw = DecodeRawValue(*change.old_value);
    if (raw.ok() && raw.value().IsLive(now_seconds)) previous = raw.value().value;
  }
  const bool is_swap = mutation.kind == store::Mutation::Kind::kCompareAndSwap;
  if (is_swap && previous != mutation.expected) return std::optional<RawChange>();
  if (!previous) change.old_value.reset();
  const bool deletes =
      is_swap ? mutation.swap_deletes : mutation.kind == store::Mutation::Kind::kDelete;
  if (!deletes) change.value = mutation.value;
  return std::optional(std::move(change));
}

}  // namespace

std::string EncodeRawChange(const RawChange& change) {
  std::string out;
  codec::PutFixed8(&out, static_cast<std::uint8_t>((change.value ? kChangeHasValue : 0) |
                                                   (change.old_value ? kChangeHasOldValue : 0)));
  if (change.value) codec::PutBytes(&out, *change.value);
  if (change.old_value) codec::PutBytes(&out, *change.old_value);
  return out;
}

Result<RawChange> DecodeRawChange(std::string_view bytes) {
  codec::Reader reader(bytes);
  const std::uint8_t flags = reader.Fixed8();
  if (flags > (kChangeHasValue | kChangeHasOldValue)) {
    return Status(Code::kCorruption, "raw history record: unknown flags");
  }
  RawChange change;
  if ((flags & kChangeHasValue) != 0) change.value = std::string(reader.Bytes());
  if ((flags & kChangeHasOldValue) != 0) change.old_value = std::string(reader.Bytes());
  if (!reader.Done()) return Status(Code::kCorruption, "raw history record: wrong length");
  return change;
}

std::string RawHistoryKey(std::string_view key, mvcc::Timestamp timestamp) {
  std::string engine_key = codec::RawHistoryStartKey(key);
  codec::PutBigEndian64(&engine_key, ~timestamp.value());
  return engine_key;
}

Result<RawHistoryKeyParts> SplitRawHistoryKey(std::string_view engine_key) {
  if (engine_key.starts_with(codec::kRawHistoryPrefix)) {
    engine_key.remove_prefix(1);
    std::optional<std::string> key = codec::DecodeMemcomparable(&engine_key);
    if (key && engine_key.size() == sizeof(std::uint64_t)) {
      return RawHistoryKeyParts{
          .key = *std::move(key),
          .timestamp = mvcc::Timestamp(~codec::Reader(engine_key).BigEndian64())};
    }
  }
  return Status(Code::kCorruption, "raw history record: malformed key");
}

engine::Bounds RawHistoryBounds(const KeyRange& range) {
  return {.lower = codec::RawHistoryStartKey(range.lower),
          .upper = codec::RawHistoryEndKey(range.upper)};
}

bool IsRawWrite(const store::Command& command) {
  return !command.is_import && !command.mutations.empty() &&
         std::ranges::all_of(command.mutations, IsRawMutation);
}

Result<std::vector<RawKeyChange>> RawChangesOf(const store::Command& command,
                                               store::ApplyBatch& batch,
                                               const OnUnreadableKey& on_unreadable) {
  std::vector<RawKeyChange> changes;
  std::map<std::string_view, std::size_t> positions;
  for (const store::Mutation& mutation : command.mutations) {
    if (mutation.kind == store::Mutation::Kind::kDeleteRange) continue;
    Result<std::optional<RawChange>> read = RawChangeOf(mutation, command.now_seconds, batch);
    if (!read.ok()) {
      RUTILE_RETURN_IF_ERROR(on_unreadable(mutation.key, read.status()));
      continue;
    }
    std::optional<RawChange>& change = read.value();
    if (!change) continue;
    // The last mutation of a key wins. All of them have the same old value, because the batch does
    // not show a command its own changes.
    const auto [position, is_new] = positions.try_emplace(mutation.key, changes.size());
    if (is_new) changes.push_back({.key = mutation.key});
    changes[position->second].change = *std::move(change);
  }
  return changes;
}

}  // namespace rutile::kv
