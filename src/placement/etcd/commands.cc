#include "placement/etcd/commands.h"

#include <algorithm>
#include <set>
#include <type_traits>
#include <utility>

#include "codec/integers.h"

namespace rutile::placement {
namespace {

// Encodes structs. The Fields() overloads below list the fields of each struct once, for both this
// class and FieldReader.
class FieldWriter {
 public:
  explicit FieldWriter(std::string* out) : out_(out) {}

  template <class... T>
  void operator()(const T&... fields) {
    (Put(fields), ...);
  }

 private:
  template <class T>
  void Put(const T& field);

  std::string* const out_;
};

// Decodes what FieldWriter has encoded.
class FieldReader {
 public:
  explicit FieldReader(std::string_view bytes) : reader_(bytes) {}

  template <class... T>
  void operator()(T&... fields) {
    (Get(fields), ...);
  }
  bool Done() const { return reader_.Done(); }

 private:
  template <class T>
  void Get(T& field);

  // Each nested transaction adds two levels, and protobuf's recursion limit has never admitted more
  // than 50 of them.
  static constexpr int kMaxDepth = 256;

  codec::Reader reader_;
  int depth_ = 0;  // The number of vectors that are being decoded.
};

template <class T, class Wanted>
concept Is = std::is_same_v<std::remove_cv_t<T>, Wanted>;

void Fields(auto& visitor, Is<EtcdKeyRange> auto& keys) { visitor(keys.key, keys.end); }
void Fields(auto& visitor, Is<EtcdRangeOp> auto& read) {
  visitor(read.keys, read.revision, read.limit, read.sort, read.sort_by, read.count_only,
          read.min_mod_revision, read.max_mod_revision, read.min_create_revision,
          read.max_create_revision);
}
void Fields(auto& visitor, Is<EtcdPutOp> auto& write) {
  visitor(write.key, write.value, write.lease, write.ignore_value, write.ignore_lease,
          write.prev_kv);
}
void Fields(auto& visitor, Is<EtcdDeleteOp> auto& erase) { visitor(erase.keys, erase.prev_kv); }
void Fields(auto& visitor, Is<EtcdCompare> auto& compare) {
  visitor(compare.keys, compare.result, compare.target, compare.number, compare.value);
}
void Fields(auto& visitor, Is<EtcdTxn> auto& txn) {
  visitor(txn.compare, txn.success, txn.failure);
}
void Fields(auto& visitor, Is<GrantLease> auto& grant) { visitor(grant.id, grant.ttl_seconds); }
void Fields(auto& visitor, Is<RevokeLeases::LeaseRef> auto& one) {
  visitor(one.id, one.granted_at);
}
void Fields(auto& visitor, Is<RevokeLeases> auto& end) { visitor(end.leases); }
void Fields(auto& visitor, Is<CompactHistory> auto& compact) { visitor(compact.revision); }
void Fields(auto& visitor, Is<Lease> auto& lease) {
  visitor(lease.id, lease.ttl_seconds, lease.granted_at);
}
void Fields(auto& visitor, Is<EtcdKeyValue> auto& version) {
  visitor(version.key, version.value, version.create_revision, version.mod_revision,
          version.version, version.lease);
}
void Fields(auto& visitor, Is<EtcdOpResult> auto& result) {
  visitor(result.kvs, result.count, result.more, result.succeeded, result.results);
}
void Fields(auto& visitor, Is<EtcdOutcome> auto& outcome) {
  visitor(outcome.error, outcome.revision, outcome.lease, outcome.result);
}

template <class T>
constexpr bool kIsNumber = std::is_integral_v<T> || std::is_enum_v<T>;
template <class T>
constexpr bool kIsVector = false;
template <class T>
constexpr bool kIsVector<std::vector<T>> = true;
template <class T>
constexpr bool kIsVariant = false;
template <class... T>
constexpr bool kIsVariant<std::variant<T...>> = true;

template <class T>
void FieldWriter::Put(const T& field) {
  if constexpr (kIsNumber<T>) {
    codec::PutVarint(out_, static_cast<std::uint64_t>(field));
  } else if constexpr (std::is_same_v<T, std::string>) {
    codec::PutBytes(out_, field);
  } else if constexpr (std::is_same_v<T, EtcdKeyValuePtr>) {
    Put(*field);
  } else if constexpr (kIsVector<T>) {
    codec::PutVarint(out_, field.size());
    for (const auto& one : field) Put(one);
  } else if constexpr (kIsVariant<T>) {
    codec::PutFixed8(out_, static_cast<std::uint8_t>(field.index()));
    std::visit([this](const auto& one) { this->Put(one); }, field);
  } else {
    Fields(*this, field);
  }
}

template <class Variant, std::size_t... I>
void EmplaceAlternative(std::size_t index, Variant* variant, std::index_sequence<I...>) {
  (void)((index == I ? (variant->template emplace<I>(), true) : false) || ...);
}

template <class T>
void FieldReader::Get(T& field) {
  if constexpr (kIsNumber<T>) {
    field = static_cast<T>(reader_.Varint());
  } else if constexpr (std::is_same_v<T, std::string>) {
    field = reader_.Bytes();
  } else if constexpr (std::is_same_v<T, EtcdKeyValuePtr>) {
    EtcdKeyValue version;
    Get(version);
    field = std::make_shared<const EtcdKeyValue>(std::move(version));
  } else if constexpr (kIsVector<T>) {
    if (++depth_ > kMaxDepth) reader_.Raw(std::string_view::npos);  // Sets the reader's error.
    for (std::uint64_t left = reader_.Varint(); left > 0 && reader_.ok(); --left) {
      Get(field.emplace_back());
    }
    --depth_;
  } else if constexpr (kIsVariant<T>) {
    const std::size_t index = reader_.Fixed8();
    // Sets the reader's error.
    if (index >= std::variant_size_v<T>) reader_.Raw(std::string_view::npos);
    EmplaceAlternative(index, &field, std::make_index_sequence<std::variant_size_v<T>>());
    std::visit([this](auto& one) { this->Get(one); }, field);
  } else {
    Fields(*this, field);
  }
}

template <class T>
Result<T> Decode(std::string_view bytes, const char* what) {
  T value;
  FieldReader field_reader(bytes);
  field_reader(value);
  if (!field_reader.Done())
    return Status(Code::kCorruption, std::string(what) + ": malformed encoding");
  return value;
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

void AppendEtcdCommand(const EtcdCommand& command, std::string* out) { FieldWriter{out}(command); }

Result<EtcdCommand> DecodeEtcdCommand(std::string_view bytes) {
  return Decode<EtcdCommand>(bytes, "etcd command");
}

std::string EncodeEtcdOutcome(const EtcdOutcome& outcome) {
  std::string out;
  FieldWriter{&out}(outcome);
  return out;
}

Result<EtcdOutcome> DecodeEtcdOutcome(std::string_view bytes) {
  return Decode<EtcdOutcome>(bytes, "etcd command result");
}

bool HasDuplicateKey(const EtcdTxn& txn) {
  return WritesOf(txn.success).has_duplicate || WritesOf(txn.failure).has_duplicate;
}

}  // namespace rutile::placement
