// Fuzzes the XML responses of S3 and STS. Every parser gets every input, and none may crash.

#include <string_view>

#include "external_storage/cloud/xml.h"
#include "fuzz/input.h"

namespace rutile::fuzz {
namespace {

void Check(std::string_view xml) {
  external::ParseListingPage(xml);
  external::ParseBlobListing(xml);
  external::ParseErrorDocument(xml);
  external::ParseStsCredentials(xml, "AssumeRole");
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data, size));
  return 0;
}
