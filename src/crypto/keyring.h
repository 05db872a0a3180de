#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/status.h"
#include "crypto/file_cipher.h"
#include "env/env.h"

namespace rutile::crypto {

// The operator's master keys, 32 bytes each. The first is the one to encrypt with. The others only
// decrypt a keyring that has not been rotated yet.
using MasterKeys = std::vector<std::string>;
// Parses one key per line, as 64 hexadecimal digits. Skips empty lines and lines that begin with
// '#'.
Result<MasterKeys> ParseMasterKeys(std::string_view text);

// The data keys of one directory. They are stored there in the file KEYS, encrypted with a master
// key. Each encrypted file begins with a header that holds a data key's id and a salt. See
// docs/internals/formats/encryption.md.
//
// Thread-safe, except that calls of Rotate() must not overlap.
class Keyring {
 public:
  static constexpr const char* kFileName = "KEYS";
  // The size of the header of each encrypted file. It is a whole page to keep the contents aligned.
  static constexpr std::size_t kHeaderBytes = 4096;

  // Generates the first data key of a directory and saves it.
  static Result<std::unique_ptr<Keyring>> Create(FileSystem& files, const MasterKeys& masters);
  // Loads the keyring without modifying it. Returns kFailedPrecondition if none of `masters`
  // decrypts it.
  static Result<std::unique_ptr<Keyring>> Open(FileSystem& files, const MasterKeys& masters);

  // Switches to the first of `masters`, unless it is already in use, and returns whether it did. A
  // switch adds a data key for new files and re-encrypts all data keys, after which no other master
  // key is needed.
  //
  // Returns kFailedPrecondition and changes nothing if `masters` lacks the master key in use. The
  // operator has then more likely overwritten that key by mistake than rotated it, so a saved copy
  // of it must still decrypt the keyring.
  Result<bool> Rotate(FileSystem& files, const MasterKeys& masters);
  // Returns whether `masters` contain the key in use. Must not run concurrently with Rotate().
  bool ContainsCurrentMasterKey(const MasterKeys& masters) const;
  // Writes the keys to their file again. Must not run concurrently with Rotate().
  Status Save(FileSystem& files) const;

  // Returns the header for a new file: the newest data key's id and a fresh salt.
  std::string NewHeader() const;
  // Returns the cipher of the file that has this header, or nullopt if the header is invalid, as
  // after a crash before the file's first sync. Returns kCorruption if the data key is unknown.
  Result<std::optional<FileCipher>> CipherOf(std::string_view header) const;
  // Returns whether `bytes` begin with an intact file header.
  static bool IsHeader(std::string_view bytes);
  // Returns whether the header refers to the newest data key.
  bool IsCurrent(std::string_view header) const;

 private:
  Keyring() = default;

  std::string master_;  // The master key in use.
  mutable Mutex mutex_;
  std::vector<std::string> keys_ GUARDED_BY(mutex_);  // The data keys, indexed by id.
};

}  // namespace rutile::crypto
