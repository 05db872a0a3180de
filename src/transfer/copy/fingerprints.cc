#include "transfer/copy/fingerprints.h"

#include <algorithm>

#include "codec/crc64.h"
#include "codec/integers.h"

namespace rutile::copy {
namespace {

// This bit of a fingerprint is set if the pair must be present.
constexpr std::uint64_t kRequiredBit = 1;
constexpr std::size_t kFingerprintBytes = sizeof(std::uint64_t);
constexpr std::string_view kFingerprintsHeader = "rutile copy fingerprints 1\n";

}  // namespace

std::uint64_t Fingerprints::Of(const Pair& pair) {
  const std::uint64_t hash = codec::Crc64(pair.value, codec::Crc64(pair.key) + pair.key.size());
  return pair.ttl.seconds == 0 ? hash | kRequiredBit : hash & ~kRequiredBit;
}

void Fingerprints::Add(std::span<const std::uint64_t> fingerprints) {
  for (const std::uint64_t hash : fingerprints) {
    if (hash <= max_hash_) hashes_.push_back(hash);
    if (hashes_.size() >= 2 * capacity_) Compact();
  }
}

void Fingerprints::Add(const Fingerprints& other) {
  max_hash_ = std::min(max_hash_, other.max_hash_);
  Add(other.hashes_);
}

void Fingerprints::AllowAbsence() {
  for (std::uint64_t& hash : hashes_) hash &= ~kRequiredBit;
}

void Fingerprints::Compact() {
  std::ranges::sort(hashes_);
  hashes_.erase(std::ranges::unique(hashes_).begin(), hashes_.end());
  if (hashes_.size() > capacity_) {
    max_hash_ = std::min(max_hash_, hashes_[capacity_ - 1] | kRequiredBit);
  }
  hashes_.erase(std::ranges::upper_bound(hashes_, max_hash_), hashes_.end());
}

std::string Fingerprints::Encode() {
  Compact();
  std::string bytes(kFingerprintsHeader);
  codec::PutFixed64(&bytes, max_hash_);
  for (const std::uint64_t hash : hashes_) codec::PutFixed64(&bytes, hash);
  return bytes;
}

std::optional<Fingerprints> Fingerprints::Decode(std::string_view bytes) {
  if (!bytes.starts_with(kFingerprintsHeader)) return std::nullopt;
  bytes.remove_prefix(kFingerprintsHeader.size());
  if (bytes.empty() || bytes.size() % kFingerprintBytes != 0) return std::nullopt;
  Fingerprints decoded;
  decoded.max_hash_ = codec::DecodeFixed64(bytes.data());
  for (std::size_t at = kFingerprintBytes; at < bytes.size(); at += kFingerprintBytes) {
    decoded.hashes_.push_back(codec::DecodeFixed64(&bytes[at]));
  }
  if (!std::ranges::is_sorted(decoded.hashes_)) return std::nullopt;
  return decoded;
}

std::string Fingerprints::EncodeForLog(std::span<const std::uint64_t> added) const {
  std::string record;
  for (const std::uint64_t hash : added) {
    if (hash <= max_hash_) codec::PutFixed64(&record, hash & ~kRequiredBit);
  }
  if (is_sample()) codec::PutFixed64(&record, max_hash_);  // Only a bound has the lowest bit.
  return record;
}

void Fingerprints::Replay(std::string_view log) {
  for (; log.size() >= kFingerprintBytes; log.remove_prefix(kFingerprintBytes)) {
    const std::uint64_t hash = codec::DecodeFixed64(log.data());
    if ((hash & kRequiredBit) != 0) {
      max_hash_ = std::min(max_hash_, hash);
    } else {
      Add({&hash, 1});
    }
  }
  Compact();
}

bool Fingerprints::Excludes(const Pair& pair) const {
  const std::uint64_t hash = Of(pair);
  return hash <= max_hash_ && !std::ranges::binary_search(hashes_, hash) &&
         !std::ranges::binary_search(hashes_, hash ^ kRequiredBit);
}

bool Fingerprints::Requires(const Pair& pair) const {
  return !hashes_.empty() && std::ranges::binary_search(hashes_, Of(pair) | kRequiredBit);
}

}  // namespace rutile::copy
