#include "api/br/restore/log_apply.h"

#include <fmt/core.h>

#include <algorithm>
#include <future>
#include <thread>
#include <variant>

#include "api/br/format/log_part.h"
#include "api/common/convert.h"
#include "api/common/request_exit.h"
#include "base/backoff.h"
#include "base/printable.h"
#include "mvcc/keys.h"
#include "placement/gc_pause.h"

namespace rutile::br {
namespace {

constexpr std::uint64_t kMaxLogPartBytes = std::uint64_t{1} << 30;
constexpr std::size_t kLogImportBytes = std::size_t{256} << 10;
constexpr Duration kLogImportTimeout = Seconds(30);
// BR would repeat the whole request, so a busy store gets about twice this time to take a batch.
constexpr Duration kMaxBusyPause = Seconds(1);

using PlacementView = Result<std::shared_ptr<const placement::State>>;

Status CheckGcIsPaused(const placement::State& state) {
  if (placement::IsGcPaused(state)) return {};
  return Status(
      Code::kFailedPrecondition,
      "GC must be paused while a log is restored, or deleted rows could come back; post "
      "{\"gc.ratio-threshold\": -1} to /config on a node's client port, and run BR again");
}

}  // namespace

LogApply::LogApply(std::shared_ptr<const Deps> deps, const import_sstpb::ApplyRequest& request,
                   import_sstpb::ApplyResponse* response, rpc::Done done)
    : deps_(std::move(deps)),
      request_(request),
      response_(response),
      done_(std::move(done)),
      records_(deps_->config.api) {}

Result<std::uint64_t> LogApply::Prepare() {
  RUTILE_RETURN_IF_ERROR(rpc::CheckCluster(request_.context(), deps_->config.cluster));
  if (request_.metas_size() != request_.rewrite_rules_size()) {
    return Status(Code::kInvalidArgument, "each part needs one rewrite rule");
  }
  for (int i = 0; i < request_.metas_size(); ++i) {
    parts_.push_back({request_.metas(i), request_.rewrite_rules(i)});
  }
  if (request_.has_meta()) parts_.push_back({request_.meta(), request_.rewrite_rule()});
  std::uint64_t bytes = 0;
  for (const auto& [meta, rule] : parts_) {
    if (std::max(meta.length(), meta.range_length()) > kMaxLogPartBytes) {
      return Status(Code::kInvalidArgument, "a part of a log may have up to 1 GiB");
    }
    bytes = std::max(bytes, meta.length() + meta.range_length());
  }
  RUTILE_ASSIGN_OR_RETURN(storage_, deps_->storage.Open(request_.storage_backend()));
  return bytes + 2 * kLogImportBytes;
}

std::uint64_t LogApply::Run() {
  Respond(ApplyAll());
  return fetched_bytes_;
}

template <class Outcome>
Result<Outcome> LogApply::Await(const auto& start) const {
  const auto promise = std::make_shared<std::promise<Outcome>>();
  std::future<Outcome> outcome = promise->get_future();
  start([promise](Outcome value) { promise->set_value(std::move(value)); });
  const Instant deadline = deps_->clock.Now() + kLogImportTimeout;
  while (deps_->is_serving && deps_->clock.Now() < deadline) {
    if (outcome.wait_for(Milliseconds(100)) == std::future_status::ready) return outcome.get();
  }
  return Status(Code::kUnavailable, "the node is stopping, or cannot reach a quorum");
}

Status LogApply::ApplyAll() {
  RUTILE_ASSIGN_OR_RETURN(const PlacementView view, Await<PlacementView>([this](auto done) {
                            deps_->node.placement().CurrentView(std::move(done));
                          }));
  if (!view.ok()) return Status(Code::kUnavailable, std::string(view.status().message()));
  RUTILE_RETURN_IF_ERROR(CheckGcIsPaused(*view.value()));
  for (const Part& part : parts_) {
    if (Status status = ApplyPart(part); !status.ok()) {
      return std::move(status).WithContext(fmt::format(
          "{} at offset {}", Printable(part.meta.name(), 1024), part.meta.range_offset()));
    }
  }
  return WriteRecords();
}

Status LogApply::ApplyPart(const Part& part) {
  if (!deps_->is_serving) return Status(Code::kUnavailable, "the node is stopping");
  const import_sstpb::KVMeta& meta = part.meta;
  RUTILE_ASSIGN_OR_RETURN(
      std::string stored,
      meta.range_length() == 0
          ? storage_->Get(meta.name())
          : storage_->GetRange(meta.name(), meta.range_offset(), meta.range_length()));
  fetched_bytes_ += stored.size();
  busy_since_ = deps_->clock.Now();
  RUTILE_ASSIGN_OR_RETURN(const std::string entries,
                          OpenLogPart(std::move(stored), meta, request_.cipher_info()));
  return VisitLogEntries(entries, std::bind_front(&LogApply::ApplyEntry, this, part));
}

Status LogApply::ApplyEntry(const Part& part, std::string_view old_key, std::string_view value) {
  const import_sstpb::KVMeta& meta = part.meta;
  const import_sstpb::RewriteRule& rule = part.rule;
  if (!old_key.starts_with(rule.old_key_prefix())) {
    return Status(Code::kInvalidArgument, "a key lacks the old prefix of the rewrite rule");
  }
  std::string key = rule.new_key_prefix();
  key += old_key.substr(rule.old_key_prefix().size());
  const std::optional<mvcc::VersionKeyParts> version = mvcc::SplitVersionKey(key);
  if (!version) return Status(Code::kCorruption, "a key has no timestamp");
  const std::uint64_t timestamp = version->timestamp.value();
  if (timestamp < meta.start_ts() || timestamp > meta.restore_ts() || key < meta.start_key() ||
      (!meta.end_key().empty() && key >= meta.end_key())) {
    return {};
  }
  // A large value gets a Raft entry of its own.
  if (records_.bytes() + value.size() > kLogImportBytes) RUTILE_RETURN_IF_ERROR(WriteRecords());
  import_sstpb::Range& range = *response_->mutable_range();
  if (range.start().empty() || key < range.start()) range.set_start(key);
  if (key > range.end()) range.set_end(key);
  return records_.Add(meta.cf(), meta.is_delete(), key, value);
}

Status LogApply::WriteRecords() {
  const std::vector<store::Mutation> mutations = records_.Take();
  if (mutations.empty()) return {};
  // The DownloadQueue observes the pause.
  deps_->node.regions().pacer().Charge(admission::Work::kDownload, busy_since_);
  const store::RequestHeader header = rpc::ToHeader(request_.context(), deps_->clock);
  RUTILE_RETURN_IF_ERROR(deps_->node.imports().CheckFences(header));
  const auto write = [&](auto done) {
    deps_->node.imports().WriteRecords(header, mutations, std::move(done));
  };
  for (Backoff backoff(Milliseconds(10), kMaxBusyPause);;) {
    RUTILE_ASSIGN_OR_RETURN(const auto outcome, Await<store::WriteOutcome>(write));
    busy_since_ = deps_->clock.Now();
    const auto* error = std::get_if<store::RegionError>(&outcome);
    if (error == nullptr) return {};
    if (!std::holds_alternative<store::ServerIsBusy>(*error) || backoff.last() == kMaxBusyPause) {
      region_error_ = *error;
      return Status(Code::kUnavailable, "the region has rejected the write");
    }
    std::this_thread::sleep_for(backoff.Next());
  }
}

// BR retries for ten minutes after an error in the response or a transient gRPC code.
void LogApply::Respond(const Status& status) {
  if (region_error_) {
    import_sstpb::Error& error = *response_->mutable_error();
    rpc::ToProto(*region_error_, error.mutable_store_error());
    rpc::RequestExit(deps_->node.regions(), request_.context(), /*is_read=*/false)
        .Apply(error.mutable_store_error());
    error.set_message(error.store_error().message());
  }
  if (region_error_ || status.ok()) return done_();
  RUTILE_LOG(deps_->logger, kWarn, "restore of a log backup failed", {"error", status.ToString()});
  done_(Status(status.code() == Code::kIoError ? Code::kUnavailable : status.code(),
               fmt::format("store {} cannot restore a log into region {}: {}",
                           ToString(deps_->node.regions().id()), request_.context().region_id(),
                           status.message())));
}

void RestoreSchemaVersions(node::Node& node, const kvrpcpb::RawBatchPutRequest& request,
                           kv::RawDone<kv::Done> done) {
  LogRecords records(node.identity().api);
  for (const kvrpcpb::KvPair& pair : request.pairs()) {
    Status status = records.Add(request.cf(), /*is_delete=*/false, pair.key(), pair.value());
    if (!status.ok()) return done(std::move(status));
  }
  node.placement().CurrentView([&node,
                                header = rpc::ToHeader(request.context(), node.regions().clock()),
                                mutations = records.Take(),
                                done = std::move(done)](const PlacementView& view) mutable {
    if (!view.ok()) {
      return done(store::RegionError(store::ServerIsBusy{.reason = "placement is unavailable"}));
    }
    if (Status paused = CheckGcIsPaused(*view.value()); !paused.ok())
      return done(std::move(paused));
    if (mutations.empty()) return done(kv::Done());
    node.imports().WriteRecords(header, std::move(mutations),
                                [done = std::move(done)](store::WriteOutcome outcome) mutable {
                                  auto* error = std::get_if<store::RegionError>(&outcome);
                                  error != nullptr ? done(std::move(*error)) : done(kv::Done());
                                });
  });
}

}  // namespace rutile::br
