#pragma once

#include "api/etcd/secret_values.h"
#include "base/status.h"
#include "placement/etcd/commands.h"
#include "placement/placement.h"
#include "proto/etcd.pb.h"

namespace rutile::rpc {

// Conversions between etcd's protobuf messages and placement's commands. Errors use etcd's exact
// messages and codes, because clients compare them.

void FillHeader(const placement::Placement& placement, placement::Revision revision,
                etcdserverpb::ResponseHeader* header);

Status ToStatus(placement::EtcdError error);
// Translates "no leader" and timeout errors of placement into etcd's. Returns any other status
// unchanged.
Status ToEtcdStatus(const Status& status);
// Proposes `command`. `done` gets its outcome, or an error as etcd would report it.
void ExecuteEtcd(placement::Placement& placement, placement::EtcdCommand command,
                 UniqueFunction<void(Result<placement::EtcdOutcome>)> done);

// Checks a request against etcd's default size limit.
Status CheckSize(const google::protobuf::Message& request);

// These functions validate a request and convert it.
Result<placement::EtcdRangeOp> ToRangeOp(const etcdserverpb::RangeRequest& request);
Result<placement::EtcdPutOp> ToPutOp(const etcdserverpb::PutRequest& request);
Result<placement::EtcdOp> ToDeleteOp(const etcdserverpb::DeleteRangeRequest& request);
Result<placement::EtcdTxn> ToTxn(const etcdserverpb::TxnRequest& request);
// Returns a transaction that consists of only this operation.
placement::EtcdTxn SingleOpTxn(placement::EtcdOp operation);

// `out` is an mvccpb::KeyValue or a message with the same fields.
template <class KeyValue>
void FillPair(const placement::EtcdKeyValue& pair, KeyValue* out) {
  out->set_key(pair.key);
  out->set_value(std::is_same_v<KeyValue, mvccpb::KeyValue> ? pair.value : PublicValueOf(pair));
  out->set_create_revision(pair.create_revision);
  out->set_mod_revision(pair.mod_revision);
  out->set_version(pair.version);
  out->set_lease(pair.lease);
}

void FillRange(const etcdserverpb::RangeRequest& request, const placement::EtcdOpResult& result,
               etcdserverpb::RangeResponse* response);
void FillPut(const placement::EtcdOpResult& result, etcdserverpb::PutResponse* response);
// `response` is that of etcd's DeleteRange or of MetaStorage's Delete.
template <class Response>
void FillDelete(const placement::EtcdOpResult& result, Response* response) {
  for (const placement::EtcdKeyValuePtr& pair : result.kvs)
    FillPair(*pair, response->add_prev_kvs());
  response->set_deleted(response->deleted() + result.count);
  for (const placement::EtcdOpResult& part : result.results) FillDelete(part, response);
}
// `result` is the result of executing `request`.
void FillTxn(const placement::Placement& placement, placement::Revision revision,
             const etcdserverpb::TxnRequest& request, const placement::EtcdOpResult& result,
             etcdserverpb::TxnResponse* response);

}  // namespace rutile::rpc
