#pragma once

#include "base/status.h"
#include "placement/etcd/commands.h"
#include "placement/placement.h"
#include "proto/etcd.pb.h"

namespace rutile::rpc {

// etcd's messages as placement's commands, and back. Errors have etcd's own words and codes:
// clients compare them.

void FillHeader(const placement::Placement& placement, placement::Revision revision,
                etcdserverpb::ResponseHeader* header);

Status ToStatus(placement::ValueError error);
// What kept placement from answering, where `status` says so; else the same.
Status ToEtcdStatus(const Status& status);
// Of a command about values.
Result<placement::ValueOutcome> ToOutcome(const Result<std::string>& result);

// Whether a request that writes is as small as those that etcd takes.
Status CheckSize(const google::protobuf::Message& request);

Result<placement::ReadValues> ToRead(const etcdserverpb::RangeRequest& request);
Result<placement::WriteValue> ToWrite(const etcdserverpb::PutRequest& request);
Result<placement::DeleteValues> ToDelete(const etcdserverpb::DeleteRangeRequest& request);
Result<placement::ValueTxn> ToTxn(const etcdserverpb::TxnRequest& request);
// A transaction of that alone.
placement::ValueTxn Alone(placement::ValueOperation operation);

// Into a mvccpb::KeyValue, or what has the same fields.
template <class KeyValue>
void FillPair(const placement::ValueVersion& pair, KeyValue* out) {
  out->set_key(pair.key);
  out->set_value(pair.value);
  out->set_create_revision(pair.created);
  out->set_mod_revision(pair.modified);
  out->set_version(pair.version);
  out->set_lease(pair.lease);
}

void FillRange(const etcdserverpb::RangeRequest& request, const placement::ValueResult& result,
               etcdserverpb::RangeResponse* response);
void FillPut(const placement::ValueResult& result, etcdserverpb::PutResponse* response);
void FillDelete(const placement::ValueResult& result, etcdserverpb::DeleteRangeResponse* response);
// `result` is what came of `request`.
void FillTxn(const placement::Placement& placement, placement::Revision revision,
             const etcdserverpb::TxnRequest& request, const placement::ValueResult& result,
             etcdserverpb::TxnResponse* response);

}  // namespace rutile::rpc
