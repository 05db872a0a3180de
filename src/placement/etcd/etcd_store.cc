#include "placement/etcd/etcd_store.h"

#include <utility>
#include <vector>

#include "base/key_range.h"
#include "codec/fields.h"
#include "codec/integers.h"
#include "codec/keys.h"

namespace rutile::placement {
namespace {

using engine::ColumnFamily;

// The names of the records in the engine. docs/internals/formats/placement.md gives the encoding.
constexpr std::string_view kUnversionedPrefix = "value/";
constexpr std::string_view kVersionPrefix = "version/";
constexpr std::string_view kLeasePrefix = "lease/";
constexpr std::string_view kRevisionsKey = "revisions";

std::uint64_t Unsigned(std::int64_t value) { return static_cast<std::uint64_t>(value); }
std::int64_t Signed(std::uint64_t value) { return static_cast<std::int64_t>(value); }

std::string UnversionedKey(std::string_view key) {
  return codec::PlacementKey(std::string(kUnversionedPrefix).append(key));
}

std::string VersionKey(const EtcdKeyValue& version) {
  std::string name(kVersionPrefix);
  codec::PutBigEndian64(&name, Unsigned(version.mod_revision));
  codec::PutBigEndian64(&name, version.order);
  return codec::PlacementKey(name.append(version.key));
}

std::string EncodeVersion(const EtcdKeyValue& version) {
  return codec::EncodeFields(codec::Fixed(version.deleted), version.create_revision,
                             version.version, version.lease, version.value);
}

std::optional<EtcdKeyValue> DecodeVersion(std::string_view name, std::string_view bytes) {
  EtcdKeyValue version;
  codec::Reader key(name);
  version.mod_revision = Signed(key.BigEndian64());
  version.order = static_cast<std::uint32_t>(key.BigEndian64());
  version.key = key.rest();
  codec::FieldReader reader(bytes);
  reader(codec::Fixed(version.deleted), version.create_revision, version.version, version.lease,
         version.value);
  if (!key.ok() || !reader.Done()) return std::nullopt;
  return version;
}

std::string LeaseKey(std::int64_t id) {
  std::string name(kLeasePrefix);
  codec::PutBigEndian64(&name, Unsigned(id));
  return codec::PlacementKey(name);
}

std::size_t SizeOf(const EtcdKeyValue& version) {
  // Accounts for the struct and its nodes in two trees. Like the limits in EtcdStore, it affects
  // the result of applying a command and must not change.
  constexpr std::size_t kOverhead = 300;
  return version.key.size() + version.value.size() + kOverhead;
}

}  // namespace

bool EtcdKeyRange::Contains(std::string_view other) const {
  if (end.empty()) return other == key;
  return other >= key && (end == std::string_view("\0", 1) || other < end);
}

EtcdKeyRange EtcdKeyRange::WithPrefix(std::string_view prefix) {
  std::string end = KeyRange::WithPrefix(prefix).upper;
  if (end.empty()) end.push_back('\0');
  return {.key = std::string(prefix), .end = std::move(end)};
}

// --- Reading.

EtcdKeyValuePtr EtcdStore::LastVersion(std::string_view key, Revision at) const {
  const Revision after = at == kNewest ? at : at + 1;
  EtcdKeyValuePtr found = versions_.FindBefore(std::tuple(key, after));
  return found != nullptr && found->key == key ? found : nullptr;
}

EtcdKeyValuePtr EtcdStore::Find(std::string_view key, Revision at) const {
  EtcdKeyValuePtr found = LastVersion(key, at);
  return found != nullptr && !found->deleted ? found : nullptr;
}

std::optional<std::string> EtcdStore::Get(std::string_view key) const {
  const EtcdKeyValuePtr found = Find(key);
  return found == nullptr ? std::nullopt : std::optional(found->value);
}

EtcdKeyValuePtr EtcdStore::Previous(const EtcdKeyValue& version) const {
  return Find(version.key, version.mod_revision - 1);
}

void EtcdStore::Visit(const EtcdKeyRange& keys, Revision at,
                      const std::function<bool(const EtcdKeyValuePtr&)>& visit) const {
  if (keys.end.empty()) {
    if (const EtcdKeyValuePtr found = Find(keys.key, at)) visit(found);
    return;
  }
  // The versions of a key are adjacent and ascending. The last one at or before `at` is visible.
  EtcdKeyValuePtr last;
  bool keep_going = true;
  const auto finish_key = [&] {
    if (last != nullptr && !last->deleted) keep_going = visit(last);
    last = nullptr;
  };
  versions_.VisitFrom(std::tuple(std::string_view(keys.key), Revision{0}),
                      [&](const EtcdKeyValuePtr& version) {
                        if (last != nullptr && last->key != version->key) finish_key();
                        if (!keep_going || !keys.Contains(version->key)) return false;
                        if (version->mod_revision <= at) last = version;
                        return true;
                      });
  if (keep_going) finish_key();
}

void EtcdStore::VisitHistory(Revision from,
                             const std::function<bool(const EtcdKeyValuePtr&)>& visit) const {
  history_.VisitFrom(std::tuple(from, std::uint32_t{0}, std::string_view()), visit);
}

void EtcdStore::VisitLeases(
    const std::function<bool(const std::shared_ptr<const Lease>&)>& visit) const {
  leases_.VisitFrom(std::numeric_limits<std::int64_t>::min(), visit);
}

void EtcdStore::VisitLeaseKeys(std::int64_t lease,
                               const std::function<bool(const std::string&)>& visit) const {
  leased_.VisitFrom(std::tuple(lease, std::string_view()),
                    [&](const std::shared_ptr<const LeasedKey>& leased) {
                      return leased->lease == lease && visit(leased->key);
                    });
}

// --- Mutations.

void EtcdStore::Add(EtcdKeyValue version) {
  if (const EtcdKeyValuePtr last = LastVersion(version.key, kNewest);
      last != nullptr && !last->deleted) {
    bytes_ -= SizeOf(*last);
    history_bytes_ += SizeOf(*last);
    if (last->lease != 0) leased_.Erase(std::tuple(last->lease, std::string_view(last->key)));
  }
  (version.deleted ? history_bytes_ : bytes_) += SizeOf(version);
  if (version.lease != 0) {
    leased_.Insert(std::make_shared<const LeasedKey>(LeasedKey{version.lease, version.key}));
  }
  const EtcdKeyValuePtr added = std::make_shared<const EtcdKeyValue>(std::move(version));
  versions_.Insert(added);
  history_.Insert(added);
}

void EtcdStore::Write(EtcdKeyValue version, engine::WriteBatch& changes) {
  version.mod_revision = revision_ + 1;
  version.order = pending_writes_++;
  changes.Put(ColumnFamily::kMeta, VersionKey(version), EncodeVersion(version));
  Add(std::move(version));
}

void EtcdStore::Put(std::string_view key, std::string_view value, std::int64_t lease,
                    engine::WriteBatch& changes) {
  const EtcdKeyValuePtr before = Find(key);
  Write({.key = std::string(key),
         .value = std::string(value),
         .create_revision = before == nullptr ? revision_ + 1 : before->create_revision,
         .version = before == nullptr ? 1 : before->version + 1,
         .lease = lease},
        changes);
}

void EtcdStore::Delete(std::string_view key, engine::WriteBatch& changes) {
  if (Find(key) != nullptr) Write({.key = std::string(key), .deleted = true}, changes);
}

void EtcdStore::EndRevision(engine::WriteBatch& changes) {
  if (pending_writes_ == 0) return;
  pending_writes_ = 0;
  ++revision_;
  while (revision_ - compacted_ > kMaxHistory ||
         (history_bytes_ > kMaxHistoryBytes && compacted_ < revision_)) {
    CompactOnce(changes);
  }
  PersistRevisions(changes);
}

void EtcdStore::Compact(Revision revision, engine::WriteBatch& changes) {
  while (compacted_ < revision) CompactOnce(changes);
  PersistRevisions(changes);
}

// Compacts one more revision. Reads and watches from that revision on need neither the versions
// that were overwritten by then nor earlier tombstones.
void EtcdStore::CompactOnce(engine::WriteBatch& changes) {
  const Revision next = compacted_ + 1;
  std::vector<EtcdKeyValuePtr> obsolete;
  VisitHistory(compacted_, [&](const EtcdKeyValuePtr& written) {
    if (written->mod_revision > next) return false;
    if (written->mod_revision < next) {
      if (written->deleted) obsolete.push_back(written);
    } else if (EtcdKeyValuePtr before = LastVersion(written->key, compacted_);
               before != nullptr && !before->deleted) {
      obsolete.push_back(std::move(before));
    }
    return true;
  });
  for (const EtcdKeyValuePtr& version : obsolete) DropVersion(*version, changes);
  compacted_ = next;
}

void EtcdStore::DropVersion(const EtcdKeyValue& version, engine::WriteBatch& changes) {
  history_bytes_ -= SizeOf(version);
  changes.Delete(ColumnFamily::kMeta, VersionKey(version));
  versions_.Erase(ByKey::Key(version));
  history_.Erase(ByRevision::Key(version));
}

void EtcdStore::PersistRevisions(engine::WriteBatch& changes) const {
  changes.Put(ColumnFamily::kMeta, codec::PlacementKey(kRevisionsKey),
              codec::EncodeFields(revision_, compacted_));
}

void EtcdStore::AddLease(const Lease& lease, engine::WriteBatch& changes) {
  changes.Put(ColumnFamily::kMeta, LeaseKey(lease.id),
              codec::EncodeFields(lease.ttl_seconds, lease.granted_at));
  leases_.Insert(std::make_shared<const Lease>(lease));
}

void EtcdStore::RemoveLease(std::int64_t id, engine::WriteBatch& changes) {
  changes.Delete(ColumnFamily::kMeta, LeaseKey(id));
  leases_.Erase(id);
}

// --- The format of earlier releases, and loading.

void EtcdStore::PutUnversioned(std::string_view key, const std::optional<std::string>& value,
                               engine::WriteBatch& changes) {
  if (const EtcdKeyValuePtr before = Find(key)) {
    bytes_ -= SizeOf(*before);
    versions_.Erase(ByKey::Key(*before));
    history_.Erase(ByRevision::Key(*before));
  }
  if (value) {
    changes.Put(ColumnFamily::kMeta, UnversionedKey(key), *value);
    Add({.key = std::string(key),
         .value = *value,
         .create_revision = 1,
         .mod_revision = 1,
         .version = 1});
  } else {
    changes.Delete(ColumnFamily::kMeta, UnversionedKey(key));
  }
}

void EtcdStore::BeginRevisions(engine::WriteBatch& changes) {
  has_revisions_ = true;
  VisitHistory(0, [&](const EtcdKeyValuePtr& version) {
    changes.Delete(ColumnFamily::kMeta, UnversionedKey(version->key));
    changes.Put(ColumnFamily::kMeta, VersionKey(*version), EncodeVersion(*version));
    return true;
  });
  PersistRevisions(changes);
}

std::optional<bool> EtcdStore::Load(std::string_view name, std::string_view value) {
  codec::FieldReader reader(value);
  if (name == kRevisionsKey) {
    has_revisions_ = true;
    reader(revision_, compacted_);
  } else if (name.starts_with(kUnversionedPrefix)) {
    Add({.key = std::string(name.substr(kUnversionedPrefix.size())),
         .value = std::string(value),
         .create_revision = 1,
         .mod_revision = 1,
         .version = 1});
    return true;
  } else if (name.starts_with(kVersionPrefix)) {
    std::optional<EtcdKeyValue> version = DecodeVersion(name.substr(kVersionPrefix.size()), value);
    if (!version) return false;
    Add(std::move(*version));
    return true;
  } else if (name.starts_with(kLeasePrefix)) {
    codec::Reader id(name.substr(kLeasePrefix.size()));
    Lease lease{.id = Signed(id.BigEndian64())};
    reader(lease.ttl_seconds, lease.granted_at);
    if (!id.Done()) return false;
    leases_.Insert(std::make_shared<const Lease>(lease));
  } else {
    return std::nullopt;
  }
  return reader.Done();
}

}  // namespace rutile::placement
