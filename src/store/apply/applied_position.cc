#include "store/apply/applied_position.h"

#include "codec/integers.h"

namespace rutile::store {

std::string EncodeApplied(LogId id) {
  std::string out;
  codec::PutVarint(&out, id.term.value());
  codec::PutVarint(&out, id.index.value());
  return out;
}

Result<LogId> DecodeApplied(std::string_view bytes) {
  codec::Reader reader(bytes);
  const Term term(reader.Varint());
  const Index index(reader.Varint());
  if (!reader.Done()) return Status(Code::kCorruption, "applied position: wrong length");
  return LogId{term, index};
}

}  // namespace rutile::store
