#include "rpc/services/tikv/import_service.h"

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "proto/import_sstpb.pb.h"
#include "rpc/services/convert.h"

namespace rutile::rpc {
namespace {

using import_sstpb::IngestResponse;

constexpr char kImportWriteCall[] = "/import_sstpb.ImportSST/Write";

// The handler of one ImportSST/Write stream. The client sends the SST metadata and then batches of
// pairs, which are staged for a later ingest. One response follows when the client half-closes.
//
// It is a PartialMessageHandler only to pause reading while the disk is behind. A request has one
// field, so a part is a whole request.
class ImportWriteStream final : public transport::TypedStreamHandler<import_sstpb::WriteRequest>,
                                public transport::PartialMessageHandler {
 public:
  ImportWriteStream(kv::Imports& imports, const ServingConfig& config,
                    std::shared_ptr<transport::StreamSender> sender)
      : imports_(imports), config_(config), sender_(std::move(sender)) {}

  void OnTyped(const import_sstpb::WriteRequest& request) override {
    if (has_failed_) return;
    // The server leaves it to a PartialMessageHandler to notice that rights have changed.
    const std::shared_ptr<const transport::Caller> caller = sender_->caller();
    if (const auto denial = caller ? caller->Admit(kImportWriteCall, nullptr) : std::nullopt) {
      return Fail(Status(Code::kFailedPrecondition, denial->why));
    }
    Status status = request.has_meta() ? Begin(request.meta()) : Add(request.batch());
    if (!status.ok()) Fail(std::move(status));
  }

  void OnHalfClosed() override {
    if (has_failed_) return;
    if (stream_ == nullptr)
      return Fail(Status(Code::kInvalidArgument, "the import stream ended without SST metadata"));
    meta_->set_cf_name("write");
    meta_->set_length(meta_->total_bytes());
    imports_.Stage(meta_->uuid(), std::move(stream_),
                   [sender = sender_, meta = *meta_](Status status) {
                     import_sstpb::WriteResponse response;
                     *response.add_metas() = meta;
                     if (status.ok()) sender->Send(response);
                     sender->Finish(std::move(status));
                   });
  }

  void OnClosed(const Status& /*status*/) override {}

  transport::PartialMessageHandler* partial_handler() override { return this; }
  void OnPart(const transport::Message& part) override { OnMessage(part); }
  void OnLargeField(std::string_view /*head*/, std::size_t bytes) override {
    Fail(Status(Code::kResourceExhausted,
                "a message of " + std::to_string(bytes) + " bytes exceeds the size limit"));
  }
  void OnPartsEnd() override {}
  bool ProcessPending() override { return stream_ == nullptr || !stream_->is_backlogged(); }

 private:
  Status Begin(const import_sstpb::SSTMeta& meta) {
    if (meta_)
      return Status(Code::kInvalidArgument, "the import stream sent its SST metadata twice");
    kvrpcpb::Context context;
    context.set_api_version(meta.api_version());
    if (const auto why = ValidateRequest(context, config_, codec::KeyMode::kTransactional)) {
      return Status(Code::kInvalidArgument, *why);
    }
    // The metadata is not charged to the import quota. It can hold two boundary keys.
    constexpr std::size_t kMaxMetaBytes = std::size_t{256} << 10;
    constexpr std::size_t kMaxUuidBytes = 256;
    if (meta.uuid().size() > kMaxUuidBytes || meta.ByteSizeLong() > kMaxMetaBytes) {
      return Status(Code::kInvalidArgument, "the SST's metadata or its UUID is too large");
    }
    meta_ = meta;
    stream_ =
        imports_.Begin(RegionId(meta.region_id()), [sender = sender_] { sender->RequestResume(); });
    return {};
  }

  Status Add(const import_sstpb::WriteBatch& batch) {
    if (!meta_)
      return Status(Code::kInvalidArgument, "the import stream sent pairs before its SST metadata");
    if (config_.api == codec::ApiVersion::kV2) {
      RUTILE_RETURN_IF_ERROR(CheckKeys(batch, codec::KeyMode::kTransactional));
    }
    for (const import_sstpb::Pair& pair : batch.pairs()) {
      meta_->set_total_kvs(meta_->total_kvs() + 1);
      meta_->set_total_bytes(meta_->total_bytes() + pair.key().size() + pair.value().size());
      std::optional<std::string_view> value;
      if (pair.op() == import_sstpb::Pair::Put) value = pair.value();
      RUTILE_RETURN_IF_ERROR(stream_->Add(pair.key(), value, mvcc::Timestamp(batch.commit_ts())));
    }
    return {};
  }

  void Fail(Status status) {
    has_failed_ = true;
    stream_ = nullptr;
    sender_->Finish(std::move(status));
  }

  kv::Imports& imports_;
  const ServingConfig& config_;
  const std::shared_ptr<transport::StreamSender> sender_;
  std::optional<import_sstpb::SSTMeta> meta_;
  // It is null before the metadata has arrived, and after the stream has ended.
  std::unique_ptr<kv::ImportStream> stream_;
  bool has_failed_ = false;
};

void Ingest(kv::Imports& imports, const kvrpcpb::Context& context, std::vector<std::string> ids,
            IngestResponse* response, Done done) {
  imports.Ingest(ToHeader(context), std::move(ids),
                 [response, done = std::move(done)](kv::TxnReply<kv::Ingested> reply) mutable {
                   if (const auto* error = std::get_if<store::RegionError>(&reply)) {
                     ToProto(*error, response->mutable_error());
                   } else if (const auto* status = std::get_if<Status>(&reply)) {
                     response->mutable_error()->set_message(std::string(status->message()));
                   }
                   done();
                 });
}

}  // namespace

void ImportService::Register(Methods* methods) {
  const std::string service = "/import_sstpb.ImportSST/";
  // Ingestions give way to compactions, so there is no import mode to switch to.
  methods->Handle<import_sstpb::SwitchModeRequest, import_sstpb::SwitchModeResponse>(
      service + "SwitchMode", [](const auto&, auto*, Done done) { done(); });
  methods->HandleStream<import_sstpb::WriteRequest>(
      kImportWriteCall,
      [this](const std::string& /*peer*/, std::shared_ptr<transport::StreamSender> sender) {
        return std::make_unique<ImportWriteStream>(imports_, config_, std::move(sender));
      });
  methods->Handle<import_sstpb::IngestRequest, IngestResponse>(
      service + "Ingest", [this](const auto& request, IngestResponse* response, Done done) {
        Ingest(imports_, request.context(), {request.sst().uuid()}, response, std::move(done));
      });
  methods->Handle<import_sstpb::MultiIngestRequest, IngestResponse>(
      service + "MultiIngest", [this](const auto& request, IngestResponse* response, Done done) {
        std::vector<std::string> ids;
        for (const import_sstpb::SSTMeta& meta : request.ssts()) ids.push_back(meta.uuid());
        Ingest(imports_, request.context(), std::move(ids), response, std::move(done));
      });
  methods->HandleStream<import_sstpb::DuplicateDetectRequest>(
      service + "DuplicateDetect",
      [this](const std::string& /*peer*/, std::shared_ptr<transport::StreamSender> sender) {
        return NewDuplicateStream(duplicates_, std::move(sender));
      });
}

}  // namespace rutile::rpc
