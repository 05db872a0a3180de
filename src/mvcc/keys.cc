#include "mvcc/keys.h"

#include "codec/keys.h"
#include "codec/memcomparable.h"

namespace rutile::mvcc {
namespace {

// Returns the codec::DataKey() of the encoded key, with capacity for `spare` more bytes.
std::string LockKeyWithCapacity(std::string_view user_key, std::size_t spare) {
  std::string key = codec::EncodeMemcomparableWithMargins(user_key, 1, spare);
  key.front() = static_cast<char>(codec::RawCf::kDefault);
  key.resize(key.size() - spare);
  return key;
}

}  // namespace

std::string LockKey(std::string_view user_key) { return LockKeyWithCapacity(user_key, 0); }

std::string VersionKey(std::string_view user_key, Timestamp timestamp) {
  std::string key = LockKeyWithCapacity(user_key, engine::kVersionBytes);
  AppendVersion(&key, timestamp);
  return key;
}

std::string VersionOfLockKey(std::string_view lock_key, Timestamp timestamp) {
  std::string key;
  key.reserve(lock_key.size() + engine::kVersionBytes);
  key.append(lock_key);
  AppendVersion(&key, timestamp);
  return key;
}

void AppendVersion(std::string* lock_key, Timestamp timestamp) {
  // The timestamp is inverted so that newer versions sort first.
  codec::PutBigEndian64(lock_key, ~timestamp.value());
}

std::string EndOfVersions(std::string_view lock_key) {
  std::string key = VersionOfLockKey(lock_key, Timestamp());
  key.push_back('\0');
  return key;
}

Result<std::string> UserKeyOf(std::string_view lock_key) {
  std::string_view encoded = codec::UserKey(lock_key);
  std::optional<std::string> user_key = codec::DecodeMemcomparable(&encoded);
  if (!user_key || !encoded.empty()) {
    return Status(Code::kCorruption, "an MVCC record's key is not a valid encoded key");
  }
  return *std::move(user_key);
}

}  // namespace rutile::mvcc
