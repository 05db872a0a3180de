#include "cop/types/vector.h"

#include <algorithm>
#include <cstdint>

#include "codec/integers.h"

namespace rutile::cop {

std::optional<Vector> Vector::Consume(std::string_view* input) {
  codec::Reader reader(*input);
  const Vector vector(reader.Raw(reader.Fixed32() * sizeof(float)));
  if (!reader.ok()) return std::nullopt;
  *input = reader.rest();
  return vector;
}

void Vector::Encode(std::string* out) const {
  codec::PutFixed32(out, static_cast<std::uint32_t>(size()));
  out->append(body_);
}

std::weak_ordering operator<=>(Vector a, Vector b) {
  for (std::size_t i = 0; i < std::min(a.size(), b.size()); ++i) {
    if (a[i] < b[i]) return std::weak_ordering::less;
    if (a[i] > b[i]) return std::weak_ordering::greater;
  }
  return a.size() <=> b.size();
}

}  // namespace rutile::cop
