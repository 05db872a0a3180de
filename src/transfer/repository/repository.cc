#include "transfer/repository/repository.h"

#include <fmt/core.h>
#include <google/protobuf/util/json_util.h>
#include <zstd.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "base/diagnostics/log.h"
#include "base/exceptions.h"
#include "client/txn_error.h"
#include "crypto/digest.h"

namespace rutile::backup {
namespace {

// Timestamps in file names are zero-padded to this length, so that the names sort.
constexpr std::size_t kTimestampDigits = 20;
constexpr char kUnfinishedName[] = "unfinished/manifest";
constexpr char kCheckpointName[] = "checkpoint/manifest";
// The encryption context of a manifest is its name. All objects share this context, because their
// checksums already bind them to their manifest.
constexpr char kObjectContext[] = "object";

std::string Padded(std::uint64_t timestamp) {
  return fmt::format("{:0{}}", timestamp, kTimestampDigits);
}

std::string BackupName(std::uint64_t id) { return "backups/" + Padded(id); }
std::string StateName(std::uint64_t timestamp) { return "state/" + Padded(timestamp); }
std::string SegmentName(const Segment& segment) {
  return "archive/" + Padded(segment.until) + "-" + Padded(segment.since);
}

std::string ChecksumLine(std::string_view json) { return "sha256 " + crypto::Sha256(json) + "\n"; }

Result<std::string> ManifestJson(const BackupManifest& manifest) {
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string json;
  if (!google::protobuf::util::MessageToJsonString(manifest, &json, options).ok()) {
    return Status(Code::kInternal, "the manifest cannot be written as JSON");
  }
  return json + '\n';
}

bool IsObjectName(std::string_view name) {
  const std::size_t slash = name.find('/');
  if (slash == std::string_view::npos) return false;
  const std::string_view directory = name.substr(0, slash), file = name.substr(slash + 1);
  return (directory == Repository::kData || directory == Repository::kCommits) &&
         ParseTimestampPrefix(file) &&
         file.find_first_not_of("0123456789abcdef-") == std::string_view::npos;
}

// Decompresses one frame. Memory grows with the output, not with the size that the frame claims.
std::optional<std::string> Decompress(std::string_view frame, std::uint64_t max_bytes) {
  constexpr int kMaxWindowLog = 24;  // PutObject's compression level uses 19.
  constexpr std::size_t kFirstBytes = std::size_t{16} << 20;
  const std::uint64_t size = ::ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (size >= ZSTD_CONTENTSIZE_ERROR || size > max_bytes) return std::nullopt;
  const std::unique_ptr<ZSTD_DCtx, decltype(&::ZSTD_freeDCtx)> context(::ZSTD_createDCtx(),
                                                                       ::ZSTD_freeDCtx);
  RUTILE_CHECK(context != nullptr, "zstd: no memory");
  ::ZSTD_DCtx_setParameter(context.get(), ZSTD_d_windowLogMax, kMaxWindowLog);
  std::string bytes;
  ZSTD_inBuffer in = {.src = frame.data(), .size = frame.size(), .pos = 0};
  ZSTD_outBuffer out = {.dst = nullptr, .size = 0, .pos = 0};
  std::size_t pending = 0;
  do {
    bytes.resize(std::min<std::uint64_t>(size, std::max(kFirstBytes, 2 * bytes.size())));
    out.dst = bytes.data();
    out.size = bytes.size();
    pending = ::ZSTD_decompressStream(context.get(), &out, &in);
    if (::ZSTD_isError(pending) != 0) return std::nullopt;
  } while (pending != 0 && out.pos == out.size && out.size < size);
  if (pending != 0 || in.pos != in.size || out.pos != size) return std::nullopt;
  return bytes;
}

}  // namespace

std::optional<std::uint64_t> ParseTimestampPrefix(std::string_view name) {
  if (name.size() < kTimestampDigits) return std::nullopt;
  std::uint64_t timestamp = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + kTimestampDigits, timestamp);
  if (error != std::errc() || end != name.data() + kTimestampDigits) return std::nullopt;
  return timestamp;
}

std::string FormatTimestamp(std::uint64_t timestamp) {
  return FormatUtcTime(client::PhysicalMillis(client::Timestamp(timestamp)));
}

std::vector<Segment> ContiguousSegmentsFrom(std::uint64_t timestamp,
                                            const std::vector<Segment>& all) {
  std::vector<Segment> chain;
  for (const Segment& segment : all) {
    if (segment.until <= timestamp || segment.since > timestamp) continue;
    chain.push_back(segment);
    timestamp = segment.until;
  }
  return chain;
}

Result<std::vector<std::uint64_t>> Repository::Backups() { return ListTimestamps(kBackups); }
Result<std::vector<std::uint64_t>> Repository::States() { return ListTimestamps(kStates); }

Result<std::vector<std::uint64_t>> Repository::ListTimestamps(const char* directory) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage_->List(directory));
  std::vector<std::uint64_t> ids;
  for (const std::string& name : names) {
    if (const auto id = ParseTimestampPrefix(name); id && name.size() == kTimestampDigits)
      ids.push_back(*id);
  }
  return ids;
}

Result<std::vector<Segment>> Repository::Segments() {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage_->List(kLogSegments));
  std::vector<Segment> segments;
  for (const std::string& name : names) {
    if (name.size() != 2 * kTimestampDigits + 1) continue;
    const auto until = ParseTimestampPrefix(name),
               since = ParseTimestampPrefix(name.substr(kTimestampDigits + 1));
    if (until && since) segments.push_back({.since = *since, .until = *until});
  }
  return segments;
}

Result<BackupManifest> Repository::LoadBackup(std::uint64_t id) {
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest, Load(BackupName(id)));
  if (manifest.timestamp() == id && manifest.since() == 0) return manifest;
  return Damaged(BackupName(id), "contains a manifest that does not match its file name");
}
Status Repository::RemoveBackup(std::uint64_t id) { return storage_->Remove(BackupName(id)); }

Result<BackupManifest> Repository::LoadSegment(const Segment& segment) {
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest, Load(SegmentName(segment)));
  if (manifest.timestamp() == segment.until && manifest.since() == segment.since) return manifest;
  return Damaged(SegmentName(segment), "contains a manifest that does not match its file name");
}
Status Repository::RemoveSegment(const Segment& segment) {
  return storage_->Remove(SegmentName(segment));
}

Status Repository::Save(const BackupManifest& manifest) {
  return SaveAs(manifest.since() == 0
                    ? BackupName(manifest.timestamp())
                    : SegmentName({.since = manifest.since(), .until = manifest.timestamp()}),
                manifest);
}

Result<ClusterState> Repository::LoadState(std::uint64_t timestamp) {
  Result<BackupManifest> manifest = Load(StateName(timestamp));
  if (manifest.status().code() == Code::kNotFound)
    return Damaged(StateName(timestamp), "is missing");
  RUTILE_RETURN_IF_ERROR(manifest.status());
  return std::move(*manifest.value().mutable_state());
}

Status Repository::SaveState(std::uint64_t timestamp, const ClusterState& state) {
  BackupManifest manifest;
  manifest.set_format(kFormat);
  manifest.set_timestamp(timestamp);
  *manifest.mutable_state() = state;
  return SaveAs(StateName(timestamp), manifest);
}

Result<std::optional<BackupManifest>> Repository::LoadUnfinished() {
  Result<BackupManifest> manifest = Load(kUnfinishedName);
  if (manifest.ok()) return std::optional(std::move(manifest).value());
  const Code code = manifest.status().code();
  // A damaged manifest is ignored, because losing it only means that work is repeated.
  if (code == Code::kNotFound || code == Code::kCorruption) return std::optional<BackupManifest>();
  return manifest.status();
}
Status Repository::SaveUnfinished(const BackupManifest& manifest) {
  Status saved = SaveAs(kUnfinishedName, manifest);
  return external::IsRefusal(saved) && storage_->Get(kUnfinishedName).ok() ? Status()
                                                                           : std::move(saved);
}
Status Repository::RemoveUnfinished() {
  Status removed = storage_->Remove(kUnfinishedName);
  return external::IsRefusal(removed) ? Status() : std::move(removed);
}

Result<BackupManifest> Repository::LoadCheckpoint() {
  Result<BackupManifest> manifest = Load(kCheckpointName);
  if (manifest.status().code() == Code::kNotFound) return BackupManifest();
  return manifest;
}
Status Repository::SaveCheckpoint(const BackupManifest& checkpoint) {
  return SaveAs(kCheckpointName, checkpoint);
}
Status Repository::RemoveCheckpoint() { return storage_->Remove(kCheckpointName); }

Status Repository::Damaged(const std::string& name, const std::string& what) const {
  return Status(Code::kCorruption, storage_->location() + "/" + name + " " + what);
}

Result<BackupManifest> Repository::Load(const std::string& name) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, storage_->Get(name));
  const std::string json = bytes.substr(bytes.find('\n') + 1);
  if (bytes != ChecksumLine(json) + json) return Damaged(name, "does not match its checksum");
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest, Parse(name, json));
  const bool is_encrypted = manifest.format() == kEncryptedFormat;
  if (is_encrypted != cipher_.has_value()) {
    return Status(Code::kFailedPrecondition,
                  storage_->location() + "/" + name +
                      (is_encrypted ? " is encrypted; give its key with --encryption-key-file"
                                    : " is not encrypted; leave out --encryption-key-file, or "
                                      "use a new location for encrypted backups"));
  }
  if (!is_encrypted) return manifest;
  RUTILE_ASSIGN_OR_RETURN(const std::string inner, Decrypt(name, name, manifest.encrypted()));
  return Parse(name, inner);
}

Result<std::string> Repository::Decrypt(const std::string& name, std::string_view context,
                                        std::string_view bytes) const {
  Result<std::string> plaintext = cipher_->Decrypt(context, bytes);
  if (plaintext.ok()) return plaintext;
  return plaintext.status().WithMessage(storage_->location() + "/" + name + " " +
                                        std::string(plaintext.status().message()));
}

Result<BackupManifest> Repository::Parse(const std::string& name, const std::string& json) const {
  BackupManifest manifest;
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  bool is_parsed = false;
  RUTILE_RETURN_IF_ERROR(
      CatchExceptions("parsing a manifest", [&] {
        is_parsed = google::protobuf::util::JsonStringToMessage(json, &manifest, options).ok();
      }).WithContext(name));
  if (!is_parsed) return Damaged(name, "is not a valid manifest");
  if (manifest.format() <= kFeedFormat) return manifest;
  return Status(Code::kFailedPrecondition,
                fmt::format("{}/{} has format {}; use the version of rutile that wrote it",
                            storage_->location(), name, manifest.format()));
}

Status Repository::SaveAs(const std::string& name, const BackupManifest& manifest) {
  BackupManifest envelope;
  if (cipher_) {
    BackupManifest inner = manifest;
    inner.set_key_id(cipher_->key_id());
    RUTILE_ASSIGN_OR_RETURN(const std::string plaintext, ManifestJson(inner));
    envelope.set_format(kEncryptedFormat);
    envelope.set_encrypted(cipher_->Encrypt(name, plaintext));
  }
  RUTILE_ASSIGN_OR_RETURN(const std::string json, ManifestJson(cipher_ ? envelope : manifest));
  return Put(name, ChecksumLine(json) + json);
}

Status Repository::Put(const std::string& name, std::string_view bytes) {
  Status put = storage_->Put(name, bytes);
  if (!external::IsRefusal(put)) return put;
  // An attempt whose response was lost, or an interrupted run, may have written it.
  const Result<std::string> stored = storage_->Get(name);
  return stored.ok() && stored.value() == bytes ? Status() : std::move(put);
}

Result<BackupObject> Repository::PutObject(const char* directory, std::uint64_t timestamp,
                                           std::string_view bytes) {
  std::string packed(::ZSTD_compressBound(bytes.size()), '\0');
  const std::size_t size =
      ::ZSTD_compress(packed.data(), packed.size(), bytes.data(), bytes.size(), /*level=*/1);
  if (::ZSTD_isError(size) != 0) return Status(Code::kInternal, ::ZSTD_getErrorName(size));
  packed.resize(size);
  if (cipher_) packed = cipher_->Encrypt(kObjectContext, packed);
  BackupObject object;
  object.set_sha256(crypto::Sha256(packed));
  object.set_name(directory + ("/" + Padded(timestamp)) + "-" + object.sha256().substr(0, 32));
  object.set_bytes(packed.size());
  RUTILE_RETURN_IF_ERROR(Put(object.name(), packed));
  return object;
}

Result<std::string> Repository::GetStored(const BackupObject& object) {
  const std::string& name = object.name();
  if (!IsObjectName(name)) return Damaged(name, "is named by a manifest, but is not a backup file");
  Result<std::string> stored = storage_->Get(name);
  const Status status = stored.status();
  if (status.code() == Code::kNotFound) return Damaged(name, "is missing");
  if (status.code() == Code::kIoError) return Status(Code::kCorruption, status.message());
  if (!status.ok() || crypto::Sha256(stored.value()) == object.sha256()) return stored;
  return Damaged(name, "does not match its checksum");
}

Result<std::string> Repository::GetObject(const BackupObject& object, std::uint64_t max_bytes) {
  constexpr std::uint64_t kMaxObjectBytes = std::uint64_t{4} << 30;
  const std::string& name = object.name();
  RUTILE_ASSIGN_OR_RETURN(std::string packed, GetStored(object));
  if (cipher_) {
    RUTILE_ASSIGN_OR_RETURN(packed, Decrypt(name, kObjectContext, packed));
  }
  std::optional<std::string> bytes = Decompress(packed, std::min(max_bytes, kMaxObjectBytes));
  if (!bytes) return Damaged(name, "does not decompress");
  return *std::move(bytes);
}

}  // namespace rutile::backup
