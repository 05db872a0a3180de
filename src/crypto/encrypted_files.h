#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "crypto/keyring.h"
#include "env/env.h"

namespace rutile::crypto {

// How a file is used, which decides how it is encrypted.
enum class FileUse : std::uint8_t {
  kPlain,        // Not at all.
  kWrittenOnce,  // No place of it gets other bytes than it had.
  kOverwritten,  // Its size is a multiple of FileCipher::kSectorBytes.
  kRecycled,     // Likewise, and what it holds means nothing: it gets the newest key when opened.
};

// The files of `base`, encrypted. Callers do not see the headers. A file without a valid header
// reads as noise, which the checksums of its owner find. `base` and `keyring` outlive the result.
std::unique_ptr<FileSystem> NewEncryptedFiles(FileSystem& base, const Keyring& keyring,
                                              std::function<FileUse(const std::string&)> use_of);

}  // namespace rutile::crypto
