#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/status.h"
#include "codec/integers.h"

namespace rutile::placement {

// A named partition of the keys in a cluster with API V2, like PD's KeyspaceMeta. It is never
// deleted and its id is never reused, because a new owner would see the old one's keys.
struct Keyspace {
  // PD's keyspace states. They are advisory for clients: stores serve a keyspace in any state.
  enum class State : std::uint8_t { kEnabled = 0, kDisabled = 1, kArchived = 2, kTombstone = 3 };

  std::uint32_t id = 0;
  std::string name = {};
  State state = State::kEnabled;
  std::uint64_t created_at = 0;  // Both times are in seconds since the Unix epoch.
  std::uint64_t state_changed_at = 0;
  // Settings for clients. Placement interprets only `gc_management_type`; see keyspace_gc.h.
  std::map<std::string, std::string> config = {};

  friend bool operator==(const Keyspace&, const Keyspace&) = default;
};

// The default keyspace always exists, and its state cannot be changed.
inline constexpr std::uint32_t kDefaultKeyspaceId = 0;
inline constexpr std::string_view kDefaultKeyspaceName = "DEFAULT";

using Keyspaces = std::map<std::uint32_t, Keyspace>;
// Returns the initial keyspaces, which consist of the default one.
Keyspaces NewKeyspaces();
// These return null if there is no such keyspace.
const Keyspace* FindKeyspace(const Keyspaces& keyspaces, std::string_view name);
const Keyspace* FindKeyspace(const Keyspaces& keyspaces, std::uint32_t id);

// Checks that `name` consists of 1 to 20 letters, digits, '-' and '_'.
Status CheckKeyspaceName(std::string_view name);
// Returns whether a keyspace may change from one state to the other. The states advance one step at
// a time, from enabled to disabled, archived and tombstone. Only disabling can be undone.
bool IsValidTransition(Keyspace::State from, Keyspace::State to);

std::string_view ToString(Keyspace::State state);

// The result of a keyspace command. Only kDone changes the state.
struct KeyspaceOutcome {
  enum class Kind : std::uint8_t {
    kDone = 0,  // `keyspace` is the record after the command.
    kExists = 1,
    kNotFound = 2,
    kRejected = 3,  // The transition is not allowed. `keyspace` is the unchanged record.
    kNoIdLeft = 4,
  };
  Kind kind = Kind::kDone;
  Keyspace keyspace = {};

  friend bool operator==(const KeyspaceOutcome&, const KeyspaceOutcome&) = default;
};

std::string EncodeKeyspaceOutcome(const KeyspaceOutcome& outcome);
Result<KeyspaceOutcome> DecodeKeyspaceOutcome(std::string_view bytes);

// These apply the keyspace commands. `now_seconds` comes from the proposer, because the state
// machine must not read a clock.
KeyspaceOutcome ApplyCreateKeyspace(Keyspaces* keyspaces, std::string_view name,
                                    const std::map<std::string, std::string>& config,
                                    std::uint64_t now_seconds);
KeyspaceOutcome ApplyKeyspaceState(Keyspaces* keyspaces, std::uint32_t id, Keyspace::State state,
                                   std::uint64_t now_seconds);

}  // namespace rutile::placement
