#include "api/tikv/import_service.h"

#include <fmt/core.h>

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <variant>
#include <vector>

#include "api/common/convert.h"
#include "api/common/request_exit.h"
#include "api/tikv/duplicate_stream.h"
#include "codec/boundaries.h"
#include "kv/ingest/import_sst_writer.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::rpc {
namespace {

using import_sstpb::IngestResponse;

constexpr char kImportWriteCall[] = "/import_sstpb.ImportSST/Write";
constexpr char kImportRawWriteCall[] = "/import_sstpb.ImportSST/RawWrite";

// The handler of one Write or RawWrite stream. The client sends the SST metadata and then batches
// of pairs, which are staged for a later ingest. One response follows when the client half-closes.
//
// It is a PartialMessageHandler only to pause reading while the disk is behind. A request has one
// field, so a part is a whole request.
template <class Request, class Response>
class ImportWriteStream final : public transport::TypedStreamHandler<Request>,
                                public transport::PartialMessageHandler {
 public:
  ImportWriteStream(kv::Imports& imports, ServingConfig config,
                    std::shared_ptr<transport::StreamSender> sender)
      : imports_(imports), config_(std::move(config)), sender_(std::move(sender)) {}

  void OnTyped(const Request& request) override {
    if (has_failed_) return;
    // The server leaves it to a PartialMessageHandler to notice that rights have changed.
    const std::shared_ptr<const transport::Caller> caller = sender_->caller();
    if (const auto denial = caller ? caller->Admit(kCall, nullptr) : std::nullopt) {
      return Fail(Status(Code::kFailedPrecondition, denial->why));
    }
    Status status = request.has_meta() ? Begin(request.meta()) : Add(request.batch());
    if (!status.ok()) Fail(std::move(status));
  }

  void OnHalfClosed() override {
    if (has_failed_) return;
    if (stream_ == nullptr)
      return Fail(Status(Code::kInvalidArgument, "the import stream ended without SST metadata"));
    meta_->set_cf_name(kIsRaw ? "default" : "write");
    meta_->set_length(meta_->total_bytes());
    imports_.Stage(meta_->uuid(), std::move(stream_),
                   [sender = sender_, meta = *meta_](Status status) {
                     Response response;
                     *response.add_metas() = meta;
                     if (status.ok()) sender->Send(response);
                     sender->Finish(ToWriteStreamStatus(std::move(status)));
                   });
  }

  void OnClosed(const Status& /*status*/) override {}

  transport::PartialMessageHandler* partial_handler() override { return this; }
  void OnPart(const transport::Message& part) override { this->OnMessage(part); }
  void OnLargeField(std::string_view /*head*/, std::size_t bytes) override {
    Fail(Status(Code::kResourceExhausted,
                fmt::format("a message of {} bytes exceeds the size limit", bytes)));
  }
  void OnPartsEnd() override {}
  bool ProcessPending() override { return stream_ == nullptr || !stream_->is_backlogged(); }

 private:
  static constexpr bool kIsRaw = std::is_same_v<Request, import_sstpb::RawWriteRequest>;
  static constexpr const char* kCall = kIsRaw ? kImportRawWriteCall : kImportWriteCall;
  static constexpr codec::KeyMode kMode =
      kIsRaw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;

  kv::ImportKind Kind() const {
    if (!kIsRaw) return kv::ImportKind::kTransactional;
    return config_.api == codec::ApiVersion::kV2 ? kv::ImportKind::kEncodedRaw
                                                 : kv::ImportKind::kRaw;
  }

  Status Begin(const import_sstpb::SSTMeta& meta) {
    if (meta_)
      return Status(Code::kInvalidArgument, "the import stream sent its SST metadata twice");
    kvrpcpb::Context context;
    context.set_api_version(meta.api_version());
    if (const auto why = ValidateRequest(context, config_, kMode)) {
      return Status(Code::kInvalidArgument, *why);
    }
    // The metadata is not charged to the import quota. It can hold two boundary keys.
    constexpr std::size_t kMaxMetaBytes = std::size_t{256} << 10;
    constexpr std::size_t kMaxUuidBytes = 256;
    if (meta.uuid().size() > kMaxUuidBytes || meta.ByteSizeLong() > kMaxMetaBytes) {
      return Status(Code::kInvalidArgument, "the SST's metadata or its UUID is too large");
    }
    meta_ = meta;
    stream_ = imports_.Begin(
        codec::ResolveRegionAlias(meta.region_id()),
        [sender = sender_] { sender->RequestResume(); }, Kind());
    return {};
  }

  template <class Batch>
  Status Add(const Batch& batch) {
    if (!meta_)
      return Status(Code::kInvalidArgument, "the import stream sent pairs before its SST metadata");
    if (config_.api == codec::ApiVersion::kV2) {
      RUTILE_RETURN_IF_ERROR(CheckKeys(batch, kMode));
    }
    for (const import_sstpb::Pair& pair : batch.pairs()) {
      meta_->set_total_kvs(meta_->total_kvs() + 1);
      meta_->set_total_bytes(meta_->total_bytes() + pair.key().size() + pair.value().size());
      std::optional<std::string_view> value;
      if (pair.op() == import_sstpb::Pair::Put) value = pair.value();
      if constexpr (kIsRaw) {
        RUTILE_RETURN_IF_ERROR(stream_->AddRaw(pair.key(), value, batch.ttl()));
      } else {
        RUTILE_RETURN_IF_ERROR(stream_->Add(pair.key(), value, mvcc::Timestamp(batch.commit_ts())));
      }
    }
    return {};
  }

  void Fail(Status status) {
    has_failed_ = true;
    stream_ = nullptr;
    sender_->Finish(ToWriteStreamStatus(std::move(status)));
  }

  kv::Imports& imports_;
  const ServingConfig config_;
  const std::shared_ptr<transport::StreamSender> sender_;
  std::optional<import_sstpb::SSTMeta> meta_;
  // It is null before the metadata has arrived, and after the stream has ended.
  std::unique_ptr<kv::ImportStream> stream_;
  bool has_failed_ = false;
};

template <class Request, class Response>
void HandleImportWrites(const char* call, kv::Imports& imports, const ServingConfig& config,
                        Methods* methods) {
  methods->HandleStreamWith<Request, ImportWriteStream<Request, Response>>(call, std::ref(imports),
                                                                           config);
}

kv::Imports::Choice ChoiceOf(const import_sstpb::SSTMeta& meta) {
  return {.id = meta.uuid(), .variant = RawVariantOf(meta.api_version())};
}

// Returns the likely reason why an import was not found, if its API version is not the cluster's.
std::string_view ApiVersionHint(const std::vector<kv::Imports::Choice>& choices,
                                codec::ApiVersion api) {
  const bool is_v2 = !choices.empty() && choices.front().variant == RawVariantOf(kvrpcpb::V2);
  if (is_v2 == (api == codec::ApiVersion::kV2)) return {};
  return is_v2 ? ". A raw backup in API V2 needs a cluster that was started with --api-version v2"
               : ". A raw backup in API V1 or V1TTL cannot be restored into this API V2 cluster";
}

void Ingest(const store::RegionAccess& store, kv::Imports& imports, codec::ApiVersion api,
            const kvrpcpb::Context& context, std::vector<kv::Imports::Choice> choices,
            IngestResponse* response, Done done) {
  const std::string_view hint = ApiVersionHint(choices, api);
  imports.IngestChoices(ToHeader(context, store.clock()), std::move(choices),
                        [response, hint, exit = RequestExit(store, context, /*is_read=*/false),
                         done = std::move(done)](kv::TxnReply<kv::Ingested> reply) mutable {
                          if (const auto* error = std::get_if<store::RegionError>(&reply)) {
                            ToProto(*error, response->mutable_error());
                            exit.Apply(response->mutable_error());
                          } else if (const auto* status = std::get_if<Status>(&reply)) {
                            std::string message(status->message());
                            if (status->code() == Code::kNotFound) message += hint;
                            response->mutable_error()->set_message(message);
                          }
                          done();
                        });
}

// Registers the calls with which importers tune TiKV's compactions. They change no data.
void HandleCompactionHints(const std::string& service, Methods* methods) {
  const auto succeed = [](const auto&, auto*, Done done) { done(); };
  // Ingestions give way to compactions, so there is no import mode to switch to.
  methods->Handle<import_sstpb::SwitchModeRequest, import_sstpb::SwitchModeResponse>(
      service + "SwitchMode", succeed);
  methods->Handle<import_sstpb::AddPartitionRangeRequest, import_sstpb::AddPartitionRangeResponse>(
      service + "AddForcePartitionRange", [](const auto& request, auto*, Done done) {
        if (request.range().start() < request.range().end()) return done();
        done(Status(Code::kInvalidArgument, "the range's start key must be less than its end key"));
      });
  methods->Handle<import_sstpb::RemovePartitionRangeRequest,
                  import_sstpb::RemovePartitionRangeResponse>(service + "RemoveForcePartitionRange",
                                                              succeed);
}

}  // namespace

kv::Imports::Variant RawVariantOf(kvrpcpb::APIVersion api_version) {
  switch (api_version) {
    case kvrpcpb::V1: return 1;
    case kvrpcpb::V1TTL: return 2;
    case kvrpcpb::V2: return 3;
    default: return 0;
  }
}

Status ToWriteStreamStatus(Status status) {
  if (status.reason() != Reason::kDiskFull) return status;
  return Status(Code::kFailedPrecondition, status.reason(), status.message());
}

void RegisterImportService(store::RegionAccess& store, kv::Imports& imports,
                           const ServingConfig& config, Methods* methods,
                           std::size_t unsent_bytes) {
  const std::string service = "/import_sstpb.ImportSST/";
  const codec::ApiVersion api = config.api;
  const DuplicateStreamDeps duplicates{
      .store = store, .config = config, .unsent = std::make_shared<MemoryQuota>(unsent_bytes)};
  HandleCompactionHints(service, methods);
  HandleImportWrites<import_sstpb::WriteRequest, import_sstpb::WriteResponse>(
      kImportWriteCall, imports, config, methods);
  HandleImportWrites<import_sstpb::RawWriteRequest, import_sstpb::RawWriteResponse>(
      kImportRawWriteCall, imports, config, methods);
  methods->Handle<import_sstpb::IngestRequest, IngestResponse>(
      service + "Ingest", [&store, &imports, api](const auto& request, auto* response, Done done) {
        Ingest(store, imports, api, request.context(), {ChoiceOf(request.sst())}, response,
               std::move(done));
      });
  methods->Handle<import_sstpb::MultiIngestRequest, IngestResponse>(
      service + "MultiIngest",
      [&store, &imports, api](const auto& request, auto* response, Done done) {
        std::vector<kv::Imports::Choice> choices;
        for (const import_sstpb::SSTMeta& meta : request.ssts()) choices.push_back(ChoiceOf(meta));
        Ingest(store, imports, api, request.context(), std::move(choices), response,
               std::move(done));
      });
  methods->HandleStream<import_sstpb::DuplicateDetectRequest>(
      service + "DuplicateDetect",
      [duplicates](const std::string& /*peer*/, std::shared_ptr<transport::StreamSender> sender) {
        return NewDuplicateStream(duplicates, std::move(sender));
      });
}

}  // namespace rutile::rpc
