#include "api/br/restore/file_contents.h"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "mvcc/keys.h"
#include "mvcc/types.h"

namespace rutile::br {
namespace {

// Returns the user key if `key` is a stored key with a timestamp.
std::optional<std::string> UserKeyOfVersion(std::string_view key) {
  if (!key.starts_with(codec::kDataPrefix)) return std::nullopt;
  key.remove_prefix(1);
  std::optional<std::string> decoded = codec::DecodeMemcomparable(&key);
  return key.size() == engine::kVersionBytes ? decoded : std::nullopt;
}

// Returns whether a pair with a versioned key has the size and the timestamp of a transaction's
// long value. A raw pair is very unlikely to have both.
bool IsLikeLongValue(std::string_view key, std::string_view value) {
  constexpr std::uint64_t kYear2015Ms = 1'420'070'400'000;
  constexpr std::uint64_t kYear2100Ms = 4'102'444'800'000;
  const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(key);
  if (!parts || value.size() <= mvcc::kShortValueMaxBytes) return false;
  const std::uint64_t ms = mvcc::PhysicalMillis(parts->timestamp);
  return ms >= kYear2015Ms && ms < kYear2100Ms;
}

Result<bool> HasWriteFile(const std::string& name, external::Storage& storage,
                          std::uint64_t* fetched_bytes) {
  constexpr std::string_view kSuffix = "default.sst";
  if (!name.ends_with(kSuffix)) return false;
  const Result<std::string> file =
      storage.Get(name.substr(0, name.size() - kSuffix.size()) + "write.sst");
  if (file.status().code() == Code::kNotFound) return false;
  RUTILE_RETURN_IF_ERROR(file.status());
  *fetched_bytes += file.value().size();
  return true;
}

}  // namespace

Result<std::vector<FileContent>> PossibleContents(const import_sstpb::DownloadRequest& request,
                                                  codec::ApiVersion api, SstReader& file,
                                                  external::Storage& storage,
                                                  std::uint64_t* fetched_bytes) {
  const import_sstpb::SSTMeta& meta = request.sst();
  if (meta.cf_name() == "write") return std::vector{FileContent::kWrites};
  if (meta.cf_name() != "default") {
    return Status(Code::kInvalidArgument,
                  "only the column families default and write can be restored");
  }
  if (!request.is_raw_kv()) return std::vector{FileContent::kValues};

  file.SeekToFirst();
  RUTILE_RETURN_IF_ERROR(file.status());
  const std::optional<std::string> first =
      file.Valid() ? UserKeyOfVersion(file.key()) : std::nullopt;
  if (api == codec::ApiVersion::kV2) {
    if (!first || meta.api_version() == kvrpcpb::V1TTL) {
      return Status(Code::kInvalidArgument,
                    "it is not in API V2, which this cluster uses; make the backup with "
                    "--dst-api-version v2, or restore it into an API V1 cluster");
    }
    const bool is_raw = first->starts_with(static_cast<char>(codec::KeyMode::kRaw));
    return std::vector{is_raw ? FileContent::kRawV2 : FileContent::kLoneValues};
  }
  if (meta.api_version() == kvrpcpb::V2) {
    return Status(
        Code::kInvalidArgument,
        "it is in API V2; restore it into a cluster that was started with --api-version v2");
  }
  // V1 is also what a client sends that does not say.
  if (meta.api_version() == kvrpcpb::V1TTL) return std::vector{FileContent::kRawV1Ttl};
  if (first) {
    RUTILE_ASSIGN_OR_RETURN(const bool is_transactional,
                            HasWriteFile(request.name(), storage, fetched_bytes));
    if (is_transactional) return std::vector{FileContent::kLoneValues};
    if (IsLikeLongValue(file.key(), file.value())) {
      return Status(Code::kInvalidArgument,
                    "it holds values of transactions, but the write.sst file of the same name is "
                    "missing; restore a complete backup of `br backup txn`, or use `rutile copy`");
    }
  }
  return std::vector{FileContent::kRawV1, FileContent::kRawV1Ttl};
}

}  // namespace rutile::br
