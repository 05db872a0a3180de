#include "placement/etcd/commands.h"

#include <algorithm>
#include <set>
#include <type_traits>
#include <utility>

#include "codec/integers.h"

namespace rutile::placement {
namespace {

// Each structure is described once, by Fields below, and goes through either of these.
class Writer {
 public:
  explicit Writer(std::string* out) : out_(out) {}

  template <class... T>
  void operator()(const T&... fields) {
    (Put(fields), ...);
  }

 private:
  template <class T>
  void Put(const T& field);

  std::string* const out_;
};

class Taker {
 public:
  explicit Taker(std::string_view bytes) : reader_(bytes) {}

  template <class... T>
  void operator()(T&... fields) {
    (Take(fields), ...);
  }
  bool Done() const { return reader_.Done(); }

 private:
  template <class T>
  void Take(T& field);

  // Each nested transaction adds two levels, and protobuf has never let more than 50 in.
  static constexpr int kMaxDepth = 256;

  codec::Reader reader_;
  int depth_ = 0;  // The number of vectors that are being decoded.
};

template <class T, class Wanted>
concept Is = std::is_same_v<std::remove_cv_t<T>, Wanted>;

void Fields(auto& through, Is<ValueKeys> auto& keys) { through(keys.key, keys.end); }
void Fields(auto& through, Is<ReadValues> auto& read) {
  through(read.keys, read.revision, read.limit, read.sort, read.sort_by, read.count_only,
          read.min_modified, read.max_modified, read.min_created, read.max_created);
}
void Fields(auto& through, Is<WriteValue> auto& write) {
  through(write.key, write.value, write.lease, write.keeps_value, write.keeps_lease,
          write.wants_previous);
}
void Fields(auto& through, Is<DeleteValues> auto& erase) {
  through(erase.keys, erase.wants_previous);
}
void Fields(auto& through, Is<CompareValues> auto& compare) {
  through(compare.keys, compare.result, compare.target, compare.number, compare.value);
}
void Fields(auto& through, Is<ValueTxn> auto& txn) {
  through(txn.compare, txn.success, txn.failure);
}
void Fields(auto& through, Is<GrantLease> auto& grant) { through(grant.id, grant.ttl_seconds); }
void Fields(auto& through, Is<EndLeases::One> auto& one) { through(one.id, one.granted_at); }
void Fields(auto& through, Is<EndLeases> auto& end) { through(end.leases); }
void Fields(auto& through, Is<CompactValues> auto& compact) { through(compact.revision); }
void Fields(auto& through, Is<Lease> auto& lease) {
  through(lease.id, lease.ttl_seconds, lease.granted_at);
}
void Fields(auto& through, Is<ValueVersion> auto& version) {
  through(version.key, version.value, version.created, version.modified, version.version,
          version.lease);
}
void Fields(auto& through, Is<ValueResult> auto& result) {
  through(result.pairs, result.count, result.more, result.succeeded, result.results);
}
void Fields(auto& through, Is<ValueOutcome> auto& outcome) {
  through(outcome.error, outcome.revision, outcome.lease, outcome.result);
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
void Writer::Put(const T& field) {
  if constexpr (kIsNumber<T>) {
    codec::PutVarint(out_, static_cast<std::uint64_t>(field));
  } else if constexpr (std::is_same_v<T, std::string>) {
    codec::PutBytes(out_, field);
  } else if constexpr (std::is_same_v<T, ValuePtr>) {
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
void Choose(std::size_t index, Variant* variant, std::index_sequence<I...>) {
  (void)((index == I ? (variant->template emplace<I>(), true) : false) || ...);
}

template <class T>
void Taker::Take(T& field) {
  if constexpr (kIsNumber<T>) {
    field = static_cast<T>(reader_.Varint());
  } else if constexpr (std::is_same_v<T, std::string>) {
    field = reader_.Bytes();
  } else if constexpr (std::is_same_v<T, ValuePtr>) {
    ValueVersion version;
    Take(version);
    field = std::make_shared<const ValueVersion>(std::move(version));
  } else if constexpr (kIsVector<T>) {
    if (++depth_ > kMaxDepth) reader_.Raw(std::string_view::npos);  // That fails it.
    for (std::uint64_t left = reader_.Varint(); left > 0 && reader_.ok(); --left) {
      Take(field.emplace_back());
    }
    --depth_;
  } else if constexpr (kIsVariant<T>) {
    const std::size_t index = reader_.Fixed8();
    if (index >= std::variant_size_v<T>) reader_.Raw(std::string_view::npos);  // That fails it.
    Choose(index, &field, std::make_index_sequence<std::variant_size_v<T>>());
    std::visit([this](auto& one) { this->Take(one); }, field);
  } else {
    Fields(*this, field);
  }
}

template <class T>
Result<T> Decode(std::string_view bytes, const char* what) {
  T value;
  Taker take(bytes);
  take(value);
  if (!take.Done()) return Status(Code::kCorruption, std::string(what) + ": broken bytes");
  return value;
}

// What some operations may write. Of the two branches of a transaction only one does.
struct Writes {
  std::set<std::string_view> puts = {};
  std::vector<const ValueKeys*> deletes = {};
  bool twice = false;

  bool Deletes(std::string_view key) const {
    return std::any_of(deletes.begin(), deletes.end(),
                       [&](const ValueKeys* keys) { return keys->Contains(key); });
  }
  void Put(std::string_view key, bool may_be_there = false) {
    twice = twice || (!puts.insert(key).second && !may_be_there) || Deletes(key);
  }
};

Writes WritesOf(const std::vector<ValueOperation>& operations) {
  Writes all;
  for (const ValueOperation& operation : operations) {
    if (const auto* erase = std::get_if<DeleteValues>(&operation)) {
      all.deletes.push_back(&erase->keys);
    }
  }
  for (const ValueOperation& operation : operations) {
    const auto* nested = std::get_if<std::vector<ValueTxn>>(&operation);
    if (nested == nullptr) continue;
    for (const ValueTxn& txn : *nested) {
      const Writes one = WritesOf(txn.success), other = WritesOf(txn.failure);
      all.twice = all.twice || one.twice || other.twice ||
                  std::any_of(all.puts.begin(), all.puts.end(), [&](std::string_view key) {
                    return one.Deletes(key) || other.Deletes(key);
                  });
      for (const std::string_view key : one.puts) all.Put(key);
      for (const std::string_view key : other.puts) all.Put(key, one.puts.contains(key));
      all.deletes.insert(all.deletes.end(), one.deletes.begin(), one.deletes.end());
      all.deletes.insert(all.deletes.end(), other.deletes.begin(), other.deletes.end());
    }
  }
  for (const ValueOperation& operation : operations) {
    if (const auto* write = std::get_if<WriteValue>(&operation)) all.Put(write->key);
  }
  return all;
}

}  // namespace

void AppendValueCommand(const ValueCommand& command, std::string* out) { Writer{out}(command); }

Result<ValueCommand> DecodeValueCommand(std::string_view bytes) {
  return Decode<ValueCommand>(bytes, "command about values");
}

std::string EncodeValueOutcome(const ValueOutcome& outcome) {
  std::string out;
  Writer{&out}(outcome);
  return out;
}

Result<ValueOutcome> DecodeValueOutcome(std::string_view bytes) {
  return Decode<ValueOutcome>(bytes, "outcome of a command about values");
}

bool WritesTwice(const ValueTxn& txn) {
  return WritesOf(txn.success).twice || WritesOf(txn.failure).twice;
}

}  // namespace rutile::placement
