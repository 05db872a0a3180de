#pragma once

#include <memory>
#include <utility>

#include "api/common/convert.h"
#include "api/common/request_validation.h"
#include "base/task.h"
#include "kv/txn/txn_kv.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/dispatch/fill_response.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Serves the transactional calls of TiKV's protocol by translating them to kv::TxnKv.
//
// Each method uses its request only during the call, fills `response` later and then runs `done`
// once, on any thread. Routing errors go into `region_error`. Key errors, such as locks and
// conflicts, and invalid requests go into `error`. The gRPC call itself never fails. Thread-safe.
class TxnService {
 public:
  using Finished = UniqueFunction<void()>;

  // `txn` outlives the service.
  TxnService(kv::TxnKv& txn, ServingConfig config) : txn_(txn), config_(std::move(config)) {}

  // Registers all methods as unary calls. The service outlives the server.
  void Register(Methods* methods);
  const store::RegionAccess& regions() const { return txn_.regions(); }

  void Get(const RequestContext&, const kvrpcpb::GetRequest&, kvrpcpb::GetResponse*, Finished done);
  void BatchGet(const RequestContext&, const kvrpcpb::BatchGetRequest&, kvrpcpb::BatchGetResponse*,
                Finished done);
  void Scan(const RequestContext&, const kvrpcpb::ScanRequest&, kvrpcpb::ScanResponse*,
            Finished done);
  // Like Scan(), but cheaper: the pairs before the first lock are serialized into `pairs` instead.
  void EncodedScan(const RequestContext&, const kvrpcpb::ScanRequest&, kvrpcpb::ScanResponse*,
                   Finished done, transport::ByteChain* pairs);
  void Prewrite(const RequestContext&, const kvrpcpb::PrewriteRequest&, kvrpcpb::PrewriteResponse*,
                Finished done);
  void Commit(const RequestContext&, const kvrpcpb::CommitRequest&, kvrpcpb::CommitResponse*,
              Finished done);
  void Cleanup(const RequestContext&, const kvrpcpb::CleanupRequest&, kvrpcpb::CleanupResponse*,
               Finished done);
  void BatchRollback(const RequestContext&, const kvrpcpb::BatchRollbackRequest&,
                     kvrpcpb::BatchRollbackResponse*, Finished done);
  void ScanLock(const RequestContext&, const kvrpcpb::ScanLockRequest&, kvrpcpb::ScanLockResponse*,
                Finished done);
  // Without keys, this resolves the region's locks on all keys that `caller` may read.
  // PessimisticRollback() does the same.
  void ResolveLock(const RequestContext&, const kvrpcpb::ResolveLockRequest&,
                   kvrpcpb::ResolveLockResponse*, Finished done,
                   std::shared_ptr<const transport::Caller> caller);
  void CheckTxnStatus(const RequestContext&, const kvrpcpb::CheckTxnStatusRequest&,
                      kvrpcpb::CheckTxnStatusResponse*, Finished done);
  void PessimisticLock(const RequestContext&, const kvrpcpb::PessimisticLockRequest&,
                       kvrpcpb::PessimisticLockResponse*, Finished done);
  void PessimisticRollback(const RequestContext&, const kvrpcpb::PessimisticRollbackRequest&,
                           kvrpcpb::PessimisticRollbackResponse*, Finished done,
                           std::shared_ptr<const transport::Caller> caller);
  void CheckSecondaryLocks(const RequestContext&, const kvrpcpb::CheckSecondaryLocksRequest&,
                           kvrpcpb::CheckSecondaryLocksResponse*, Finished done);
  void TxnHeartBeat(const RequestContext&, const kvrpcpb::TxnHeartBeatRequest&,
                    kvrpcpb::TxnHeartBeatResponse*, Finished done);
  void MvccGetByKey(const RequestContext&, const kvrpcpb::MvccGetByKeyRequest&,
                    kvrpcpb::MvccGetByKeyResponse*, Finished done);
  void MvccGetByStartTs(const RequestContext&, const kvrpcpb::MvccGetByStartTsRequest&,
                        kvrpcpb::MvccGetByStartTsResponse*, Finished done);
  void Flush(const RequestContext&, const kvrpcpb::FlushRequest&, kvrpcpb::FlushResponse*,
             Finished done);
  void BufferBatchGet(const RequestContext&, const kvrpcpb::BufferBatchGetRequest&,
                      kvrpcpb::BufferBatchGetResponse*, Finished done);
  // Updates txn::StatusCache, which only helps to advance the resolved timestamp. Prewrites and
  // readers do not rely on it: they check the transaction's records and its primary lock.
  void BroadcastTxnStatus(const RequestContext&, const kvrpcpb::BroadcastTxnStatusRequest&,
                          kvrpcpb::BroadcastTxnStatusResponse*, Finished done);
  void GetLockWaitInfo(const RequestContext&, const kvrpcpb::GetLockWaitInfoRequest&,
                       kvrpcpb::GetLockWaitInfoResponse*, Finished done);
  void PrepareFlashbackToVersion(const RequestContext&,
                                 const kvrpcpb::PrepareFlashbackToVersionRequest&,
                                 kvrpcpb::PrepareFlashbackToVersionResponse*, Finished done);
  void FlashbackToVersion(const RequestContext&, const kvrpcpb::FlashbackToVersionRequest&,
                          kvrpcpb::FlashbackToVersionResponse*, Finished done);
  void UnsafeDestroyRange(const RequestContext&, const kvrpcpb::UnsafeDestroyRangeRequest&,
                          kvrpcpb::UnsafeDestroyRangeResponse*, Finished done);
  void DeleteRange(const RequestContext&, const kvrpcpb::DeleteRangeRequest&,
                   kvrpcpb::DeleteRangeResponse*, Finished done);

 private:
  // `sink` may be null; see kv::TxnScan.
  void ScanInto(const RequestContext& context, const kvrpcpb::ScanRequest& request,
                mvcc::PairSink* sink, kvrpcpb::ScanResponse* response, Finished done);
  // Returns a callback that completes the call. It converts errors itself. It passes a value to
  // `fill`, and then adds the execution details from the trace.
  template <class T, class Response, class Fill = IgnoreValue>
  kv::TxnDone<T> TxnCallback(const RequestContext& context, Response* response, Finished done,
                             Fill fill = {}) const;
  // Returns the callback for a command whose outcome consists only of key errors.
  template <class Response>
  kv::TxnDone<txn::Outcome> OutcomeCallback(const RequestContext& context, Response* response,
                                            Finished done) const;

  kv::TxnKv& txn_;
  const ServingConfig config_;
};

}  // namespace rutile::rpc
