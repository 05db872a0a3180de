#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "api/common/convert.h"
#include "api/common/request_validation.h"
#include "base/task.h"
#include "kv/raw/raw_kv.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Serves the RawKV calls of TiKV's protocol by translating them to kv::RawKv.
//
// Each method uses its request only during the call, fills `response` later and then runs `done`
// once, on any thread. Routing errors go into `region_error` and all other errors into `error`; the
// gRPC call itself fails only for another cluster. Thread-safe.
class RawService {
 public:
  using Finished = UniqueFunction<void()>;

  // Serves the batches in which BR restores table definitions; see codec::IsSchemaVersion().
  using SchemaRestore =
      std::function<void(const kvrpcpb::RawBatchPutRequest&, kv::RawDone<kv::Done>)>;

  // `raw` outlives the service.
  RawService(kv::RawKv& raw, ServingConfig config, SchemaRestore restore_schema = {})
      : raw_(raw), config_(std::move(config)), restore_schema_(std::move(restore_schema)) {}

  // Registers all methods as unary calls. The service outlives the server.
  void Register(Methods* methods);
  const ServingConfig& config() const { return config_; }
  const store::RegionAccess& regions() const { return raw_.regions(); }

  void Get(const RequestContext&, const kvrpcpb::RawGetRequest&, kvrpcpb::RawGetResponse*,
           Finished done);
  void BatchGet(const RequestContext&, const kvrpcpb::RawBatchGetRequest&,
                kvrpcpb::RawBatchGetResponse*, Finished done);
  void Put(const RequestContext&, const kvrpcpb::RawPutRequest&, kvrpcpb::RawPutResponse*,
           Finished done);
  void BatchPut(const RequestContext&, const kvrpcpb::RawBatchPutRequest&,
                kvrpcpb::RawBatchPutResponse*, Finished done);
  void Delete(const RequestContext&, const kvrpcpb::RawDeleteRequest&, kvrpcpb::RawDeleteResponse*,
              Finished done);
  void BatchDelete(const RequestContext&, const kvrpcpb::RawBatchDeleteRequest&,
                   kvrpcpb::RawBatchDeleteResponse*, Finished done);
  void DeleteRange(const RequestContext&, const kvrpcpb::RawDeleteRangeRequest&,
                   kvrpcpb::RawDeleteRangeResponse*, Finished done);
  void Scan(const RequestContext&, const kvrpcpb::RawScanRequest&, kvrpcpb::RawScanResponse*,
            Finished done);
  // Like Scan(), but cheaper: the pairs that it finds are serialized into `pairs` instead.
  void EncodedScan(const RequestContext&, const kvrpcpb::RawScanRequest&, kvrpcpb::RawScanResponse*,
                   Finished done, transport::ByteChain* pairs);
  void BatchScan(const RequestContext&, const kvrpcpb::RawBatchScanRequest&,
                 kvrpcpb::RawBatchScanResponse*, Finished done);
  void GetKeyTtl(const RequestContext&, const kvrpcpb::RawGetKeyTTLRequest&,
                 kvrpcpb::RawGetKeyTTLResponse*, Finished done);
  void CompareAndSwap(const RequestContext&, const kvrpcpb::RawCASRequest&,
                      kvrpcpb::RawCASResponse*, Finished done);
  void Checksum(const RequestContext&, const kvrpcpb::RawChecksumRequest&,
                kvrpcpb::RawChecksumResponse*, Finished done);
  // Always responds with a "not supported" error.
  void Coprocessor(const RequestContext&, const kvrpcpb::RawCoprocessorRequest&,
                   kvrpcpb::RawCoprocessorResponse*, Finished done);

 private:
  // Runs a scan whose pairs go to `sink`. Only an error goes into `response`.
  void ScanInto(const RequestContext& context, const kvrpcpb::RawScanRequest& request,
                std::unique_ptr<kv::RawPairSink> sink, kvrpcpb::RawScanResponse* response,
                Finished done);

  kv::RawKv& raw_;
  const ServingConfig config_;
  const SchemaRestore restore_schema_;
};

}  // namespace rutile::rpc
