#include "rpc/dispatch/call_metrics.h"

#include <cstddef>
#include <iterator>
#include <string>
#include <utility>

namespace rutile::rpc {
namespace {

// The names of gRPC's status codes, as Go prints them.
constexpr const char* kGrpcCodeNames[] = {
    "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
    "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
    "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
    "DataLoss", "Unauthenticated"};
static_assert(std::size(kGrpcCodeNames) == grpc_code::kUnauthenticated + 1);

// Converts "RawGetKeyTTL" to "raw_get_key_ttl", and "KVPessimisticRollback" to
// "kv_pessimistic_rollback".
std::string MethodToSnakeCase(std::string_view name) {
  const auto is_upper = [](char c) { return c >= 'A' && c <= 'Z'; };
  std::string out;
  for (std::size_t i = 0; i < name.size(); ++i) {
    if (!is_upper(name[i])) {
      out += name[i];
      continue;
    }
    const bool precedes_lower = i + 1 < name.size() && !is_upper(name[i + 1]);
    if (i > 0 && (precedes_lower || !is_upper(name[i - 1]))) out += '_';
    out += static_cast<char>(name[i] - 'A' + 'a');
  }
  return out;
}

Labels WithLabel(Labels labels, const char* name, const char* value) {
  labels.emplace_back(name, value);
  return labels;
}

}  // namespace

CallRecorder::CallRecorder(Style style, Labels labels, ErrorMetrics& errors)
    : style_(style), labels_(std::move(labels)), error_kinds_(errors) {}

void CallRecorder::RecordCode(int code) {
  codes_.at(static_cast<std::size_t>(code)).fetch_add(1, std::memory_order_relaxed);
}

void CallRecorder::RecordErrors(const ResponseErrors& errors) {
  if (errors.region != nullptr) {
    error_kinds_.RecordRegionError(*errors.region);
    region_errors_.Add();
  } else if (errors.is_locked) {
    error_kinds_.RecordLock();
    key_errors_.Add();
  } else if (errors.key != nullptr && error_kinds_.RecordKeyError(*errors.key)) {
    key_errors_.Add();
  } else {
    other_errors_.Add();
  }
}

void CallRecorder::Collect(MetricSnapshot* out) const {
  if (const std::uint64_t messages = messages_.value(); messages > 0) {
    out->AddCounter("grpc_server_msg_received_total", "Messages received on streams.", messages,
                    labels_);
  }
  Distribution time = time_.Read();
  std::uint64_t coded = 0;
  for (const auto& calls : codes_) coded += calls.load(std::memory_order_relaxed);
  if (time.count == 0 && coded == 0) return;
  if (style_ != Style::kTikv) return CollectAsPd(std::move(time), out);
  CollectAsTikv(std::move(time), static_cast<double>(coded), out);
}

void CallRecorder::CollectAsTikv(Distribution time, double failures, MetricSnapshot* out) const {
  out->AddHistogram("tikv_grpc_msg_duration_seconds",
                    "Time to handle a TiKV call or a command of BatchCommands.", std::move(time),
                    labels_);
  out->AddCounter("tikv_grpc_msg_fail_total",
                  "TiKV calls and commands that were rejected or failed with a gRPC status.",
                  failures, labels_);
  const auto add_errors = [&](const char* type, const Counter& responses) {
    out->AddCounter("rutile_grpc_msg_errors_total",
                    "Responses to TiKV calls and commands that contain an error.",
                    responses.value(), WithLabel(labels_, "error", type));
  };
  add_errors("region", region_errors_);
  add_errors("key", key_errors_);
  add_errors("other", other_errors_);
}

void CallRecorder::CollectAsPd(Distribution time, MetricSnapshot* out) const {
  out->AddHistogram("grpc_server_handling_seconds",
                    "Time to handle a call other than TiKV's unary ones, or the lifetime of a "
                    "stream.",
                    std::move(time), labels_);
  for (std::size_t code = 0; code < codes_.size(); ++code) {
    const std::uint64_t calls = codes_[code].load(std::memory_order_relaxed);
    if (calls == 0) continue;
    out->AddCounter("grpc_server_handled_total",
                    "Streams, and calls other than TiKV's unary ones, by their final status.",
                    calls, WithLabel(labels_, "grpc_code", kGrpcCodeNames[code]));
  }
  if (style_ == Style::kStream) return;
  const std::uint64_t errors = region_errors_.value() + key_errors_.value() + other_errors_.value();
  out->AddCounter("rutile_grpc_response_errors_total",
                  "Responses to calls other than TiKV's that contain an error, as in PD's header.",
                  errors, labels_);
}

CallRecorder& CallMetrics::ForMethod(std::string_view path, bool is_stream) {
  using Style = CallRecorder::Style;
  const std::size_t slash = path.rfind('/');
  const std::string service(path.substr(1, slash - 1));
  const std::string method(path.substr(slash + 1));
  if (service == "tikvpb.Tikv" && !is_stream) {
    return FindOrAdd(Style::kTikv, {{"type", MethodToSnakeCase(method)}});
  }
  return FindOrAdd(is_stream ? Style::kStream : Style::kUnary,
                   {{"grpc_type", is_stream ? "stream" : "unary"},
                    {"grpc_service", service},
                    {"grpc_method", method}});
}

CallRecorder& CallMetrics::ForBatchCommand(std::string_view command) {
  // Most transactional methods have a prefix that their commands lack.
  const bool is_same = command.starts_with("Raw") || command == "Coprocessor" ||
                       command == "GetHealthFeedback" || command == "BroadcastTxnStatus";
  return FindOrAdd(CallRecorder::Style::kTikv,
                   {{"type", (is_same ? "" : "kv_") + MethodToSnakeCase(command)}});
}

CallRecorder& CallMetrics::FindOrAdd(CallRecorder::Style style, const Labels& labels) {
  const MutexLock lock(mutex_);
  std::unique_ptr<CallRecorder>& recorder = recorders_[labels];
  if (recorder == nullptr) recorder = std::make_unique<CallRecorder>(style, labels, errors_);
  return *recorder;
}

void CallMetrics::Collect(MetricSnapshot* out) const {
  errors_.registry().Collect(out);
  if (Distribution time = tso_time_.Read(); time.count > 0) {
    out->AddHistogram("pd_server_handle_tso_duration_seconds",
                      "Time to handle a request on a Tso stream.", std::move(time));
  }
  const MutexLock lock(mutex_);
  for (const auto& [labels, recorder] : recorders_) recorder->Collect(out);
}

}  // namespace rutile::rpc
