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

// Counts the writes that placement's values have seen; etcd's, as all below: the first is 2.
using Revision = std::int64_t;

// One key, or a range of them, in the words of etcd's protocol.
struct ValueKeys {
  std::string key = {};
  std::string end = {};  // Exclusive. Empty: `key` alone. One zero byte: all keys from `key` on.

  bool Contains(std::string_view other) const;
  static ValueKeys WithPrefix(std::string_view prefix);
};

// What a key became with one write.
struct ValueVersion {
  std::string key = {};
  std::string value = {};
  Revision created = 0;      // Of the write that made the key, or made it again.
  Revision modified = 0;     // Of this write.
  std::int64_t version = 0;  // Writes since the key was made, this one included.
  std::int64_t lease = 0;    // The key goes with it; 0: with none.
  std::uint32_t order = 0;   // Among the keys written in that revision.
  bool deleted = false;      // `value`, `created`, `version` and `lease` are those of nothing.
};
using ValuePtr = std::shared_ptr<const ValueVersion>;

// Keys that are written with a lease are deleted when it ends.
struct Lease {
  std::int64_t id = 0;
  std::int64_t ttl_seconds = 0;
  std::uint64_t granted_at = 0;  // The index in the log: tells it from another with this id.
};

// Small values that clients keep with placement, with the history of the last kMaxHistory
// revisions. A copy costs nothing and never changes.
//
// Changes go to the engine with the same call. The last of each revision is EndRevision.
class Values {
 public:
  // These are part of what a command means: whoever changes one lets replicas of two versions
  // differ.
  static constexpr Revision kMaxHistory = 10'000;
  static constexpr std::size_t kMaxHistoryBytes = 32u << 20;
  static constexpr std::size_t kMaxBytes = 128u << 20;  // Of what is not history.
  static constexpr std::size_t kMaxLeases = 100'000;
  static constexpr Revision kNewest = std::numeric_limits<Revision>::max();

  Revision revision() const { return revision_; }
  // Reads and watches begin here or later.
  Revision compacted() const { return compacted_; }
  std::size_t bytes() const { return bytes_; }

  // Null: there is no such key.
  ValuePtr Find(std::string_view key, Revision at = kNewest) const;
  // In the order of the keys, until `visit` returns false.
  void Visit(const ValueKeys& keys, Revision at,
             const std::function<bool(const ValuePtr&)>& visit) const;
  // All writes and deletions from a revision on, in their order, likewise.
  void VisitWrites(Revision from, const std::function<bool(const ValuePtr&)>& visit) const;
  // What the key was before that write; null: it was not there, or nobody knows any more.
  ValuePtr Before(const ValueVersion& version) const;

  // The newest values as a map of strings has them, for who wants no more. Valid as long as this
  // object is.
  class Iterator;
  Iterator find(std::string_view key) const;
  Iterator lower_bound(std::string_view key) const;
  Iterator end() const;

  std::shared_ptr<const Lease> FindLease(std::int64_t id) const { return leases_.Find(id); }
  void VisitLeases(const std::function<bool(const std::shared_ptr<const Lease>&)>& visit) const;
  std::size_t lease_count() const { return leases_.size(); }
  void VisitKeysOf(std::int64_t lease, const std::function<bool(const std::string&)>& visit) const;

  // --- Changes, by placement's state machine alone.

  // In the revision after revision(). A key can be written once in each.
  void Put(std::string_view key, std::string_view value, std::int64_t lease,
           engine::WriteBatch& changes);
  void Delete(std::string_view key, engine::WriteBatch& changes);
  // Nothing happens unless something was written.
  void EndRevision(engine::WriteBatch& changes);
  // Forgets what only reads before `revision` need. Requires compacted() < revision <= revision().
  void Compact(Revision revision, engine::WriteBatch& changes);
  void AddLease(const Lease& lease, engine::WriteBatch& changes);
  void RemoveLease(std::int64_t id, engine::WriteBatch& changes);

  // Earlier versions kept values without revisions. What they have written is of revision 1, and
  // commands of theirs go on to mean what they meant until the first one of ours comes, so that a
  // replica that was replaced in between has what the others have.
  bool has_revisions() const { return has_revisions_; }
  void PutPlain(std::string_view key, const std::optional<std::string>& value,
                engine::WriteBatch& changes);
  void BeginRevisions(engine::WriteBatch& changes);

  // Takes in a pair of the engine, whose key is `name` below placement's. Nothing: it is not one of
  // these. False: no version of ours has written it.
  std::optional<bool> Load(std::string_view name, std::string_view value);

 private:
  struct ByKey {
    static std::tuple<std::string_view, Revision> Key(const ValueVersion& version) {
      return {version.key, version.modified};
    }
  };
  struct ByRevision {
    static std::tuple<Revision, std::uint32_t, std::string_view> Key(const ValueVersion& version) {
      return {version.modified, version.order, version.key};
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

  // The last version of `key` up to `at`, deletions included.
  ValuePtr Last(std::string_view key, Revision at) const;
  void Add(ValueVersion version);
  void Write(ValueVersion version, engine::WriteBatch& changes);
  void Forget(const ValueVersion& version, engine::WriteBatch& changes);
  void CompactOnce(engine::WriteBatch& changes);
  void StoreRevisions(engine::WriteBatch& changes) const;

  Revision revision_ = 1;
  Revision compacted_ = 1;
  std::uint32_t written_ = 0;  // In the revision under way.
  bool has_revisions_ = false;
  std::size_t bytes_ = 0;
  std::size_t history_bytes_ = 0;  // Of deletions, and of what was written over.
  PersistentSet<ValueVersion, ByKey> versions_ = {};
  PersistentSet<ValueVersion, ByRevision> writes_ = {};  // The same, in another order.
  PersistentSet<Lease, ById> leases_ = {};
  PersistentSet<LeasedKey, ByLease> leased_ = {};  // Keys that are there.
};

class Values::Iterator {
 public:
  struct Pair {
    const std::string& first;
    const std::string& second;
    const Pair* operator->() const { return this; }
  };
  Iterator(const Values& values, ValuePtr at) : values_(&values), at_(std::move(at)) {}

  Pair operator->() const { return {.first = at_->key, .second = at_->value}; }
  Iterator& operator++() { return *this = values_->lower_bound(at_->key + '\0'); }
  bool operator==(const Iterator& other) const { return at_ == other.at_; }

 private:
  const Values* values_;
  ValuePtr at_;  // Null: the end.
};

}  // namespace rutile::placement
