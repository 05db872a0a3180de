#include "rpc/services/etcd/etcd_service.h"

#include <memory>
#include <string>
#include <utility>

#include "placement/etcd/apply.h"
#include "proto/etcd.pb.h"
#include "rpc/services/etcd/etcd_convert.h"
#include "rpc/services/etcd/etcd_lease.h"
#include "rpc/services/etcd/etcd_watch.h"

namespace rutile::rpc {
namespace {

namespace etcd = etcdserverpb;

using placement::Placement;
using placement::ValueOutcome;
using View = std::shared_ptr<const placement::State>;

Result<ValueOutcome> ReadFrom(const placement::State& state, const placement::ValueTxn& txn) {
  RUTILE_ASSIGN_OR_RETURN(ValueOutcome outcome, placement::ReadTxn(state.values, txn));
  RUTILE_RETURN_IF_ERROR(ToStatus(outcome.error));
  return outcome;
}

// Runs a transaction wherever that can be; `done` gets what came of it, or an error in etcd's
// words.
void Run(Placement& placement, placement::ValueTxn txn,
         UniqueFunction<void(Result<ValueOutcome>)> done) {
  if (!placement::OnlyReads(txn)) {
    return placement.Execute(placement::ValueCommand(std::move(txn)),
                             [done = std::move(done)](const Result<std::string>& result) mutable {
                               done(ToOutcome(result));
                             });
  }
  placement.CurrentView([txn = std::move(txn), done = std::move(done)](Result<View> view) mutable {
    if (!view.ok()) return done(ToEtcdStatus(view.status()));
    done(ReadFrom(*view.value(), txn));
  });
}

// Answers a request that is a transaction of one operation: `fill` takes its result.
template <class Response, class Operation, class Fill>
void RunAlone(Placement& placement, Result<Operation> operation, Response* response, Done done,
              Fill fill) {
  if (!operation.ok()) return done(operation.status());
  Run(placement, Alone(std::move(operation).value()),
      [&placement, response, fill, done = std::move(done)](Result<ValueOutcome> outcome) mutable {
        if (!outcome.ok()) return done(outcome.status());
        FillHeader(placement, outcome.value().revision, response->mutable_header());
        fill(outcome.value().result.results.front());
        done();
      });
}

void Range(Placement& placement, const etcd::RangeRequest& request, etcd::RangeResponse* response,
           Done done) {
  Result<placement::ReadValues> read = ToRead(request);
  if (request.serializable() && read.ok()) {
    // From what this member has.
    const Result<ValueOutcome> outcome =
        ReadFrom(*placement.View(), Alone(std::move(read).value()));
    if (!outcome.ok()) return done(outcome.status());
    FillHeader(placement, outcome.value().revision, response->mutable_header());
    FillRange(request, outcome.value().result.results.front(), response);
    return done();
  }
  RunAlone(placement, std::move(read), response, std::move(done),
           [&request, response](const auto& result) { FillRange(request, result, response); });
}

void Txn(Placement& placement, const etcd::TxnRequest& request, etcd::TxnResponse* response,
         Done done) {
  Result<placement::ValueTxn> txn = ToTxn(request);
  if (!txn.ok()) return done(txn.status());
  Run(placement, std::move(txn).value(),
      [&placement, &request, response,
       done = std::move(done)](Result<ValueOutcome> outcome) mutable {
        if (!outcome.ok()) return done(outcome.status());
        FillTxn(placement, outcome.value().revision, request, outcome.value().result, response);
        done();
      });
}

void Compact(Placement& placement, const etcd::CompactionRequest& request,
             etcd::CompactionResponse* response, Done done) {
  placement.Execute(
      placement::ValueCommand(placement::CompactValues{.revision = request.revision()}),
      [&placement, response, done = std::move(done)](const Result<std::string>& result) mutable {
        const Result<ValueOutcome> outcome = ToOutcome(result);
        if (!outcome.ok()) return done(outcome.status());
        FillHeader(placement, outcome.value().revision, response->mutable_header());
        done();
      });
}

void RegisterKv(Placement& placement, Methods* methods) {
  methods->Handle<etcd::RangeRequest, etcd::RangeResponse>(
      "/etcdserverpb.KV/Range", [&placement](const auto& request, auto* response, Done done) {
        Range(placement, request, response, std::move(done));
      });
  methods->Handle<etcd::PutRequest, etcd::PutResponse>(
      "/etcdserverpb.KV/Put", [&placement](const auto& request, auto* response, Done done) {
        RunAlone(placement, ToWrite(request), response, std::move(done),
                 [response](const auto& result) { FillPut(result, response); });
      });
  methods->Handle<etcd::DeleteRangeRequest, etcd::DeleteRangeResponse>(
      "/etcdserverpb.KV/DeleteRange", [&placement](const auto& request, auto* response, Done done) {
        RunAlone(placement, ToDelete(request), response, std::move(done),
                 [response](const auto& result) { FillDelete(result, response); });
      });
  methods->Handle<etcd::TxnRequest, etcd::TxnResponse>(
      "/etcdserverpb.KV/Txn", [&placement](const auto& request, auto* response, Done done) {
        Txn(placement, request, response, std::move(done));
      });
  methods->Handle<etcd::CompactionRequest, etcd::CompactionResponse>(
      "/etcdserverpb.KV/Compact", [&placement](const auto& request, auto* response, Done done) {
        Compact(placement, request, response, std::move(done));
      });
}

}  // namespace

void RegisterEtcdCalls(Placement& placement, const Clock& clock, const std::string& scheme,
                       Methods* methods) {
  RegisterKv(placement, methods);
  RegisterEtcdLeases(placement, methods);
  RegisterEtcdWatches(placement, clock, methods);
  methods->Handle<etcd::MemberListRequest, etcd::MemberListResponse>(
      "/etcdserverpb.Cluster/MemberList",
      [&placement, scheme](const etcd::MemberListRequest&, etcd::MemberListResponse* response,
                           Done done) {
        FillHeader(placement, placement.View()->values.revision(), response->mutable_header());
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
