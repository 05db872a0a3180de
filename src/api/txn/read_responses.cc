#include "api/txn/read_responses.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "api/txn/txn_errors.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::rpc {
namespace {

// `result` is a variant that holds a lock or a newer record.
void FillReadError(const ReadResponder& read, const auto& result, kvrpcpb::KeyError* out) {
  const auto* locked = std::get_if<mvcc::KeyIsLocked>(&result);
  if (locked != nullptr && !read.must_be_latest) return ToProto(*locked, out->mutable_locked());
  out->set_retryable(std::string(mvcc::NotLatestError(read.at).message()));
  kvrpcpb::WriteConflict* conflict = out->mutable_conflict();
  conflict->set_reason(kvrpcpb::WriteConflict::RcCheckTs);
  conflict->set_start_ts(read.at.value());
  if (locked != nullptr) {
    conflict->set_key(locked->key);
    conflict->set_conflict_ts(locked->lock.start_ts.value());
    conflict->set_primary(locked->lock.primary);
  } else {
    const auto& newer = std::get<mvcc::NewerRecord>(result);
    conflict->set_key(newer.key);
    // client-go strips the keyspace from this field, and retries until it times out if there is
    // none.
    if (read.has_keyspaces) conflict->set_primary(newer.key);
    conflict->set_conflict_commit_ts(newer.commit_ts.value());
  }
}

void FillReadPairs(const ReadResponder& read, kv::TxnItems items,
                   google::protobuf::RepeatedPtrField<kvrpcpb::KvPair>* pairs) {
  pairs->Reserve(static_cast<int>(items.size()));
  for (auto& item : items) {
    kvrpcpb::KvPair* out = pairs->Add();
    if (auto* pair = std::get_if<mvcc::Scanner::Pair>(&item)) {
      out->set_key(std::move(pair->key));
      out->set_value(std::move(pair->value));
      if (read.with_commit_ts) out->set_commit_ts(pair->commit_ts.value());
    } else {
      FillReadError(read, item, out->mutable_error());
      if (out->error().has_locked()) out->set_key(out->error().locked().key());
    }
  }
}

}  // namespace

void ReadResponder::operator()(mvcc::ReadResult read, kvrpcpb::GetResponse* out) const {
  auto* found = std::get_if<std::optional<mvcc::FoundValue>>(&read);
  if (found == nullptr) return FillReadError(*this, read, out->mutable_error());
  if (!*found) return out->set_not_found(true);
  out->set_value(std::move((*found)->value));
  if (with_commit_ts) out->set_commit_ts((*found)->commit_ts.value());
}

void ReadResponder::operator()(kv::TxnItems items, kvrpcpb::BatchGetResponse* out) const {
  FillReadPairs(*this, std::move(items), out->mutable_pairs());
}

void ReadResponder::operator()(kv::TxnItems items, kvrpcpb::ScanResponse* out) const {
  if (must_be_latest) {
    for (const auto& item : items) {
      if (std::holds_alternative<mvcc::Scanner::Pair>(item)) continue;
      FillReadError(*this, item, out->mutable_error());
      // Some clients check only the pairs.
      *out->add_pairs()->mutable_error() = out->error();
      return;
    }
  }
  FillReadPairs(*this, std::move(items), out->mutable_pairs());
}

}  // namespace rutile::rpc
