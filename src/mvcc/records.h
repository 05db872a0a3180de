#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// These encode and decode the stored records. See docs/internals/formats/mvcc.md. Decoding returns
// kCorruption for malformed bytes, and kFailedPrecondition for a field that only a newer version
// knows.
std::string EncodeLock(const Lock& lock);
Result<Lock> DecodeLock(std::string_view bytes);
std::string EncodeWrite(const Write& write);
Result<Write> DecodeWrite(std::string_view bytes);
// A fast path that returns the value of a plain put with a short value, without copying. Returns
// nullopt for any other record, which needs DecodeWrite().
std::optional<std::string_view> ShortValueOf(std::string_view write);
// Returns whether the record is a plain put whose value is in the default CF.
bool IsPutOfLongValue(std::string_view write);
// Returns the start_ts of a record. REQUIRES: IsPutOfLongValue(write).
Timestamp StartTsOfPut(std::string_view write);

}  // namespace rutile::mvcc
