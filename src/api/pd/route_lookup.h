#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "placement/cluster/region_directory.h"
#include "rpc/dispatch/connection_flags.h"

namespace rutile::rpc {

// Records that a connection has requested timestamps, as only transactional clients do with API V1.
// `flags` may be null.
void RecordTimestampRequest(ConnectionFlags* flags);

// Counts a lookup whose answer may be stale, at a node that knows no placement leader, and returns
// whether to reject it.
//
// The node may be cut off, and then its routes stay stale. PD's clients look for another member
// only after a failed call, so every fourth such lookup of a connection fails. The others are
// answered, because raw keys stay available if only placement has lost its quorum. Rutile's own
// client checks the leader by itself, and is never rejected. `flags` may be null.
bool RejectsLookupWithoutLeader(ConnectionFlags* flags, std::string_view caller_id);

// Answers the region lookups of one request with the boundaries that its client understands: exact
// ones for a raw client, and rounded ones for a transactional client (see codec/boundaries.h).
//
// A request does not state its client's kind. Transactional clients look up only encoded keys, so
// any other key gets exact boundaries, and marks its connection as raw. An encoded key gets rounded
// boundaries, unless the connection is marked as raw and has requested no timestamps. That case is
// a raw scan that continues at an encoded boundary. In a cluster without transactional keys, only a
// connection that has requested timestamps gets rounded boundaries.
//
// Thread-safe. The directory and the flags must outlive it.
class RouteLookup {
 public:
  // `flags` may be null, and then each lookup is judged by its key alone.
  RouteLookup(const placement::RegionDirectory& directory, ConnectionFlags* flags,
              std::string_view caller_id, bool has_transactional_keys);

  // These are the lookups of placement::RouteTable. With rounded boundaries, they omit the regions
  // in which no transactional key can lie. A lookup by id gets rounded boundaries for an alias,
  // and on a connection that has requested timestamps and is not marked as raw.
  std::optional<placement::Route> Find(std::string_view key) const;
  std::optional<placement::Route> FindBefore(std::string_view key) const;
  std::optional<placement::Route> FindById(std::uint64_t id) const;
  std::vector<placement::Route> Scan(const std::string& start, std::string_view end,
                                     std::size_t limit) const;

 private:
  // Returns whether a lookup of `key` gets rounded boundaries, and updates the connection's flags.
  bool IsRounded(std::string_view key) const;

  const placement::RegionDirectory& directory_;
  ConnectionFlags* const flags_;
  const bool wants_exact_;
  const bool has_transactional_keys_;
};

}  // namespace rutile::rpc
