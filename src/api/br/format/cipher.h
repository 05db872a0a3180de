#pragma once

#include <cstddef>
#include <span>
#include <string_view>

#include "base/status.h"

namespace backup {
class CipherInfo;
}  // namespace backup

namespace rutile::br {

// BR encrypts each file as a whole in CTR mode, with the request's key and a random IV per file.
// The functions are thread-safe, and no error contains the key.

inline constexpr std::size_t kCipherIvBytes = 16;

// Returns false if the method is PLAINTEXT or unset.
bool IsEncrypted(const ::backup::CipherInfo& cipher);

// Returns kInvalidArgument if the method is unknown or the key has the wrong length, and
// kUnimplemented if this system's OpenSSL lacks the method.
Status CheckCipher(const ::backup::CipherInfo& cipher);

// Encrypts or decrypts a whole file in place, and does nothing unless IsEncrypted(). It fails like
// CheckCipher(), or if the IV has the wrong length. It cannot detect a wrong key; SstReader does.
Status ApplyCipher(const ::backup::CipherInfo& cipher, std::string_view iv, std::span<char> file);

}  // namespace rutile::br
