#include "txn/actions/outcome.h"

#include <algorithm>
#include <functional>
#include <set>
#include <string_view>

namespace rutile::txn {

Status CheckKeys(const std::vector<std::string>& keys, const char* what) {
  if (keys.empty()) return Status(Code::kInvalidArgument, std::string(what) + " of no keys");
  // Clients usually send their keys in ascending order.
  if (std::ranges::adjacent_find(keys, std::greater_equal<>()) == keys.end()) return {};
  std::set<std::string_view> seen;
  for (const std::string& key : keys) {
    if (!seen.insert(key).second) {
      return Status(Code::kInvalidArgument, std::string(what) + " names a key twice");
    }
  }
  return {};
}

}  // namespace rutile::txn
