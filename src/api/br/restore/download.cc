#include "api/br/restore/download.h"

#include <fmt/core.h>

#include <cstddef>
#include <string_view>
#include <utility>

#include "api/br/format/cipher.h"
#include "api/br/restore/file_contents.h"
#include "api/tikv/import_service.h"
#include "base/exceptions.h"
#include "codec/boundaries.h"

namespace rutile::br {
namespace {

constexpr std::size_t kMaxDownloadUuidBytes = 256;
constexpr std::size_t kMaxDownloadNameBytes = 1024;
constexpr std::size_t kMaxDownloadRequestBytes = std::size_t{256} << 10;

kv::Imports::Variant VariantOfContent(FileContent content) {
  switch (content) {
    case FileContent::kRawV1: return rpc::RawVariantOf(kvrpcpb::V1);
    case FileContent::kRawV1Ttl: return rpc::RawVariantOf(kvrpcpb::V1TTL);
    case FileContent::kRawV2: return rpc::RawVariantOf(kvrpcpb::V2);
    case FileContent::kWrites:
    case FileContent::kValues:
    case FileContent::kLoneValues: break;
  }
  return 0;
}

// Old versions of TiKV ignored the cipher of a backup. Their files have no IV, and are plaintext.
bool IsFileEncrypted(const import_sstpb::DownloadRequest& request) {
  return IsEncrypted(request.cipher_info()) && !request.sst().cipher_iv().empty();
}

}  // namespace

Download::Download(std::shared_ptr<const Deps> deps, const import_sstpb::DownloadRequest& request,
                   import_sstpb::DownloadResponse* response, rpc::Done done)
    : deps_(std::move(deps)), request_(request), response_(response), done_(std::move(done)) {}

Download::~Download() {
  if (restoring_) deps_->node.imports().restoring().EndDownload(*restoring_);
}

bool Download::Prepare() {
  if (const Status status = CheckRequest(); !status.ok()) {
    Fail(status);
    return false;
  }
  Result<std::unique_ptr<external::Storage>> storage =
      deps_->storage.Open(request_.storage_backend());
  if (!storage.ok()) {
    Fail(storage.status());
    return false;
  }
  storage_ = std::move(storage).value();
  if (const RegionId region = codec::ResolveRegionAlias(request_.sst().region_id());
      deps_->node.regions().GetLeaseState(region)) {
    deps_->node.imports().restoring().BeginDownload(region);
    restoring_ = region;
  }
  return true;
}

Status Download::CheckRequest() const {
  const std::string& uuid = request_.sst().uuid();
  if (uuid.empty() || uuid.size() > kMaxDownloadUuidBytes ||
      request_.name().size() > kMaxDownloadNameBytes ||
      request_.ByteSizeLong() > kMaxDownloadRequestBytes) {
    return Status(Code::kInvalidArgument,
                  "a download needs a UUID of 1 to 256 bytes, a name of at most 1 KiB, and at most "
                  "256 KiB in all");
  }
  if (!request_.ssts().empty()) {
    return Status(Code::kUnimplemented,
                  "Rutile cannot merge several files, as the restore of a compacted log needs");
  }
  if (!deps_->node.imports().can_ingest_ssts()) {
    return Status(Code::kFailedPrecondition,
                  "restoring BR's backups needs cluster version 6; upgrade all nodes, and run none "
                  "with a lower --cluster-version");
  }
  return IsFileEncrypted(request_) ? CheckCipher(request_.cipher_info()) : Status();
}

std::uint64_t Download::Run() {
  Status status = ConvertAll();
  // After an error too, staging is what removes the finished outputs in the end.
  StageOutputs(std::move(status));
  return fetched_bytes_;
}

Result<std::string> Download::Fetch() {
  RUTILE_ASSIGN_OR_RETURN(std::string bytes, storage_->Get(request_.name()));
  fetched_bytes_ = bytes.size();
  const std::uint64_t expected = request_.sst().length();
  if (expected != 0 && expected != bytes.size()) {
    return Status(Code::kCorruption,
                  fmt::format("it has {} bytes, but the backup's metadata says {}, so it is "
                              "truncated or has been replaced",
                              bytes.size(), expected));
  }
  if (IsFileEncrypted(request_)) {
    RUTILE_RETURN_IF_ERROR(ApplyCipher(request_.cipher_info(), request_.sst().cipher_iv(), bytes));
  }
  return bytes;
}

Status Download::ConvertAll() {
  RUTILE_ASSIGN_OR_RETURN(KeyRewriter keys, KeyRewriter::Create(request_, IncludesEnd()));
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, Fetch());
  Result<std::unique_ptr<SstReader>> opened = SstReader::Open(bytes);
  if (!opened.ok()) {
    return opened.status().WithContext(IsFileEncrypted(request_)
                                           ? "it is corrupt, or the encryption key is wrong"
                                           : "it is corrupt, or needs an encryption key");
  }
  SstReader& file = *opened.value();
  RUTILE_ASSIGN_OR_RETURN(
      const std::vector<FileContent> contents,
      PossibleContents(request_, deps_->config.api, file, *storage_, &fetched_bytes_));
  admission::BackgroundPacer& pacer = deps_->node.regions().pacer();
  for (const FileContent content : contents) {
    const Instant began = pacer.Now();
    Status status = Convert(file, content, keys);
    pacer.Charge(admission::Work::kDownload, began);  // The DownloadQueue observes the pause.
    // The first conversion has found the same pairs intact, so they merely lack this format.
    if (status.code() == Code::kCorruption && content != contents.front()) continue;
    RUTILE_RETURN_IF_ERROR(std::move(status));
  }
  return {};
}

Status Download::Convert(SstReader& file, FileContent content, KeyRewriter& keys) {
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<kv::ImportSstWriter> writer,
                          deps_->node.imports().BeginDownload());
  const Conversion conversion{
      .content = content,
      .api = deps_->config.api,
      .rule = request_.rewrite_rule(),
      .keys = keys,
      .is_serving = deps_->is_serving,
      .sink = [&writer](engine::ColumnFamily family, std::string_view key, std::string_view value) {
        return writer->AppendRecord(family, key, value);
      }};
  Result<std::optional<KeptRange>> kept = std::optional<KeptRange>();
  const Status caught =
      CatchExceptions("converting a backup file", [&] { kept = ConvertFile(file, conversion); });
  if (!caught.ok()) kept = caught;
  const std::optional<KeptRange> range = kept.ok() ? kept.value() : std::nullopt;
  if (!range) {
    writer->Abandon();
    response_->set_is_empty(kept.ok());
    return kept.status();
  }
  RUTILE_ASSIGN_OR_RETURN(kv::StagedSsts ssts, writer->Finish());
  outputs_.push_back({.variant = VariantOfContent(content), .ssts = std::move(ssts)});
  response_->mutable_range()->set_start(range->first);
  response_->mutable_range()->set_end(range->last);
  return {};
}

// BR passes the end of the region as an inclusive bound, although that key belongs to the next
// region. Only a raw key can equal it. A store that lacks this version of the region assumes that
// case. If the leader knows better, their digests differ and the client repeats the download.
bool Download::IncludesEnd() const {
  const import_sstpb::SSTMeta& meta = request_.sst();
  if (meta.end_key_exclusive()) return false;
  const std::optional<store::LeaseState> replica =
      deps_->node.regions().GetLeaseState(codec::ResolveRegionAlias(meta.region_id()));
  return replica && !replica->region->IsUninitialized() &&
         replica->region->epoch.version == meta.region_epoch().version() &&
         replica->region->Contains(meta.range().end());
}

void Download::StageOutputs(Status status) {
  if (outputs_.empty()) return status.ok() ? done_() : Fail(status);
  Output output = std::move(outputs_.back());
  outputs_.pop_back();
  deps_->node.imports().StageDownload(
      {.id = request_.sst().uuid(), .variant = output.variant}, std::move(output.ssts),
      [self = shared_from_this(), status = std::move(status)](const Status& staged) {
        self->StageOutputs(status.ok() ? staged : status);
      });
}

// BR repeats a failed download for minutes, whatever the error, unless its text has the word
// "PermissionDenied", or both "NotFound" and "io". So every other permanent error gets the gRPC
// code NOT_FOUND, and the word "region".
void Download::Fail(const Status& status) {
  const std::string name = request_.name().substr(0, kMaxDownloadNameBytes);
  RUTILE_LOG(deps_->logger, kWarn, "download of a backup file failed", {"file", name},
             {"error", status.ToString()});
  std::string message = fmt::format("store {} cannot restore the file {} into region {}: {}",
                                    ToString(deps_->node.regions().id()), name,
                                    request_.sst().region_id(), status.message());
  if (status.code() == Code::kNotFound) {
    message += "; the backup must have all its files, and every node must see them";
  }
  if (status.reason() == Reason::kStorageForbidden) return done_(status.WithMessage(message));
  switch (status.code()) {
    case Code::kNotFound:
    case Code::kCorruption:
    case Code::kInvalidArgument:
    case Code::kFailedPrecondition:
    case Code::kUnimplemented: return done_(Status(Code::kNotFound, message));
    case Code::kResourceExhausted: return done_(Status(Code::kResourceExhausted, message));
    default: return done_(Status(Code::kUnavailable, message));
  }
}

}  // namespace rutile::br
