#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

// Authenticated encryption with AES-256-GCM. All functions are thread-safe.
namespace rutile::crypto {

inline constexpr std::size_t kNonceBytes = 12;
inline constexpr std::size_t kTagBytes = 16;

// Encrypts or decrypts `bytes` in place. Encryption fills `tag`, and decryption returns false
// unless it matches. REQUIRES: `key` has 32 bytes, `nonce` kNonceBytes, and `tag` kTagBytes.
bool RunGcm(std::string_view key, std::string_view nonce, bool encrypts, std::string* bytes,
            std::string* tag);

// Encrypts one message with its own key, derived from `key`, a random salt and `context`. The
// context is not stored: it binds the message to its purpose, such as a file name.
std::string Seal(std::string_view key, std::string_view context, std::string_view plaintext);
// Returns nullopt unless `sealed` is the unchanged result of Seal() with this key and context.
std::optional<std::string> Unseal(std::string_view key, std::string_view context,
                                  std::string_view sealed);

}  // namespace rutile::crypto
