#include "store/read/read_admission.h"

#include "codec/integers.h"

namespace rutile::store {

std::string EncodeStringList(const std::vector<std::string>& items) {
  std::string out;
  for (const std::string& item : items) codec::PutBytes(&out, item);
  return out;
}

std::vector<std::string> DecodeStringList(std::string_view bytes) {
  codec::Reader reader(bytes);
  std::vector<std::string> items;
  while (!reader.rest().empty() && reader.ok()) items.emplace_back(reader.Bytes());
  if (!reader.Done()) items.clear();
  return items;
}

}  // namespace rutile::store
