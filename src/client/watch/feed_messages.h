#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/key_range.h"
#include "base/status.h"
#include "client/watch.h"
#include "proto/cdcpb.pb.h"

// Converts the messages of a change feed to the types of a watch.
namespace rutile::client {

// Converts a committed put or deletion.
Change ToChange(cdcpb::Event::Row row, bool wants_old_value);

// Converts the part of `bulk` that is in `range`, if there is one. Changes up to `resolved_ts` may
// have been delivered, so an earlier one becomes a gap just above it. `resolved_ts` is zero in a
// watch without timestamps.
std::optional<Change> ToChange(const FeedBulkChange& bulk, const KeyRange& range,
                               std::uint64_t resolved_ts);

// Describes the end of a registration. The code is kUnavailable if registering again may help,
// kUnimplemented if the cluster version has no feeds, and otherwise final; see Watch::Next().
Status ToStatus(const cdcpb::Error& error);

}  // namespace rutile::client
