#include "api/br/backup/piece_writer.h"

#include <fmt/core.h>

#include <utility>

#include "api/br/format/cipher.h"
#include "codec/api_version.h"
#include "codec/crc64.h"
#include "crypto/digest.h"

namespace rutile::br {
namespace {

// Rutile's raw keys have no versions. They get the lowest timestamp that TiKV accepts, like the
// keys that TiKV itself converts to API V2.
constexpr std::uint64_t kRawBackupTimestamp = 1;

std::string DefaultRawKeyspace() { return codec::KeyspacePrefix(codec::KeyMode::kRaw, 0); }

KeyRange InDefaultRawKeyspace(const KeyRange& keys) {
  return {.lower = DefaultRawKeyspace() + keys.lower,
          .upper = keys.upper.empty() ? codec::KeyspaceEnd(codec::KeyMode::kRaw, 0)
                                      : DefaultRawKeyspace() + keys.upper};
}

SstContent RawSstContent(RawFormat format) {
  if (format == RawFormat::kV1) return SstContent::kDefault;
  return format == RawFormat::kV1Ttl ? SstContent::kRawV1Ttl : SstContent::kRawV2;
}

}  // namespace

void PieceWriter::Sst::Count(std::string_view user_key, std::string_view value) {
  crc64_xor ^= codec::Crc64(value, codec::Crc64(user_key));
  ++pairs;
  bytes += user_key.size() + value.size();
}

bool PieceWriter::IsIncompressible() const {
  std::uint64_t stored = 0;
  for (const Sst* sst : {&values_, &writes_}) {
    if (sst->writer != nullptr) stored += sst->writer->file_bytes();
  }
  return stored > data_bytes_ / 10 * 9;
}

Status PieceWriter::Put(Sst& sst, SstContent content, std::string_view key,
                        std::string_view value) {
  if (sst.writer == nullptr) {
    int level = spec_.compression_level;
    // At a negative level, ZSTD only looks for long repetitions, and skips most positions.
    if (level == 0 && spec_.compression == SstCompression::kZstd) {
      level = expects_incompressible_ ? -20 : 1;
    }
    const SstOptions options{
        .content = content, .compression = spec_.compression, .compression_level = level};
    RUTILE_ASSIGN_OR_RETURN(sst.writer, SstWriter::Create(options));
  }
  data_bytes_ += key.size() + value.size();
  return sst.writer->Put(key, value);
}

Status PieceWriter::PutWrite(std::string_view write_key, const WriteView& write) {
  value_.clear();
  AppendTikvWrite(&value_, write);
  return Put(writes_, SstContent::kWrite, write_key, value_);
}

Status PieceWriter::AddVersion(std::string_view user_key, std::string_view write_key,
                               const WriteView& write) {
  writes_.Count(user_key, write.short_value.value_or(std::string_view()));
  return PutWrite(write_key, write);
}

Status PieceWriter::AddLongVersion(std::string_view user_key, std::string_view write_key,
                                   const WriteView& write, std::string_view value_key,
                                   std::string_view value) {
  values_.Count(user_key, value);
  RUTILE_RETURN_IF_ERROR(Put(values_, SstContent::kDefault, value_key, value));
  return PutWrite(write_key, write);
}

Status PieceWriter::AddRaw(std::string_view key, std::string_view value, std::uint64_t expires_at) {
  const RawFormat format = spec_.raw.value_or(RawFormat::kV1);
  if (format == RawFormat::kV1 && expires_at != 0) {
    return Status(Code::kFailedPrecondition,
                  "a raw key has a TTL, which a backup in API V1 would lose; use "
                  "--dst-api-version v1ttl with TiKV-BR. An older `br backup raw` has no such flag "
                  "and cannot keep TTLs; use a newer BR or `rutile backup create`");
  }
  if (spec_.adds_keyspace()) key = user_key_.assign(DefaultRawKeyspace()).append(key);
  const RawRecord record{.key = key,
                         .value = value,
                         .expires_at = expires_at,
                         .timestamp = format == RawFormat::kV2 ? kRawBackupTimestamp : 0};
  key_.clear();
  value_.clear();
  AppendTikvRawKey(&key_, format, record);
  RUTILE_RETURN_IF_ERROR(AppendTikvRawValue(&value_, format, record));
  values_.Count(key, value);
  return Put(values_, RawSstContent(format), key_, value_);
}

Status PieceWriter::UploadSst(Sst& sst, external::Storage& storage, ::backup::File* file) const {
  RUTILE_ASSIGN_OR_RETURN(std::string bytes, sst.writer->Finish());
  sst.writer.reset();
  // Like TiKV, this gives an IV even to a file that is not encrypted.
  file->set_cipher_iv(crypto::SecureRandomBytes(kCipherIvBytes));
  RUTILE_RETURN_IF_ERROR(ApplyCipher(spec_.cipher, file->cipher_iv(), bytes));
  crypto::Hasher hasher;
  RUTILE_ASSIGN_OR_RETURN(const std::string_view digest,
                          hasher.Digest(crypto::HashAlgorithm::kSha256, bytes));
  file->set_sha256(std::string(digest));
  file->set_size(bytes.size());
  file->set_crc64xor(sst.crc64_xor);
  file->set_total_kvs(sst.pairs);
  file->set_total_bytes(sst.bytes);
  return storage.Put(file->name(), bytes);
}

Result<::backup::BackupResponse> PieceWriter::Upload(const KeyRange& keys, const std::string& stem,
                                                     external::Storage& storage) {
  ::backup::BackupResponse response;
  response.set_start_key(keys.lower);
  response.set_end_key(keys.upper);
  response.set_api_version(spec_.file_api());
  const KeyRange file_keys = spec_.adds_keyspace() ? InDefaultRawKeyspace(keys) : keys;
  for (const auto& [sst, family] : {std::pair(&values_, "default"), std::pair(&writes_, "write")}) {
    if (sst->writer == nullptr) continue;
    ::backup::File* file = response.add_files();
    file->set_name(fmt::format("{}_{}.sst", stem, family));
    file->set_cf(family);
    file->set_start_key(file_keys.lower);
    file->set_end_key(file_keys.upper);
    file->set_start_version(spec_.since.value());
    file->set_end_version(spec_.view.at.value());
    RUTILE_RETURN_IF_ERROR(UploadSst(*sst, storage, file));
  }
  return response;
}

}  // namespace rutile::br
