#include "placement/etcd/commands.h"

#include <algorithm>
#include <set>
#include <utility>

#include "codec/fields.h"

namespace rutile::placement {

void Fields(auto& io, codec::Is<EtcdKeyRange> auto& keys) { io(keys.key, keys.end); }
void Fields(auto& io, codec::Is<EtcdRangeOp> auto& read) {
  io(read.keys, read.revision, read.limit, read.sort, read.sort_by, read.count_only,
     read.min_mod_revision, read.max_mod_revision, read.min_create_revision,
     read.max_create_revision);
}
void Fields(auto& io, codec::Is<EtcdPutOp> auto& write) {
  io(write.key, write.value, write.lease, write.ignore_value, write.ignore_lease, write.prev_kv);
}
void Fields(auto& io, codec::Is<EtcdDeleteOp> auto& erase) { io(erase.keys, erase.prev_kv); }
void Fields(auto& io, codec::Is<EtcdCompare> auto& compare) {
  io(compare.keys, compare.result, compare.target, compare.number, compare.value);
}
void Fields(auto& io, codec::Is<EtcdTxn> auto& txn) { io(txn.compare, txn.success, txn.failure); }
void Fields(auto& io, codec::Is<GrantLease> auto& grant) { io(grant.id, grant.ttl_seconds); }
void Fields(auto& io, codec::Is<RevokeLeases::LeaseRef> auto& one) { io(one.id, one.granted_at); }
void Fields(auto& io, codec::Is<RevokeLeases> auto& end) { io(end.leases); }
void Fields(auto& io, codec::Is<CompactHistory> auto& compact) { io(compact.revision); }
void Fields(auto& io, codec::Is<Lease> auto& lease) {
  io(lease.id, lease.ttl_seconds, lease.granted_at);
}
void Fields(auto& io, codec::Is<EtcdKeyValue> auto& version) {
  io(version.key, version.value, version.create_revision, version.mod_revision, version.version,
     version.lease);
}
void Fields(auto& io, codec::Is<EtcdOpResult> auto& result) {
  io(result.kvs, result.count, result.more, result.succeeded, result.results);
}
void Fields(auto& io, codec::Is<EtcdOutcome> auto& outcome) {
  io(outcome.error, outcome.revision, outcome.lease, outcome.result);
}

namespace {

template <class T>
Result<T> Decode(std::string_view bytes, const char* what) {
  if (T value; codec::DecodeFields(bytes, value)) return value;
  return Status(Code::kCorruption, std::string(what) + ": malformed encoding");
}

// The keys that a list of operations may write. The two branches of a nested transaction may write
// the same key, because only one of them runs.
struct WriteSet {
  std::set<std::string_view> puts = {};
  std::vector<const EtcdKeyRange*> deletes = {};
  bool has_duplicate = false;

  bool Deletes(std::string_view key) const {
    return std::any_of(deletes.begin(), deletes.end(),
                       [&](const EtcdKeyRange* keys) { return keys->Contains(key); });
  }
  void Put(std::string_view key, bool may_exist = false) {
    has_duplicate = has_duplicate || (!puts.insert(key).second && !may_exist) || Deletes(key);
  }
};

WriteSet WritesOf(const std::vector<EtcdOp>& operations) {
  WriteSet all;
  for (const EtcdOp& operation : operations) {
    if (const auto* erase = std::get_if<EtcdDeleteOp>(&operation)) {
      all.deletes.push_back(&erase->keys);
    }
  }
  for (const EtcdOp& operation : operations) {
    const auto* nested = std::get_if<std::vector<EtcdTxn>>(&operation);
    if (nested == nullptr) continue;
    for (const EtcdTxn& txn : *nested) {
      const WriteSet one = WritesOf(txn.success), other = WritesOf(txn.failure);
      all.has_duplicate = all.has_duplicate || one.has_duplicate || other.has_duplicate ||
                          std::any_of(all.puts.begin(), all.puts.end(), [&](std::string_view key) {
                            return one.Deletes(key) || other.Deletes(key);
                          });
      for (const std::string_view key : one.puts) all.Put(key);
      for (const std::string_view key : other.puts) all.Put(key, one.puts.contains(key));
      all.deletes.insert(all.deletes.end(), one.deletes.begin(), one.deletes.end());
      all.deletes.insert(all.deletes.end(), other.deletes.begin(), other.deletes.end());
    }
  }
  for (const EtcdOp& operation : operations) {
    if (const auto* write = std::get_if<EtcdPutOp>(&operation)) all.Put(write->key);
  }
  return all;
}

}  // namespace

void AppendEtcdCommand(const EtcdCommand& command, std::string* out) {
  codec::FieldWriter{out}(command);
}

Result<EtcdCommand> DecodeEtcdCommand(std::string_view bytes) {
  return Decode<EtcdCommand>(bytes, "etcd command");
}

std::string EncodeEtcdOutcome(const EtcdOutcome& outcome) { return codec::EncodeFields(outcome); }

Result<EtcdOutcome> DecodeEtcdOutcome(std::string_view bytes) {
  return Decode<EtcdOutcome>(bytes, "etcd command result");
}

bool HasDuplicateKey(const EtcdTxn& txn) {
  return WritesOf(txn.success).has_duplicate || WritesOf(txn.failure).has_duplicate;
}

}  // namespace rutile::placement
