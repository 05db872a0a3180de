#pragma once

#include <compare>
#include <cstddef>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

namespace rutile::cop {

// A VECTOR value: a view of little-endian floats, which need not be aligned. Its encoding is the
// number of dimensions in four bytes, followed by the floats.
//
// It is immutable and does not own its bytes, which are usually in an Arena.
class Vector {
 public:
  Vector() = default;
  explicit Vector(std::string_view body) : body_(body) {}
  // Removes an encoded vector from the front of `input`. Returns nullopt if it is incomplete.
  static std::optional<Vector> Consume(std::string_view* input);

  std::string_view body() const { return body_; }
  std::size_t size() const { return body_.size() / sizeof(float); }
  // REQUIRES: index < size().
  float operator[](std::size_t index) const {
    float element = 0;
    std::memcpy(&element, body_.data() + index * sizeof element, sizeof element);
    return element;
  }

  void Encode(std::string* out) const;

  // Vectors are ordered lexicographically.
  friend std::weak_ordering operator<=>(Vector a, Vector b);
  friend bool operator==(Vector a, Vector b) { return std::is_eq(a <=> b); }

 private:
  std::string_view body_;
};

}  // namespace rutile::cop
