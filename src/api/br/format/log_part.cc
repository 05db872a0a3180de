#include "api/br/format/log_part.h"

#include <algorithm>
#include <cstdint>
#include <span>
#include <utility>

#include "api/br/format/cipher.h"
#include "base/hex.h"
#include "codec/crc64.h"
#include "codec/integers.h"
#include "codec/zstd_frames.h"
#include "crypto/digest.h"
#include "mvcc/keys.h"

namespace rutile::br {
namespace {

std::string DigestOfPart(std::string_view bytes) {
  return FromHex(crypto::Sha256(bytes)).value_or("");
}

Status DecryptPart(const encryptionpb::FileEncryptionInfo& info, ::backup::CipherInfo cipher,
                   std::string* stored) {
  if (info.has_master_key_based()) {
    return Status(Code::kUnimplemented,
                  "it is encrypted under a master key, which Rutile does not support; restore it "
                  "into TiKV, and make a full backup there");
  }
  if (!IsEncrypted(cipher)) {
    return Status(Code::kInvalidArgument, "it is encrypted; give BR the log's method and key");
  }
  cipher.set_cipher_type(info.encryption_method());
  return ApplyCipher(cipher, info.file_iv(), *stored);
}

}  // namespace

LogPartWriter::LogPartWriter() {
  info_.set_type(::backup::Put);
  info_.set_min_ts(UINT64_MAX);
  info_.set_min_begin_ts_in_default_cf(UINT64_MAX);
}

void LogPartWriter::Add(std::string_view key, std::string_view value, mvcc::Timestamp start_ts) {
  if (entries_.empty() || key < info_.start_key()) info_.mutable_start_key()->assign(key);
  if (key > info_.end_key()) info_.mutable_end_key()->assign(key);
  const std::uint64_t timestamp = mvcc::SplitVersionKey(key)->timestamp.value();
  info_.set_min_ts(std::min(info_.min_ts(), timestamp));
  info_.set_max_ts(std::max(info_.max_ts(), timestamp));
  info_.set_min_begin_ts_in_default_cf(
      std::min(info_.min_begin_ts_in_default_cf(), start_ts.value()));
  info_.set_number_of_entries(info_.number_of_entries() + 1);
  info_.set_crc64xor(info_.crc64xor() ^ codec::Crc64(value, codec::Crc64(key)));
  for (const std::string_view field : {key, value}) {
    codec::PutFixed32(&entries_, static_cast<std::uint32_t>(field.size()));
    entries_.append(field);
  }
}

void LogPartWriter::Append(const LogPartWriter& other) {
  const ::backup::DataFileInfo& more = other.info_;
  if (more.start_key() < info_.start_key()) info_.set_start_key(more.start_key());
  if (more.end_key() > info_.end_key()) info_.set_end_key(more.end_key());
  info_.set_min_ts(std::min(info_.min_ts(), more.min_ts()));
  info_.set_max_ts(std::max(info_.max_ts(), more.max_ts()));
  info_.set_min_begin_ts_in_default_cf(
      std::min(info_.min_begin_ts_in_default_cf(), more.min_begin_ts_in_default_cf()));
  info_.set_number_of_entries(info_.number_of_entries() + more.number_of_entries());
  info_.set_crc64xor(info_.crc64xor() ^ more.crc64xor());
  entries_ += other.entries_;
}

Result<::backup::DataFileInfo> LogPartWriter::Finish(bool compresses,
                                                     const ::backup::CipherInfo& cipher,
                                                     std::string* file) {
  const std::string entries = std::move(entries_);
  const std::size_t offset = file->size();
  if (compresses) {
    RUTILE_RETURN_IF_ERROR(codec::AppendZstdFrame(file, entries));
    info_.set_compression_type(::backup::ZSTD);
  } else {
    file->append(entries);
  }
  info_.set_length(entries.size());
  info_.set_sha256(DigestOfPart(entries));
  info_.set_range_offset(offset);
  info_.set_range_length(file->size() - offset);
  if (IsEncrypted(cipher)) {
    encryptionpb::FileEncryptionInfo& encryption = *info_.mutable_file_encryption_info();
    encryption.mutable_plain_text_data_key();
    encryption.set_encryption_method(cipher.cipher_type());
    encryption.set_file_iv(crypto::SecureRandomBytes(kCipherIvBytes));
    RUTILE_RETURN_IF_ERROR(
        ApplyCipher(cipher, encryption.file_iv(), std::span(*file).subspan(offset)));
    encryption.set_checksum(DigestOfPart(std::string_view(*file).substr(offset)));
  }
  return std::move(info_);
}

Result<std::string> OpenLogPart(std::string stored, const import_sstpb::KVMeta& part,
                                const ::backup::CipherInfo& cipher) {
  const bool is_encrypted = part.has_file_encryption_info();
  if (is_encrypted) {
    RUTILE_RETURN_IF_ERROR(DecryptPart(part.file_encryption_info(), cipher, &stored));
  }
  std::string entries;
  bool is_intact = false;
  if (part.compression_type() == ::backup::ZSTD) {
    entries.resize(part.length());
    is_intact = codec::DecompressZstd(stored, entries);
  } else if (part.compression_type() == ::backup::UNKNOWN) {
    entries = std::move(stored);
    is_intact = entries.size() == part.length();
  } else {
    return Status(Code::kUnimplemented, "a log can be compressed only with ZSTD");
  }
  if (is_intact && (part.sha256().empty() || part.sha256() == DigestOfPart(entries))) {
    return entries;
  }
  return Status(Code::kCorruption, is_encrypted ? "it is corrupt, or the encryption key is wrong"
                                                : "it is corrupt: its checksum does not match");
}

Status VisitLogEntries(
    std::string_view entries,
    const std::function<Status(std::string_view key, std::string_view value)>& visit) {
  for (codec::Reader reader(entries); !reader.Done();) {
    const std::string_view key = reader.Raw(reader.Fixed32());
    const std::string_view value = reader.Raw(reader.Fixed32());
    if (!reader.ok()) return Status(Code::kCorruption, "its last entry is truncated");
    RUTILE_RETURN_IF_ERROR(visit(key, value));
  }
  return {};
}

}  // namespace rutile::br
