#include "placement/etcd/etcd_store.h"

#include <utility>
#include <vector>

#include "codec/integers.h"
#include "codec/keys.h"

namespace rutile::placement {
namespace {

using engine::Family;

// docs/formats/placement.md has the bytes.
constexpr std::string_view kPlainPrefix = "value/";
constexpr std::string_view kVersionPrefix = "version/";
constexpr std::string_view kLeasePrefix = "lease/";
constexpr std::string_view kRevisions = "revisions";

std::uint64_t Unsigned(std::int64_t value) { return static_cast<std::uint64_t>(value); }
std::int64_t Signed(std::uint64_t value) { return static_cast<std::int64_t>(value); }

std::string PlainKey(std::string_view key) {
  return codec::PlacementKey(std::string(kPlainPrefix).append(key));
}

std::string VersionKey(const ValueVersion& version) {
  std::string name(kVersionPrefix);
  codec::PutBigEndian64(&name, Unsigned(version.modified));
  codec::PutBigEndian64(&name, version.order);
  return codec::PlacementKey(name.append(version.key));
}

std::string EncodeVersion(const ValueVersion& version) {
  std::string out;
  codec::PutFixed8(&out, version.deleted ? 1 : 0);
  codec::PutVarint(&out, Unsigned(version.created));
  codec::PutVarint(&out, Unsigned(version.version));
  codec::PutVarint(&out, Unsigned(version.lease));
  codec::PutBytes(&out, version.value);
  return out;
}

std::optional<ValueVersion> DecodeVersion(std::string_view name, std::string_view bytes) {
  ValueVersion version;
  codec::Reader key(name);
  version.modified = Signed(key.BigEndian64());
  version.order = static_cast<std::uint32_t>(key.BigEndian64());
  version.key = key.rest();
  codec::Reader reader(bytes);
  version.deleted = reader.Fixed8() != 0;
  version.created = Signed(reader.Varint());
  version.version = Signed(reader.Varint());
  version.lease = Signed(reader.Varint());
  version.value = reader.Bytes();
  if (!key.ok() || !reader.Done()) return std::nullopt;
  return version;
}

std::string LeaseKey(std::int64_t id) {
  std::string name(kLeasePrefix);
  codec::PutBigEndian64(&name, Unsigned(id));
  return codec::PlacementKey(name);
}

std::size_t SizeOf(const ValueVersion& version) {
  // The version itself, and its nodes in two trees. Part of what a command means, as the bounds
  // are.
  constexpr std::size_t kOverhead = 300;
  return version.key.size() + version.value.size() + kOverhead;
}

}  // namespace

bool ValueKeys::Contains(std::string_view other) const {
  if (end.empty()) return other == key;
  return other >= key && (end == std::string_view("\0", 1) || other < end);
}

ValueKeys ValueKeys::WithPrefix(std::string_view prefix) {
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (end.empty()) {
    end.push_back('\0');
  } else {
    ++end.back();
  }
  return {.key = std::string(prefix), .end = std::move(end)};
}

// --- Reading.

ValuePtr Values::Last(std::string_view key, Revision at) const {
  const Revision after = at == kNewest ? at : at + 1;
  ValuePtr found = versions_.FindBefore(std::tuple(key, after));
  return found != nullptr && found->key == key ? found : nullptr;
}

ValuePtr Values::Find(std::string_view key, Revision at) const {
  ValuePtr found = Last(key, at);
  return found != nullptr && !found->deleted ? found : nullptr;
}

ValuePtr Values::Before(const ValueVersion& version) const {
  return Find(version.key, version.modified - 1);
}

void Values::Visit(const ValueKeys& keys, Revision at,
                   const std::function<bool(const ValuePtr&)>& visit) const {
  if (keys.end.empty()) {
    if (const ValuePtr found = Find(keys.key, at)) visit(found);
    return;
  }
  // The versions of a key follow each other: the last one that is old enough counts.
  ValuePtr last;
  bool go_on = true;
  const auto finish_key = [&] {
    if (last != nullptr && !last->deleted) go_on = visit(last);
    last = nullptr;
  };
  versions_.VisitFrom(std::tuple(std::string_view(keys.key), Revision{0}),
                      [&](const ValuePtr& version) {
                        if (last != nullptr && last->key != version->key) finish_key();
                        if (!go_on || !keys.Contains(version->key)) return false;
                        if (version->modified <= at) last = version;
                        return true;
                      });
  if (go_on) finish_key();
}

void Values::VisitWrites(Revision from, const std::function<bool(const ValuePtr&)>& visit) const {
  writes_.VisitFrom(std::tuple(from, std::uint32_t{0}, std::string_view()), visit);
}

Values::Iterator Values::find(std::string_view key) const { return {*this, Find(key)}; }
Values::Iterator Values::end() const { return {*this, nullptr}; }
Values::Iterator Values::lower_bound(std::string_view key) const {
  ValuePtr first;
  Visit({.key = std::string(key), .end = std::string(1, '\0')}, kNewest, [&](const ValuePtr& pair) {
    first = pair;
    return false;
  });
  return {*this, std::move(first)};
}

void Values::VisitLeases(
    const std::function<bool(const std::shared_ptr<const Lease>&)>& visit) const {
  leases_.VisitFrom(std::numeric_limits<std::int64_t>::min(), visit);
}

void Values::VisitKeysOf(std::int64_t lease,
                         const std::function<bool(const std::string&)>& visit) const {
  leased_.VisitFrom(std::tuple(lease, std::string_view()),
                    [&](const std::shared_ptr<const LeasedKey>& leased) {
                      return leased->lease == lease && visit(leased->key);
                    });
}

// --- Changing.

void Values::Add(ValueVersion version) {
  if (const ValuePtr last = Last(version.key, kNewest); last != nullptr && !last->deleted) {
    bytes_ -= SizeOf(*last);
    history_bytes_ += SizeOf(*last);
    if (last->lease != 0) leased_.Erase(std::tuple(last->lease, std::string_view(last->key)));
  }
  (version.deleted ? history_bytes_ : bytes_) += SizeOf(version);
  if (version.lease != 0) {
    leased_.Insert(std::make_shared<const LeasedKey>(LeasedKey{version.lease, version.key}));
  }
  const ValuePtr added = std::make_shared<const ValueVersion>(std::move(version));
  versions_.Insert(added);
  writes_.Insert(added);
}

void Values::Write(ValueVersion version, engine::WriteBatch& changes) {
  version.modified = revision_ + 1;
  version.order = written_++;
  changes.Put(Family::kMeta, VersionKey(version), EncodeVersion(version));
  Add(std::move(version));
}

void Values::Put(std::string_view key, std::string_view value, std::int64_t lease,
                 engine::WriteBatch& changes) {
  const ValuePtr before = Find(key);
  Write({.key = std::string(key),
         .value = std::string(value),
         .created = before == nullptr ? revision_ + 1 : before->created,
         .version = before == nullptr ? 1 : before->version + 1,
         .lease = lease},
        changes);
}

void Values::Delete(std::string_view key, engine::WriteBatch& changes) {
  if (Find(key) != nullptr) Write({.key = std::string(key), .deleted = true}, changes);
}

void Values::EndRevision(engine::WriteBatch& changes) {
  if (written_ == 0) return;
  written_ = 0;
  ++revision_;
  while (revision_ - compacted_ > kMaxHistory ||
         (history_bytes_ > kMaxHistoryBytes && compacted_ < revision_)) {
    CompactOnce(changes);
  }
  StoreRevisions(changes);
}

void Values::Compact(Revision revision, engine::WriteBatch& changes) {
  while (compacted_ < revision) CompactOnce(changes);
  StoreRevisions(changes);
}

// Who reads at the next revision or watches from it on needs neither what was written over by then
// nor deletions before it.
void Values::CompactOnce(engine::WriteBatch& changes) {
  const Revision next = compacted_ + 1;
  std::vector<ValuePtr> gone;
  VisitWrites(compacted_, [&](const ValuePtr& written) {
    if (written->modified > next) return false;
    if (written->modified < next) {
      if (written->deleted) gone.push_back(written);
    } else if (ValuePtr before = Last(written->key, compacted_);
               before != nullptr && !before->deleted) {
      gone.push_back(std::move(before));
    }
    return true;
  });
  for (const ValuePtr& version : gone) Forget(*version, changes);
  compacted_ = next;
}

void Values::Forget(const ValueVersion& version, engine::WriteBatch& changes) {
  history_bytes_ -= SizeOf(version);
  changes.Delete(Family::kMeta, VersionKey(version));
  versions_.Erase(ByKey::Key(version));
  writes_.Erase(ByRevision::Key(version));
}

void Values::StoreRevisions(engine::WriteBatch& changes) const {
  std::string value;
  codec::PutVarint(&value, Unsigned(revision_));
  codec::PutVarint(&value, Unsigned(compacted_));
  changes.Put(Family::kMeta, codec::PlacementKey(kRevisions), std::move(value));
}

void Values::AddLease(const Lease& lease, engine::WriteBatch& changes) {
  std::string value;
  codec::PutVarint(&value, Unsigned(lease.ttl_seconds));
  codec::PutVarint(&value, lease.granted_at);
  changes.Put(Family::kMeta, LeaseKey(lease.id), std::move(value));
  leases_.Insert(std::make_shared<const Lease>(lease));
}

void Values::RemoveLease(std::int64_t id, engine::WriteBatch& changes) {
  changes.Delete(Family::kMeta, LeaseKey(id));
  leases_.Erase(id);
}

// --- What earlier versions have written.

void Values::PutPlain(std::string_view key, const std::optional<std::string>& value,
                      engine::WriteBatch& changes) {
  if (const ValuePtr before = Find(key)) {
    bytes_ -= SizeOf(*before);
    versions_.Erase(ByKey::Key(*before));
    writes_.Erase(ByRevision::Key(*before));
  }
  if (value) {
    changes.Put(Family::kMeta, PlainKey(key), *value);
    Add({.key = std::string(key), .value = *value, .created = 1, .modified = 1, .version = 1});
  } else {
    changes.Delete(Family::kMeta, PlainKey(key));
  }
}

void Values::BeginRevisions(engine::WriteBatch& changes) {
  has_revisions_ = true;
  VisitWrites(0, [&](const ValuePtr& version) {
    changes.Delete(Family::kMeta, PlainKey(version->key));
    changes.Put(Family::kMeta, VersionKey(*version), EncodeVersion(*version));
    return true;
  });
  StoreRevisions(changes);
}

std::optional<bool> Values::Load(std::string_view name, std::string_view value) {
  codec::Reader reader(value);
  if (name == kRevisions) {
    has_revisions_ = true;
    revision_ = Signed(reader.Varint());
    compacted_ = Signed(reader.Varint());
  } else if (name.starts_with(kPlainPrefix)) {
    Add({.key = std::string(name.substr(kPlainPrefix.size())),
         .value = std::string(value),
         .created = 1,
         .modified = 1,
         .version = 1});
    return true;
  } else if (name.starts_with(kVersionPrefix)) {
    std::optional<ValueVersion> version = DecodeVersion(name.substr(kVersionPrefix.size()), value);
    if (!version) return false;
    Add(std::move(*version));
    return true;
  } else if (name.starts_with(kLeasePrefix)) {
    codec::Reader id(name.substr(kLeasePrefix.size()));
    Lease lease{.id = Signed(id.BigEndian64())};
    lease.ttl_seconds = Signed(reader.Varint());
    lease.granted_at = reader.Varint();
    if (!id.Done()) return false;
    leases_.Insert(std::make_shared<const Lease>(lease));
  } else {
    return std::nullopt;
  }
  return reader.Done();
}

}  // namespace rutile::placement
