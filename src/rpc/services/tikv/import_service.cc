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

// A description of the load, then its pairs, then one answer.
class LoadStream final : public transport::TypedStreamHandler<import_sstpb::WriteRequest> {
 public:
  LoadStream(kv::Imports& imports, const Served& served,
             std::shared_ptr<transport::StreamSender> sender)
      : imports_(imports), served_(served), sender_(std::move(sender)) {}

  void OnTyped(const import_sstpb::WriteRequest& request) override {
    if (has_failed_) return;
    Status status = request.has_meta() ? Begin(request.meta()) : Add(request.batch());
    if (!status.ok()) Fail(std::move(status));
  }

  void OnHalfClosed() override {
    if (has_failed_) return;
    if (!meta_) return Fail(Status(Code::kInvalidArgument, "a load without a description"));
    if (load_ != nullptr) imports_.Keep(meta_->uuid(), std::move(load_));
    meta_->set_cf_name("write");
    meta_->set_length(meta_->total_bytes());
    import_sstpb::WriteResponse response;
    *response.add_metas() = *meta_;
    sender_->Send(response);
    sender_->Finish(Status());
  }

  void OnClosed(const Status& /*status*/) override {}

 private:
  Status Begin(const import_sstpb::SSTMeta& meta) {
    if (meta_) return Status(Code::kInvalidArgument, "a load is described twice");
    kvrpcpb::Context context;
    context.set_api_version(meta.api_version());
    if (const auto why = Unserved(context, served_, codec::KeyMode::kTransactional)) {
      return Status(Code::kInvalidArgument, *why);
    }
    // The description is kept outside of the quota for imports. It can hold two boundary keys.
    constexpr std::size_t kMaxMetaBytes = std::size_t{256} << 10;
    constexpr std::size_t kMaxUuidBytes = 256;
    if (meta.uuid().size() > kMaxUuidBytes || meta.ByteSizeLong() > kMaxMetaBytes) {
      return Status(Code::kInvalidArgument, "the SST's metadata or its UUID is too large");
    }
    meta_ = meta;
    load_ = imports_.Begin(RegionId(meta.region_id()));
    return {};
  }

  Status Add(const import_sstpb::WriteBatch& batch) {
    if (!meta_) return Status(Code::kInvalidArgument, "pairs come before their load's description");
    if (served_.api == codec::ApiVersion::kV2) {
      RUTILE_RETURN_IF_ERROR(CheckKeys(batch, codec::KeyMode::kTransactional));
    }
    for (const import_sstpb::Pair& pair : batch.pairs()) {
      meta_->set_total_kvs(meta_->total_kvs() + 1);
      meta_->set_total_bytes(meta_->total_bytes() + pair.key().size() + pair.value().size());
      if (load_ == nullptr) continue;
      std::optional<std::string_view> value;
      if (pair.op() == import_sstpb::Pair::Put) value = pair.value();
      RUTILE_RETURN_IF_ERROR(load_->Add(pair.key(), value, mvcc::Timestamp(batch.commit_ts())));
    }
    return {};
  }

  void Fail(Status status) {
    has_failed_ = true;
    load_ = nullptr;
    sender_->Finish(std::move(status));
  }

  kv::Imports& imports_;
  const Served& served_;
  const std::shared_ptr<transport::StreamSender> sender_;
  std::optional<import_sstpb::SSTMeta> meta_;
  std::unique_ptr<kv::Imports::Load> load_;  // Null: the pairs are not kept.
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
  // Loads are ordinary writes to the engine, which needs no other mode for them.
  methods->Handle<import_sstpb::SwitchModeRequest, import_sstpb::SwitchModeResponse>(
      service + "SwitchMode", [](const auto&, auto*, Done done) { done(); });
  methods->HandleStream<import_sstpb::WriteRequest>(
      service + "Write",
      [this](const std::string& /*peer*/, std::shared_ptr<transport::StreamSender> sender) {
        return std::make_unique<LoadStream>(*imports_, served_, std::move(sender));
      });
  methods->Handle<import_sstpb::IngestRequest, IngestResponse>(
      service + "Ingest", [this](const auto& request, IngestResponse* response, Done done) {
        Ingest(*imports_, request.context(), {request.sst().uuid()}, response, std::move(done));
      });
  methods->Handle<import_sstpb::MultiIngestRequest, IngestResponse>(
      service + "MultiIngest", [this](const auto& request, IngestResponse* response, Done done) {
        std::vector<std::string> ids;
        for (const import_sstpb::SSTMeta& meta : request.ssts()) ids.push_back(meta.uuid());
        Ingest(*imports_, request.context(), std::move(ids), response, std::move(done));
      });
  methods->HandleStream<import_sstpb::DuplicateDetectRequest>(
      service + "DuplicateDetect",
      [this](const std::string& /*peer*/, std::shared_ptr<transport::StreamSender> sender) {
        return NewDuplicateStream(duplicates_, std::move(sender));
      });
}

}  // namespace rutile::rpc
