#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "codec/keys.h"
#include "engine/kv_engine.h"

namespace rutile::store {

// The stored form of a region's applied position, which is the value of codec::AppliedKey().
std::string EncodeApplied(LogId id);
Result<LogId> DecodeApplied(std::string_view bytes);

// Reads a region's applied position from an engine or one of its snapshots.
template <class Source>
Result<std::optional<LogId>> ReadApplied(const Source& source, RegionId region) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          source.Get(engine::ColumnFamily::kMeta, codec::AppliedKey(region)));
  if (!stored) return std::optional<LogId>();
  RUTILE_ASSIGN_OR_RETURN(const LogId applied, DecodeApplied(*stored));
  return std::optional(applied);
}

}  // namespace rutile::store
