#pragma once

#include <bit>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/key_range.h"
#include "base/strong_id.h"
#include "codec/integers.h"

namespace rutile::codec {

// Encodes and decodes a struct from one list of its fields, so that the two cannot disagree:
//
//   void Fields(auto& io, codec::Is<Lease> auto& lease) { io(lease.id, lease.ttl_seconds); }
//
// The overload must be in the struct's namespace, and its order is part of the format. Integers,
// enums, bools and ids are varints. A string, vector or map begins with its size. An optional
// begins with a byte that says whether it has a value, and a variant with a byte that holds its
// index.
template <class T, class Wanted>
concept Is = std::is_same_v<std::remove_const_t<T>, Wanted>;

void Fields(auto& io, Is<KeyRange> auto& range) { io(range.lower, range.upper); }

// Marks a number that is stored in its own width, in little-endian order.
template <class T>
struct Fixed {
  static_assert(sizeof(T) == 1 || sizeof(T) == 8);
  explicit Fixed(T& field) : number(field) {}
  T& number;
};

// Marks a vector or map that has no size, because it takes the rest of the input.
template <class T>
struct Rest {
  explicit Rest(T& field) : items(field) {}
  T& items;
};

// Appends fields to a string.
class FieldWriter {
 public:
  explicit FieldWriter(std::string* out) : out_(out) {}

  void operator()(const auto&... fields) { (Put(fields), ...); }

 private:
  template <class T>
  void Put(const T& field) {
    if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
      PutVarint(out_, static_cast<std::uint64_t>(field));
    } else if constexpr (Is<T, std::string> || Is<T, std::string_view>) {
      PutBytes(out_, field);
    } else if constexpr (requires { typename T::iterator; }) {
      (*this)(field.size(), Rest(field));
    } else {
      Fields(*this, field);
    }
  }
  template <class T>
  void Put(const Fixed<T>& field) {
    if constexpr (sizeof(T) == 1) {
      PutFixed8(out_, static_cast<std::uint8_t>(field.number));
    } else {
      PutFixed64(out_, std::bit_cast<std::uint64_t>(field.number));
    }
  }
  template <class T>
  void Put(const Rest<T>& field) {
    for (const auto& item : field.items) Put(item);
  }
  template <class Tag>
  void Put(const StrongId<Tag>& id) {
    PutVarint(out_, id.value());
  }
  template <class A, class B>
  void Put(const std::pair<A, B>& pair) {
    (*this)(pair.first, pair.second);
  }
  template <class T>
  void Put(const std::shared_ptr<const T>& field) {
    Put(*field);
  }
  template <class T>
  void Put(const std::optional<T>& field) {
    PutFixed8(out_, field ? 1 : 0);
    if (field) Put(*field);
  }
  template <class... T>
  void Put(const std::variant<T...>& field) {
    PutFixed8(out_, static_cast<std::uint8_t>(field.index()));
    std::visit(*this, field);
  }

  std::string* const out_;
};

// Decodes what FieldWriter has encoded. REQUIRES: the containers and optionals that it fills are
// empty. The fields are meaningless unless the reader is still ok() afterwards.
class FieldReader : public Reader {
 public:
  using Reader::Reader;

  void operator()(auto&&... fields) { (Get(fields), ...); }
  template <class T>
  T Read() {
    T field = {};
    Get(field);
    return field;
  }

 private:
  template <class T>
  void Get(T& field) {
    if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
      field = static_cast<T>(Varint());
    } else if constexpr (Is<T, std::string>) {
      field = Bytes();
    } else if constexpr (requires { typename T::iterator; }) {
      if (++depth_ > kMaxDepth) Fail();
      for (std::uint64_t left = Varint(); left > 0 && ok(); --left) GetItem(field);
      --depth_;
    } else {
      Fields(*this, field);
    }
  }
  template <class T>
  void Get(Fixed<T>& field) {
    if constexpr (sizeof(T) == 1) {
      field.number = static_cast<T>(Fixed8());
    } else {
      field.number = std::bit_cast<T>(Fixed64());
    }
  }
  template <class T>
  void Get(Rest<T>& field) {
    while (!rest().empty()) GetItem(field.items);
  }
  template <class Tag>
  void Get(StrongId<Tag>& id) {
    id = StrongId<Tag>(Varint());
  }
  template <class A, class B>
  void Get(std::pair<A, B>& pair) {
    (*this)(pair.first, pair.second);
  }
  template <class T>
  void Get(std::shared_ptr<const T>& field) {
    field = std::make_shared<const T>(Read<T>());
  }
  template <class T>
  void Get(std::optional<T>& field) {
    if (Fixed8() != 0) Get(field.emplace());
  }
  template <class... T>
  void Get(std::variant<T...>& field) {
    const std::size_t index = Fixed8();
    if (index >= sizeof...(T)) return Fail();
    std::size_t next = 0;
    ((next++ == index ? Get(field.template emplace<T>()) : void()), ...);
  }

  template <class T>
  void GetItem(std::vector<T>& items) {
    Get(items.emplace_back());
  }
  template <class Key, class T, class Less>
  void GetItem(std::map<Key, T, Less>& items) {
    T& value = items[Read<Key>()];
    value = Read<T>();
  }
  void Fail() { Raw(std::string_view::npos); }

  // Each nested etcd transaction adds two levels, and protobuf's recursion limit has never admitted
  // more than 50 of them.
  static constexpr int kMaxDepth = 256;

  int depth_ = 0;  // The number of containers that are being decoded.
};

std::string EncodeFields(const auto&... fields) {
  std::string out;
  FieldWriter{&out}(fields...);
  return out;
}

// Returns whether `bytes` holds exactly these fields.
bool DecodeFields(std::string_view bytes, auto&&... fields) {
  FieldReader reader(bytes);
  reader(fields...);
  return reader.Done();
}

// These put one byte before the fields, for the version of a format or the kind of a message.
std::string EncodeTagged(auto tag, const auto&... fields) {
  static_assert(sizeof tag == 1);
  return EncodeFields(Fixed(tag), fields...);
}
bool DecodeTagged(std::string_view bytes, std::uint8_t tag, auto&&... fields) {
  return bytes.starts_with(static_cast<char>(tag)) && DecodeFields(bytes.substr(1), fields...);
}

}  // namespace rutile::codec
