#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "env/env.h"
#include "transfer/formats/pair_reader.h"

// The output of `tikv-ctl raw-scan`, which has not changed from TiKV 3.0 to 8.5:
//
//   key: "zitem/1", value: "a \"b\"\n\377"
//
//   Total scanned keys: 1
//
// It shows the records of one store's RocksDB. A key that begins with 0x01 is the store's own, and
// one that begins with `z` is data, in an encoding that the dump does not name:
//
//   API V1     The key and the value are the user's.
//   API V1TTL  The value ends with its expiry time, in big-endian Unix seconds. Zero means never.
//   API V2     The key is the memcomparable encoding of `r`, a keyspace id and the user's key,
//              followed by an inverted timestamp. The value ends with an optional expiry time and
//              a byte of flags.
namespace rutile::cmd {

// Returns whether `line` is a record or the summary of such a dump.
bool IsRawScanLine(std::string_view line);

// Opens `path`, or stdin if it is "-". The reader returns the raw pairs that are live according to
// `clock`, which must outlive it. Several dumps may be concatenated. REQUIRES: `dump` is one of
// tikv-ctl's.
Result<std::unique_ptr<PairReader>> OpenRawScanDump(const std::string& path, Dump dump,
                                                    const Clock& clock);

}  // namespace rutile::cmd
