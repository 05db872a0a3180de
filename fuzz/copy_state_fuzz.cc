// Fuzzes the state file of `rutile copy`. A state that is accepted must survive being saved.

#include <string_view>

#include "base/check.h"
#include "fuzz/input.h"
#include "transfer/copy/state.h"

namespace rutile::fuzz {
namespace {

void Check(std::string_view body) {
  const auto state = copy::DecodeState(body);
  RUTILE_CHECK(!state || copy::DecodeState(copy::EncodeState(*state)) == state);
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data, size));
  return 0;
}
