#pragma once

#include <cstddef>
#include <string>

#include "base/status.h"
#include "env/env.h"

namespace rutile::crypto {

// Repairs the write-once encrypted files in `directory`, and returns how many needed it.
//
// Earlier releases appended a second encryption header to each SST that they ingested, so RocksDB
// could not find the SST's footer any more. The bytes before that header are intact, so truncating
// it restores the file. Ciphertext cannot be mistaken for a header, which has a magic string and a
// checksum. The repair is idempotent and safe to interrupt.
//
// `disk` is the file system below the encryption. No file in `directory` may be open.
Result<std::size_t> TruncateStrayHeaders(FileSystem& disk, const std::string& directory);

}  // namespace rutile::crypto
