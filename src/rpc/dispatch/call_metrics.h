#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>

#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "base/time.h"
#include "rpc/dispatch/error_metrics.h"
#include "rpc/dispatch/response_errors.h"

namespace rutile::rpc {

// The status codes of gRPC that have no counterpart in Code, or that callers here name.
namespace grpc_code {
inline constexpr int kOk = 0;
inline constexpr int kCanceled = 1;
inline constexpr int kInvalidArgument = 3;
inline constexpr int kPermissionDenied = 7;
inline constexpr int kResourceExhausted = 8;
inline constexpr int kUnimplemented = 12;
inline constexpr int kUnauthenticated = 16;
}  // namespace grpc_code

// Records the rate, errors and latency of one gRPC method. TiKV's unary calls are exported under
// TiKV's names, and all others under the names that PD and etcd use. A method has no series until
// it is first called.
//
// Thread-safe. Recording takes no lock and allocates nothing.
class CallRecorder {
 public:
  enum class Style : std::uint8_t { kTikv, kUnary, kStream };

  // `errors` outlives this object.
  CallRecorder(Style style, Labels labels, ErrorMetrics& errors);

  // Records a call that has ended with the gRPC status `code` after `time`.
  void Record(int code, Duration time, const ResponseErrors& errors = {}) {
    time_.Observe(time);
    if (code != grpc_code::kOk || style_ != Style::kTikv) RecordCode(code);
    if (errors.any()) RecordErrors(errors);
  }
  // Records a call that was rejected before its handler ran. It has no latency.
  void RecordRejection(int code) { RecordCode(code); }
  // Records a message from the client of a stream.
  void RecordMessage() { messages_.Add(); }

  void Collect(MetricSnapshot* out) const;

 private:
  void RecordCode(int code);
  void RecordErrors(const ResponseErrors& errors);
  void CollectAsTikv(Distribution time, double failures, MetricSnapshot* out) const;
  void CollectAsPd(Distribution time, MetricSnapshot* out) const;

  Counter messages_;
  // The responses with errors. Each is counted once.
  Counter region_errors_;
  Counter key_errors_;
  Counter other_errors_;
  const Style style_;
  const Labels labels_;
  ErrorMetrics& error_kinds_;
  Histogram time_{Buckets::Latency()};
  // The calls by their status. TiKV's names have no count of successful calls.
  std::array<std::atomic<std::uint64_t>, grpc_code::kUnauthenticated + 1> codes_ = {};
};

// The metrics of the calls that a node serves. Services obtain their recorders when they are
// registered, so a request needs no look-up and clients cannot add label values.
//
// Thread-safe. The recorders live as long as this object.
class CallMetrics {
 public:
  // Returns the recorder of the method at `path`, which has the form "/package.Service/Call".
  CallRecorder& ForMethod(std::string_view path, bool is_stream);
  // Returns the recorder of a command of BatchCommands, such as "Prewrite". It is the same as that
  // of the corresponding unary method.
  CallRecorder& ForBatchCommand(std::string_view command);
  // Returns the histogram for the requests on Tso streams.
  Histogram& tso_time() { return tso_time_; }

  void Collect(MetricSnapshot* out) const;

 private:
  CallRecorder& FindOrAdd(CallRecorder::Style style, const Labels& labels);

  ErrorMetrics errors_;
  Histogram tso_time_{Buckets::Latency()};
  mutable Mutex mutex_;
  std::map<Labels, std::unique_ptr<CallRecorder>> recorders_ GUARDED_BY(mutex_);
};

}  // namespace rutile::rpc
