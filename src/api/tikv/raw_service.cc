#include "api/tikv/raw_service.h"

#include <fmt/core.h>

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "api/common/convert.h"
#include "api/common/fence_check.h"
#include "api/common/rounded_regions.h"
#include "api/common/store_call.h"
#include "api/tikv/pair_sinks.h"
#include "codec/tidb_keys.h"
#include "rpc/dispatch/fill_response.h"

namespace rutile::rpc {
namespace {

using kv::RawReply;

// Most raw responses have a string field for errors other than region errors. The others, which
// return pairs, carry the error in a pair.
template <class Response>
concept HasRawErrorString = requires(Response r) { r.set_error(std::string()); };

template <class Response>
void SetRawError(const std::string& text, Response* response) {
  if constexpr (HasRawErrorString<Response>) {
    response->set_error(text);
  } else if constexpr (requires { response->add_pairs(); }) {
    response->add_pairs()->mutable_error()->set_abort(text);
  } else {
    response->add_kvs()->mutable_error()->set_abort(text);
  }
}

// An unknown name yields the default; see CheckRawCf().
kv::RawCf RawCfOf(std::string_view name) {
  if (name == "lock") return kv::RawCf::kLock;
  return name == "write" ? kv::RawCf::kWrite : kv::RawCf::kDefault;
}

// Returns an error message unless raw requests may use the column family.
std::optional<std::string> CheckRawCf(const std::string& name, const ServingConfig& config) {
  if (name == "default") return std::nullopt;
  if (RawCfOf(name) == kv::RawCf::kDefault || config.api != codec::ApiVersion::kV1) {
    return "column family '" + name +
           "' does not hold raw data; use default, or with API V1 lock or write";
  }
  if (!config.extra_raw_cfs_enabled || config.extra_raw_cfs_enabled()) return std::nullopt;
  return "column family '" + name + "' needs cluster version 7; upgrade all nodes, or use default";
}

// If the request is invalid or fenced, sets the error, runs `done` and returns true.
template <class Request, class Response>
bool RejectIfInvalidRaw(const Request& request, const ServingConfig& config, Response* response,
                        RawService::Finished& done) {
  std::optional<std::string> why = ValidateRequest(request, config, codec::KeyMode::kRaw);
  if constexpr (requires { request.cf(); }) {
    if (!why && !request.cf().empty()) why = CheckRawCf(request.cf(), config);
  }
  if (why) SetRawError(*why, response);
  bool is_rejected = why.has_value();
  if constexpr (FencedRequest<Request>) {
    const auto set_error = [response](const Status& fenced) {
      SetRawError(std::string(fenced.message()), response);
    };
    is_rejected = why || RejectIfFenced(request, config, codec::KeyMode::kRaw, response, set_error);
  }
  if (is_rejected) done();
  return is_rejected;
}

// Returns a callback that completes the call. It converts errors itself and passes a value to
// `fill`.
template <class T = kv::Done, class Response, class Fill = IgnoreValue>
kv::RawDone<T> RawCallback(Response* response, RawService::Finished done, Fill fill = {}) {
  return [response, done = std::move(done), fill = std::move(fill)](RawReply<T>&& reply) mutable {
    if (auto* error = std::get_if<store::RegionError>(&reply)) {
      ToProto(*error, response->mutable_region_error());
    } else if (const auto* status = std::get_if<Status>(&reply)) {
      // The error is only a string, so Rutile's client recognizes corruption and I/O errors by the
      // status code at its start.
      const bool is_storage_error =
          status->code() == Code::kCorruption || status->code() == Code::kIoError;
      SetRawError(is_storage_error ? status->ToString() : std::string(status->message()), response);
    } else {
      FillResponse(response, [&] { fill(std::get<T>(std::move(reply)), response); });
    }
    done();
  };
}

std::vector<kv::RawRange> RawRangesOf(const auto& request) {
  std::vector<kv::RawRange> ranges;
  for (const auto& range : request.ranges()) ranges.push_back({range.start_key(), range.end_key()});
  return ranges;
}

// A range without an end stops at the start of the next one. Returns nullopt if one is reversed.
std::optional<std::vector<kv::RawRange>> BatchScanRangesOf(
    const kvrpcpb::RawBatchScanRequest& request) {
  std::vector<kv::RawRange> ranges = RawRangesOf(request);
  for (std::size_t i = 0; i < ranges.size(); ++i) {
    auto& [start, end] = ranges[i];
    if (end.empty() && i + 1 < ranges.size()) end = ranges[i + 1].start;
    if (start.empty() || end.empty()) continue;
    if (request.reverse() ? start < end : start > end) return std::nullopt;
  }
  return ranges;
}

template <class Pairs>
void FillPairs(std::vector<kv::KeyValue> found, Pairs* pairs) {
  pairs->Reserve(static_cast<int>(found.size()));
  for (kv::KeyValue& pair : found) {
    auto* out = pairs->Add();
    out->set_key(std::move(pair.key));
    out->set_value(std::move(pair.value));
  }
}

// The `ttl` field is deprecated, but older clients still set it.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
std::uint64_t CommonTtl(const kvrpcpb::RawBatchPutRequest& request) { return request.ttl(); }
#pragma GCC diagnostic pop

}  // namespace

void RawService::Get(const RequestContext& context, const kvrpcpb::RawGetRequest& request,
                     kvrpcpb::RawGetResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  raw_.Get(
      ToHeader(request.context(), context), request.key(),
      RawCallback<std::optional<std::string>>(response, std::move(done),
                                              [](std::optional<std::string>&& value, auto* out) {
                                                if (value) {
                                                  out->set_value(std::move(*value));
                                                } else {
                                                  out->set_not_found(true);
                                                }
                                              }),
      RawCfOf(request.cf()));
}

void RawService::BatchGet(const RequestContext& context, const kvrpcpb::RawBatchGetRequest& request,
                          kvrpcpb::RawBatchGetResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  raw_.BatchGet(
      ToHeader(request.context(), context), ToVector(request.keys()),
      RawCallback<std::vector<kv::KeyValue>>(response, std::move(done),
                                             [](std::vector<kv::KeyValue> found, auto* out) {
                                               FillPairs(std::move(found), out->mutable_pairs());
                                             }),
      RawCfOf(request.cf()));
}

void RawService::Put(const RequestContext& context, const kvrpcpb::RawPutRequest& request,
                     kvrpcpb::RawPutResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  std::vector<kv::RawPair> pairs;
  pairs.push_back({request.key(), request.value(), request.ttl()});
  raw_.Put(ToHeader(request.context(), context), std::move(pairs),
           RawCallback(response, std::move(done)), RawCfOf(request.cf()));
}

void RawService::BatchPut(const RequestContext& context, const kvrpcpb::RawBatchPutRequest& request,
                          kvrpcpb::RawBatchPutResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  if (restore_schema_ && !request.pairs().empty() &&
      codec::IsSchemaVersion(request.cf(), request.pairs(0).key())) {
    return restore_schema_(request, RawCallback(response, std::move(done)));
  }
  // `ttls` holds one TTL for each pair, one for all pairs, or none. Older clients put the common
  // TTL into `ttl`.
  const int count = request.pairs_size();
  if (const int ttls = request.ttls_size(); ttls > 1 && ttls != count) {
    SetRawError(
        fmt::format(
            "the request has {} TTLs for {} pairs; give one for each pair, one for all, or none",
            ttls, count),
        response);
    return done();
  }
  std::vector<kv::RawPair> pairs;
  pairs.reserve(static_cast<std::size_t>(count));
  for (int i = 0; i < count; ++i) {
    const std::uint64_t ttl = request.ttls_size() == 0
                                  ? CommonTtl(request)
                                  : request.ttls(request.ttls_size() == 1 ? 0 : i);
    pairs.push_back({request.pairs(i).key(), request.pairs(i).value(), ttl});
  }
  raw_.Put(ToHeader(request.context(), context), std::move(pairs),
           RawCallback(response, std::move(done)), RawCfOf(request.cf()));
}

void RawService::Delete(const RequestContext& context, const kvrpcpb::RawDeleteRequest& request,
                        kvrpcpb::RawDeleteResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  raw_.Delete(ToHeader(request.context(), context), {request.key()},
              RawCallback(response, std::move(done)), RawCfOf(request.cf()));
}

void RawService::BatchDelete(const RequestContext& context,
                             const kvrpcpb::RawBatchDeleteRequest& request,
                             kvrpcpb::RawBatchDeleteResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  raw_.Delete(ToHeader(request.context(), context), ToVector(request.keys()),
              RawCallback(response, std::move(done)), RawCfOf(request.cf()));
}

void RawService::DeleteRange(const RequestContext& context,
                             const kvrpcpb::RawDeleteRangeRequest& request,
                             kvrpcpb::RawDeleteRangeResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  raw_.DeleteRange(ToRawRangeHeader(request.context(), context), request.start_key(),
                   request.end_key(), RawCallback(response, std::move(done)),
                   RawCfOf(request.cf()));
}

void RawService::ScanInto(const RequestContext& context, const kvrpcpb::RawScanRequest& request,
                          std::unique_ptr<kv::RawPairSink> sink, kvrpcpb::RawScanResponse* response,
                          Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  raw_.Scan(
      ToRawRangeHeader(request.context(), context), {{request.start_key(), request.end_key()}},
      {.limit = request.limit(), .key_only = request.key_only(), .reverse = request.reverse()},
      std::move(sink), RawCallback(response, std::move(done)), RawCfOf(request.cf()));
}

void RawService::Scan(const RequestContext& context, const kvrpcpb::RawScanRequest& request,
                      kvrpcpb::RawScanResponse* response, Finished done) {
  ScanInto(context, request, std::make_unique<MessagePairSink>(response->mutable_kvs()), response,
           std::move(done));
}

void RawService::EncodedScan(const RequestContext& context, const kvrpcpb::RawScanRequest& request,
                             kvrpcpb::RawScanResponse* response, Finished done,
                             transport::ByteChain* pairs) {
  ScanInto(context, request, std::make_unique<EncodingPairSink>(pairs), response, std::move(done));
}

void RawService::BatchScan(const RequestContext& context,
                           const kvrpcpb::RawBatchScanRequest& request,
                           kvrpcpb::RawBatchScanResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  std::optional<std::vector<kv::RawRange>> ranges = BatchScanRangesOf(request);
  if (!ranges) {
    SetRawError(
        "Invalid KeyRanges: a range ends before its start; one without an end key ends at the "
        "start of the next",
        response);
    return done();
  }
  raw_.Scan(
      ToRawRangeHeader(request.context(), context), *std::move(ranges),
      {.limit = request.each_limit(), .key_only = request.key_only(), .reverse = request.reverse()},
      std::make_unique<MessagePairSink>(response->mutable_kvs()),
      RawCallback(response, std::move(done)), RawCfOf(request.cf()));
}

void RawService::GetKeyTtl(const RequestContext& context,
                           const kvrpcpb::RawGetKeyTTLRequest& request,
                           kvrpcpb::RawGetKeyTTLResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  raw_.GetTtl(ToHeader(request.context(), context), request.key(),
              RawCallback<kv::RawTtl>(response, std::move(done),
                                      [](const kv::RawTtl& ttl, auto* out) {
                                        out->set_not_found(!ttl.found);
                                        out->set_ttl(ttl.seconds);
                                      }),
              RawCfOf(request.cf()));
}

void RawService::CompareAndSwap(const RequestContext& context,
                                const kvrpcpb::RawCASRequest& request,
                                kvrpcpb::RawCASResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  kv::RawCompareAndSwap swap{.key = request.key(),
                             .expected = {},
                             .value = request.value(),
                             .ttl_seconds = request.ttl(),
                             .delete_key = request.delete_()};
  if (!request.previous_not_exist()) swap.expected = request.previous_value();
  raw_.CompareAndSwap(
      ToHeader(request.context(), context), std::move(swap),
      RawCallback<store::CommandResult>(response, std::move(done),
                                        [](store::CommandResult result, auto* out) {
                                          out->set_succeed(result.swapped);
                                          out->set_previous_not_exist(!result.previous);
                                          if (result.previous)
                                            out->set_previous_value(std::move(*result.previous));
                                        }),
      RawCfOf(request.cf()));
}

void RawService::Checksum(const RequestContext& context, const kvrpcpb::RawChecksumRequest& request,
                          kvrpcpb::RawChecksumResponse* response, Finished done) {
  if (RejectIfInvalidRaw(request, config_, response, done)) return;
  if (request.algorithm() != kvrpcpb::Crc64_Xor) {
    SetRawError("unknown checksum algorithm; use Crc64_Xor", response);
    return done();
  }
  raw_.Checksum(ToRawRangeHeader(request.context(), context), RawRangesOf(request),
                RawCallback<kv::RawChecksum>(response, std::move(done),
                                             [](const kv::RawChecksum& sum, auto* out) {
                                               out->set_checksum(sum.crc64_xor);
                                               out->set_total_kvs(sum.pairs);
                                               out->set_total_bytes(sum.bytes);
                                             }));
}

void RawService::Coprocessor(const RequestContext& /*context*/,
                             const kvrpcpb::RawCoprocessorRequest& request,
                             kvrpcpb::RawCoprocessorResponse* response, Finished done) {
  response->set_error("coprocessor '" + request.copr_name() +
                      "' is not supported: Rutile does not run coprocessor plugins");
  done();
}

void RawService::Register(Methods* methods) {
  const auto add = [this, methods](const char* name, auto call) {
    HandleStoreCall(methods, name, config_, this, call);
  };
  add("RawGet", &RawService::Get);
  add("RawBatchGet", &RawService::BatchGet);
  add("RawPut", &RawService::Put);
  add("RawBatchPut", &RawService::BatchPut);
  add("RawDelete", &RawService::Delete);
  add("RawBatchDelete", &RawService::BatchDelete);
  add("RawDeleteRange", &RawService::DeleteRange);
  add("RawScan", &RawService::Scan);
  add("RawBatchScan", &RawService::BatchScan);
  add("RawGetKeyTTL", &RawService::GetKeyTtl);
  add("RawCompareAndSwap", &RawService::CompareAndSwap);
  add("RawChecksum", &RawService::Checksum);
  add("RawCoprocessor", &RawService::Coprocessor);
}

}  // namespace rutile::rpc
