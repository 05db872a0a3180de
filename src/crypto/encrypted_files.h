#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "crypto/keyring.h"
#include "env/env.h"

namespace rutile::crypto {

// The write pattern of a file, which determines its cipher mode.
enum class FileUse : std::uint8_t {
  kPlain,        // Not encrypted.
  kWrittenOnce,  // AES-CTR. No offset is ever rewritten with different bytes.
  kOverwritten,  // AES-XTS. The size is a multiple of FileCipher::kSectorBytes.
  // Like kOverwritten, but the existing contents do not matter, so the file switches to the newest
  // data key when it is opened.
  kRecycled,
};

// Returns a file system that transparently encrypts the files of `base`. `use_of` maps a path to
// its write pattern. Offsets and sizes exclude the encryption header. A file without a valid header
// reads as random bytes, which the checksums of the file's own format detect. `base` and `keyring`
// must outlive the result.
std::unique_ptr<FileSystem> NewEncryptedFiles(FileSystem& base, const Keyring& keyring,
                                              std::function<FileUse(const std::string&)> use_of);

// Encrypts an empty, write-once file with a random key that is never stored.
std::unique_ptr<File> EncryptTemporaryFile(std::unique_ptr<File> file);

}  // namespace rutile::crypto
