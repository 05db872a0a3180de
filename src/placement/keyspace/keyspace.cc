#include "placement/keyspace/keyspace.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "codec/api_version.h"
#include "codec/fields.h"
#include "placement/state_fields.h"

namespace rutile::placement {
namespace {

using OutcomeKind = KeyspaceOutcome::Kind;
using KeyspaceState = Keyspace::State;

constexpr std::size_t kMaxNameBytes = 20;

bool IsNameByte(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
         c == '_';
}

}  // namespace

Keyspaces NewKeyspaces() {
  return {
      {kDefaultKeyspaceId, {.id = kDefaultKeyspaceId, .name = std::string(kDefaultKeyspaceName)}}};
}

const Keyspace* FindKeyspace(const Keyspaces& keyspaces, std::string_view name) {
  const auto found = std::ranges::find_if(
      keyspaces, [name](const auto& keyspace) { return keyspace.second.name == name; });
  return found == keyspaces.end() ? nullptr : &found->second;
}

const Keyspace* FindKeyspace(const Keyspaces& keyspaces, std::uint32_t id) {
  const auto found = keyspaces.find(id);
  return found == keyspaces.end() ? nullptr : &found->second;
}

Status CheckKeyspaceName(std::string_view name) {
  if (!name.empty() && name.size() <= kMaxNameBytes && std::ranges::all_of(name, IsNameByte)) {
    return {};
  }
  return Status(Code::kInvalidArgument,
                fmt::format("invalid keyspace name '{}': use 1 to {} letters, digits, '-' and '_'",
                            Printable(name), kMaxNameBytes));
}

bool IsValidTransition(KeyspaceState from, KeyspaceState to) {
  if (from == to) return true;
  switch (from) {
    case KeyspaceState::kEnabled: return to == KeyspaceState::kDisabled;
    case KeyspaceState::kDisabled:
      return to == KeyspaceState::kEnabled || to == KeyspaceState::kArchived;
    case KeyspaceState::kArchived: return to == KeyspaceState::kTombstone;
    case KeyspaceState::kTombstone: return false;
  }
  return false;
}

std::string_view ToString(KeyspaceState state) {
  switch (state) {
    case KeyspaceState::kEnabled: return "ENABLED";
    case KeyspaceState::kDisabled: return "DISABLED";
    case KeyspaceState::kArchived: return "ARCHIVED";
    case KeyspaceState::kTombstone: return "TOMBSTONE";
  }
  return "?";
}

std::string EncodeKeyspaceOutcome(const KeyspaceOutcome& outcome) {
  return codec::EncodeTagged(outcome.kind, outcome.keyspace);
}

Result<KeyspaceOutcome> DecodeKeyspaceOutcome(std::string_view bytes) {
  KeyspaceOutcome outcome;
  if (codec::DecodeFields(bytes, codec::Fixed(outcome.kind), outcome.keyspace)) return outcome;
  return Status(Code::kCorruption, "keyspace: wrong length");
}

KeyspaceOutcome ApplyCreateKeyspace(Keyspaces* keyspaces, std::string_view name,
                                    const std::map<std::string, std::string>& config,
                                    std::uint64_t now_seconds) {
  if (const Keyspace* found = FindKeyspace(*keyspaces, name); found != nullptr) {
    return {.kind = OutcomeKind::kExists, .keyspace = *found};
  }
  const std::uint32_t last = keyspaces->rbegin()->first;
  if (last == codec::kMaxKeyspaceId) return {.kind = OutcomeKind::kNoIdLeft};
  const Keyspace keyspace{.id = last + 1,
                          .name = std::string(name),
                          .created_at = now_seconds,
                          .state_changed_at = now_seconds,
                          .config = config};
  (*keyspaces)[keyspace.id] = keyspace;
  return {.keyspace = keyspace};
}

KeyspaceOutcome ApplyKeyspaceState(Keyspaces* keyspaces, std::uint32_t id, KeyspaceState state,
                                   std::uint64_t now_seconds) {
  const auto found = keyspaces->find(id);
  if (found == keyspaces->end()) return {.kind = OutcomeKind::kNotFound};
  Keyspace& keyspace = found->second;
  if (id == kDefaultKeyspaceId || !IsValidTransition(keyspace.state, state)) {
    return {.kind = OutcomeKind::kRejected, .keyspace = keyspace};
  }
  if (keyspace.state != state) {
    keyspace.state = state;
    keyspace.state_changed_at = now_seconds;
  }
  return {.keyspace = keyspace};
}

}  // namespace rutile::placement
