#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "engine/kv_engine.h"
#include "placement/etcd/persistent_set.h"

namespace rutile::placement {

// An etcd revision, which numbers the changes of the store. An empty store is at revision 1.
using Revision = std::int64_t;

// A single key or a key range, with the conventions of etcd's `key` and `range_end`.
struct EtcdKeyRange {
  std::string key = {};
  // The exclusive end. If it is empty, only `key` is selected. A single zero byte selects all keys
  // from `key` on.
  std::string end = {};

  bool Contains(std::string_view other) const;
  static EtcdKeyRange WithPrefix(std::string_view prefix);
};

// One version of a key, like etcd's mvccpb::KeyValue.
struct EtcdKeyValue {
  std::string key = {};
  std::string value = {};
  Revision create_revision = 0;  // The revision at which the key was last created.
  Revision mod_revision = 0;     // The revision of this write.
  std::int64_t version = 0;      // The number of writes since creation, including this one.
  std::int64_t lease = 0;        // The id of the attached lease, or zero.
  std::uint32_t order = 0;       // The position within its revision (etcd's sub-revision).
  // True for a tombstone. Its `value`, `create_revision`, `version` and `lease` are empty or zero.
  bool deleted = false;
};
using EtcdKeyValuePtr = std::shared_ptr<const EtcdKeyValue>;

// An etcd lease. The keys that are attached to it are deleted when it expires or is revoked.
struct Lease {
  std::int64_t id = 0;
  std::int64_t ttl_seconds = 0;
  // The log index of the grant. It distinguishes leases that reuse an id.
  std::uint64_t granted_at = 0;
};

// The multi-version key-value store behind the etcd API, with the history of up to kMaxHistory
// revisions.
//
// All data is in memory, in persistent trees, so a copy is a snapshot that takes constant time.
// Each mutation also adds its records to a write batch for the engine.
//
// Not thread-safe, but any thread may read a copy that is no longer modified.
class EtcdStore {
 public:
  // These limits affect the result of applying a command. Changing one makes replicas of different
  // releases diverge.
  static constexpr Revision kMaxHistory = 10'000;
  static constexpr std::size_t kMaxHistoryBytes = 32u << 20;
  // Limits the live data, without the history.
  static constexpr std::size_t kMaxBytes = 128u << 20;
  static constexpr std::size_t kMaxLeases = 100'000;
  static constexpr Revision kNewest = std::numeric_limits<Revision>::max();

  Revision revision() const { return revision_; }
  // Returns the oldest revision that can still be read or watched.
  Revision compacted() const { return compacted_; }
  std::size_t bytes() const { return bytes_; }

  // Returns the key's version at revision `at`, or null if the key did not exist then.
  EtcdKeyValuePtr Find(std::string_view key, Revision at = kNewest) const;
  // Returns the latest value of the key, if it exists.
  std::optional<std::string> Get(std::string_view key) const;
  // Calls `visit` for the keys in `keys` at revision `at`, in key order, until it returns false.
  void Visit(const EtcdKeyRange& keys, Revision at,
             const std::function<bool(const EtcdKeyValuePtr&)>& visit) const;
  // Calls `visit` for all puts and deletions from revision `from` on, in the order in which they
  // were written, until it returns false.
  void VisitHistory(Revision from, const std::function<bool(const EtcdKeyValuePtr&)>& visit) const;
  // Returns the version that `version` has replaced, or null if the key did not exist or that
  // version was compacted.
  EtcdKeyValuePtr Previous(const EtcdKeyValue& version) const;

  std::shared_ptr<const Lease> FindLease(std::int64_t id) const { return leases_.Find(id); }
  void VisitLeases(const std::function<bool(const std::shared_ptr<const Lease>&)>& visit) const;
  std::size_t lease_count() const { return leases_.size(); }
  void VisitLeaseKeys(std::int64_t lease,
                      const std::function<bool(const std::string&)>& visit) const;

  // --- Mutations. Only placement's state machine calls these.

  // These write at revision() + 1. REQUIRES: each key is written at most once before EndRevision().
  void Put(std::string_view key, std::string_view value, std::int64_t lease,
           engine::WriteBatch& changes);
  void Delete(std::string_view key, engine::WriteBatch& changes);
  // Advances the revision and compacts any history beyond the limits. It does nothing if nothing
  // was written.
  void EndRevision(engine::WriteBatch& changes);
  // Drops the versions that only reads before `revision` need. REQUIRES: compacted() < revision <=
  // revision().
  void Compact(Revision revision, engine::WriteBatch& changes);
  void AddLease(const Lease& lease, engine::WriteBatch& changes);
  void RemoveLease(std::int64_t id, engine::WriteBatch& changes);

  // Earlier releases stored keys without revisions. Such keys count as written at revision 1.
  // PutValue keeps that format until the first EtcdCommand converts all keys with BeginRevisions().
  // A replica that was upgraded in the meantime therefore has the same records as the others.
  bool has_revisions() const { return has_revisions_; }
  void PutUnversioned(std::string_view key, const std::optional<std::string>& value,
                      engine::WriteBatch& changes);
  void BeginRevisions(engine::WriteBatch& changes);

  // Loads one engine record, whose key is `name` without placement's prefix. Returns nullopt if the
  // record does not belong to this store, and false if it is malformed.
  std::optional<bool> Load(std::string_view name, std::string_view value);

 private:
  struct ByKey {
    static std::tuple<std::string_view, Revision> Key(const EtcdKeyValue& version) {
      return {version.key, version.mod_revision};
    }
  };
  struct ByRevision {
    static std::tuple<Revision, std::uint32_t, std::string_view> Key(const EtcdKeyValue& version) {
      return {version.mod_revision, version.order, version.key};
    }
  };
  struct ById {
    static std::int64_t Key(const Lease& lease) { return lease.id; }
  };
  struct LeasedKey {
    std::int64_t lease = 0;
    std::string key = {};
  };
  struct ByLease {
    static std::tuple<std::int64_t, std::string_view> Key(const LeasedKey& leased) {
      return {leased.lease, leased.key};
    }
  };

  // Returns the latest version of `key` at or before `at`, which may be a tombstone.
  EtcdKeyValuePtr LastVersion(std::string_view key, Revision at) const;
  void Add(EtcdKeyValue version);
  void Write(EtcdKeyValue version, engine::WriteBatch& changes);
  void DropVersion(const EtcdKeyValue& version, engine::WriteBatch& changes);
  void CompactOnce(engine::WriteBatch& changes);
  void PersistRevisions(engine::WriteBatch& changes) const;

  Revision revision_ = 1;
  Revision compacted_ = 1;
  std::uint32_t pending_writes_ = 0;  // The number of writes since the last EndRevision().
  bool has_revisions_ = false;
  std::size_t bytes_ = 0;          // The size of the live versions.
  std::size_t history_bytes_ = 0;  // The size of tombstones and overwritten versions.
  PersistentSet<EtcdKeyValue, ByKey> versions_ = {};
  PersistentSet<EtcdKeyValue, ByRevision> history_ = {};  // The same versions, ordered by revision.
  PersistentSet<Lease, ById> leases_ = {};
  PersistentSet<LeasedKey, ByLease> leased_ = {};  // The live keys that are attached to a lease.
};

}  // namespace rutile::placement
