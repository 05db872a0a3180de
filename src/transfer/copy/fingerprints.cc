#include "transfer/copy/fingerprints.h"

#include <fmt/core.h>

#include <algorithm>

#include "codec/crc64.h"
#include "codec/integers.h"

namespace rutile::copy {
namespace {

// This bit of a fingerprint is set if the pair must be present.
constexpr std::uint64_t kRequiredBit = 1;
constexpr std::size_t kFingerprintBytes = sizeof(std::uint64_t);

std::string FingerprintsHeader(std::string_view state) {
  return fmt::format("rutile copy fingerprints 1 {:016x}\n", codec::Crc64(state));
}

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

std::string Fingerprints::Encode(std::string_view state) {
  Compact();
  std::string bytes = FingerprintsHeader(state);
  codec::PutFixed64(&bytes, max_hash_);
  for (const std::uint64_t hash : hashes_) codec::PutFixed64(&bytes, hash);
  return bytes;
}

std::optional<Fingerprints> Fingerprints::Decode(std::string_view bytes, std::string_view state) {
  const std::string header = FingerprintsHeader(state);
  if (!bytes.starts_with(header)) return std::nullopt;
  bytes.remove_prefix(header.size());
  if (bytes.empty() || bytes.size() % kFingerprintBytes != 0) return std::nullopt;
  Fingerprints decoded;
  decoded.max_hash_ = codec::DecodeFixed64(bytes.data());
  for (std::size_t at = kFingerprintBytes; at < bytes.size(); at += kFingerprintBytes) {
    decoded.hashes_.push_back(codec::DecodeFixed64(&bytes[at]));
  }
  if (!std::ranges::is_sorted(decoded.hashes_)) return std::nullopt;
  return decoded;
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
