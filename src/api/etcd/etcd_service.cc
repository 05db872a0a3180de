#include "api/etcd/etcd_service.h"

#include <memory>
#include <string>
#include <utility>

#include "api/etcd/etcd_convert.h"
#include "api/etcd/protect_log_task.h"
#include "placement/etcd/apply.h"
#include "proto/etcd.pb.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;

using placement::EtcdOutcome;
using placement::Placement;
using View = std::shared_ptr<const placement::State>;

Result<EtcdOutcome> ReadFrom(const placement::State& state, const placement::EtcdTxn& txn) {
  RUTILE_ASSIGN_OR_RETURN(EtcdOutcome outcome, placement::ReadTxn(state.etcd, txn));
  RUTILE_RETURN_IF_ERROR(ToStatus(outcome.error));
  return outcome;
}

// Runs a read-only transaction as a linearizable local read, and proposes any other. `done` gets
// the outcome or an etcd error.
void RunEtcdTxn(Placement& placement, placement::EtcdTxn txn,
                UniqueFunction<void(Result<EtcdOutcome>)> done) {
  if (!placement::IsReadOnly(txn)) return ExecuteEtcd(placement, std::move(txn), std::move(done));
  placement.CurrentView([txn = std::move(txn), done = std::move(done)](Result<View> view) mutable {
    if (!view.ok()) return done(ToEtcdStatus(view.status()));
    done(ReadFrom(*view.value(), txn));
  });
}

// Runs one operation as a transaction and completes the call. `fill` puts the operation's result
// into the response.
template <class Response, class Operation, class Fill>
void RunSingleOp(Placement& placement, Result<Operation> operation, Response* response, Done done,
                 Fill fill) {
  if (!operation.ok()) return done(operation.status());
  const auto caller = done.caller();
  RunEtcdTxn(placement, SingleOpTxn(std::move(operation).value()),
             FinishWith(std::move(done), [=, &placement](const EtcdOutcome& outcome) {
               FillHeader(placement, outcome.revision, response->mutable_header());
               fill(outcome.result.results.front());
               HideSecretValues(caller.get(), response);
             }));
}

void Range(Placement& placement, const etcd::RangeRequest& request, etcd::RangeResponse* response,
           Done done) {
  Result<placement::EtcdRangeOp> read = ToRangeOp(request);
  if (request.serializable() && read.ok()) {
    // A serializable read uses this member's state, which may be stale.
    const Result<EtcdOutcome> outcome =
        ReadFrom(*placement.View(), SingleOpTxn(std::move(read).value()));
    if (!outcome.ok()) return done(outcome.status());
    FillHeader(placement, outcome.value().revision, response->mutable_header());
    FillRange(request, outcome.value().result.results.front(), response);
    HideSecretValues(done.caller().get(), response);
    return done();
  }
  RunSingleOp(placement, std::move(read), response, std::move(done),
              [&request, response](const auto& result) { FillRange(request, result, response); });
}

void DeleteEtcdRange(Placement& placement, const etcd::DeleteRangeRequest& request,
                     etcd::DeleteRangeResponse* response, Done done) {
  RunSingleOp(placement, ToDeleteOp(request), response, std::move(done),
              [response](const auto& result) { FillDelete(result, response); });
}

void Txn(Placement& placement, const etcd::TxnRequest& request, etcd::TxnResponse* response,
         Done done) {
  Result<placement::EtcdTxn> txn = ToTxn(request);
  if (!txn.ok()) return done(txn.status());
  const auto caller = done.caller();
  RunEtcdTxn(placement, std::move(txn).value(),
             FinishWith(std::move(done), [=, &placement, &request](const EtcdOutcome& outcome) {
               FillTxn(placement, outcome.revision, request, outcome.result, response);
               HideSecretValues(caller.get(), response);
             }));
}

void Compact(Placement& placement, const etcd::CompactionRequest& request,
             etcd::CompactionResponse* response, Done done) {
  ExecuteEtcd(placement, placement::CompactHistory{.revision = request.revision()},
              FinishWith(std::move(done), [&placement, response](const EtcdOutcome& outcome) {
                FillHeader(placement, outcome.revision, response->mutable_header());
              }));
}

}  // namespace

void RegisterEtcdCalls(Placement& placement, const Clock& clock, const std::string& scheme,
                       Methods* methods) {
  methods->Handle<etcd::RangeRequest, etcd::RangeResponse>("/etcdserverpb.KV/Range",
                                                           ProtectLogTask(placement, Range));
  methods->Handle<etcd::PutRequest, etcd::PutResponse>(
      "/etcdserverpb.KV/Put", [&placement](const auto& request, auto* response, Done done) {
        RunSingleOp(placement, ToPutOp(request), response, std::move(done),
                    [response](const auto& result) { FillPut(result, response); });
      });
  methods->Handle<etcd::DeleteRangeRequest, etcd::DeleteRangeResponse>(
      "/etcdserverpb.KV/DeleteRange", ProtectLogTask(placement, DeleteEtcdRange));
  methods->Handle<etcd::TxnRequest, etcd::TxnResponse>("/etcdserverpb.KV/Txn",
                                                       ProtectLogTask(placement, Txn));
  methods->HandleWith("/etcdserverpb.KV/Compact", Compact, placement);
  RegisterEtcdLeases(placement, methods);
  RegisterEtcdWatches(placement, clock, methods);
  methods->Handle<etcd::MemberListRequest, etcd::MemberListResponse>(
      "/etcdserverpb.Cluster/MemberList",
      [&placement, scheme](const etcd::MemberListRequest&, etcd::MemberListResponse* response,
                           Done done) {
        FillHeader(placement, placement.View()->etcd.revision(), response->mutable_header());
        for (const placement::Member& member : placement.members()) {
          etcd::Member* out = response->add_members();
          out->set_id(member.store.value());
          out->set_name(member.name);
          out->add_peerurls(scheme + "://" + member.address);
          out->add_clienturls(scheme + "://" + member.address);
        }
        done();
      });
}

}  // namespace rutile::rpc
