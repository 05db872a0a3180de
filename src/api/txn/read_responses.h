#pragma once

#include "kv/txn/txn_types.h"
#include "mvcc/reader.h"

namespace kvrpcpb {
class BatchGetResponse;
class GetResponse;
class ScanResponse;
}  // namespace kvrpcpb

namespace rutile::rpc {

// Fills the responses of transactional reads. The fields are those of the request that shape its
// response.
struct ReadResponder {
  void operator()(mvcc::ReadResult read, kvrpcpb::GetResponse* out) const;
  void operator()(kv::TxnItems items, kvrpcpb::BatchGetResponse* out) const;
  // A write conflict fails the whole scan.
  void operator()(kv::TxnItems items, kvrpcpb::ScanResponse* out) const;

  mvcc::Timestamp at = {};
  bool must_be_latest = false;  // Locks are reported as write conflicts; see mvcc::View.
  bool with_commit_ts = false;
  bool has_keyspaces = false;
};

}  // namespace rutile::rpc
