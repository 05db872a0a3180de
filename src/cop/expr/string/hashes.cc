// The functions that summarize bytes: MD5, SHA1, SHA2, CRC32 and UNCOMPRESSED_LENGTH.
#include <fmt/core.h>
#include <zlib.h>

#include <cstdint>

#include "codec/integers.h"
#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"
#include "cop/expr/string/variadic.h"
#include "crypto/digest.h"

namespace rutile::cop {
namespace {

using crypto::HashAlgorithm;

// The base of the functions that return a digest of their first argument in hexadecimal.
class HexDigest : public Variadic<StringRef> {
 public:
  using Variadic::Variadic;

 protected:
  std::optional<StringRef> DigestOf(HashAlgorithm algorithm, ArgumentRow row) {
    const std::optional<StringRef> bytes = row.Get<StringRef>(0);
    if (!bytes || !context().CheckTimeAfter(bytes->size())) return std::nullopt;
    const Result<std::string_view> digest = hasher_.Digest(algorithm, *bytes);
    if (digest.ok()) return EncodeHex(context(), digest.value(), kLowercaseHexDigits);
    context().Abort(Status(digest.status().code(),
                           fmt::format("{}; enable it in OpenSSL's configuration, or add the "
                                       "function to TiDB's mysql.expr_pushdown_blacklist",
                                       digest.status().message())));
    return std::nullopt;
  }

 private:
  crypto::Hasher hasher_;
};

// Implements MD5 and SHA1.
template <HashAlgorithm kAlgorithm>
class FixedDigest final : public HexDigest {
 public:
  using HexDigest::HexDigest;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count == 1 ? std::optional(EvalType::kString) : std::nullopt;
  }

 private:
  std::optional<StringRef> ComputeRow(ArgumentRow row) override {
    return DigestOf(kAlgorithm, row);
  }
};

// Implements SHA2, whose second argument is the size of the digest in bits.
class Sha2Digest final : public HexDigest {
 public:
  using HexDigest::HexDigest;
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    if (count != 2) return std::nullopt;
    return index == 0 ? EvalType::kString : EvalType::kInt;
  }

 private:
  std::optional<StringRef> ComputeRow(ArgumentRow row) override {
    const std::optional<Int> bits = row.Get<Int>(1);
    if (!bits || !row.Get<StringRef>(0)) return std::nullopt;
    switch (*bits) {
      case 224: return DigestOf(HashAlgorithm::kSha224, row);
      case 0:
      case 256: return DigestOf(HashAlgorithm::kSha256, row);
      case 384: return DigestOf(HashAlgorithm::kSha384, row);
      case 512: return DigestOf(HashAlgorithm::kSha512, row);
      default:
        context().Warn({.code = 1583,
                        .message = "Incorrect parameters in the call to native function 'sha2'"});
        return std::nullopt;
    }
  }
};

std::optional<Int> Crc32Of(const Function& /*call*/, const StringRef& bytes) {
  return static_cast<Int>(::crc32_z(0, crypto::AsUnsigned(bytes), bytes.size()));
}

// The result of COMPRESS is empty, or the original length followed by a zlib stream.
std::optional<Int> UncompressedLengthOf(const Function& call, const StringRef& compressed) {
  if (compressed.size() > sizeof(std::uint32_t)) return codec::DecodeFixed32(compressed.data());
  if (!compressed.empty()) {
    call.context().Warn({.code = 1259, .message = "ZLIB: Input data corrupted"});
  }
  return 0;
}

}  // namespace

void AddHashes(Signatures* all) {
  all->Add<FixedDigest<HashAlgorithm::kMd5>>(tipb::MD5, "md5");
  all->Add<FixedDigest<HashAlgorithm::kSha1>>(tipb::SHA1, "sha1");
  all->Add<Sha2Digest>(tipb::SHA2, "sha2");
  all->Add<Strict<Crc32Of>>(tipb::CRC32, "crc32");
  all->Add<Strict<UncompressedLengthOf>>(tipb::UncompressedLength, "uncompressed_length");
}

}  // namespace rutile::cop
