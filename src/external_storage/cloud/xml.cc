#include "external_storage/cloud/xml.h"

#include <pugixml.hpp>

#include "base/printable.h"
#include "base/trim.h"

namespace rutile::external {
namespace {

// Returns the root element, or a null node if the text is not well-formed.
pugi::xml_node LoadXml(std::string_view xml, pugi::xml_document* document) {
  return document->load_buffer(xml.data(), xml.size()) ? document->document_element()
                                                       : pugi::xml_node();
}

std::string ChildText(pugi::xml_node parent, const char* name) {
  return std::string(Trim(parent.child_value(name)));
}

}  // namespace

std::optional<ListingPage> ParseListingPage(std::string_view xml) {
  pugi::xml_document document;
  const pugi::xml_node root = LoadXml(xml, &document);
  if (std::string_view(root.name()) != "ListBucketResult") return std::nullopt;
  const std::string truncated = ChildText(root, "IsTruncated");
  if (truncated != "true" && truncated != "false") return std::nullopt;
  ListingPage page{.is_truncated = truncated == "true",
                   .next_token = ChildText(root, "NextContinuationToken")};
  for (const pugi::xml_node object : root.children("Contents")) {
    if (page.keys.emplace_back(object.child_value("Key")).empty()) return std::nullopt;
  }
  return page;
}

std::optional<ListingPage> ParseBlobListing(std::string_view xml) {
  pugi::xml_document document;
  const pugi::xml_node root = LoadXml(xml, &document);
  const pugi::xml_node blobs = root.child("Blobs");
  if (std::string_view(root.name()) != "EnumerationResults" || blobs.empty()) return std::nullopt;
  ListingPage page{.next_token = ChildText(root, "NextMarker")};
  page.is_truncated = !page.next_token.empty();
  for (const pugi::xml_node blob : blobs.children("Blob")) {
    if (page.keys.emplace_back(blob.child_value("Name")).empty()) return std::nullopt;
  }
  return page;
}

std::optional<ErrorDocument> ParseErrorDocument(std::string_view xml) {
  pugi::xml_document document;
  pugi::xml_node error = LoadXml(xml, &document);
  if (std::string_view(error.name()) == "ErrorResponse") error = error.child("Error");  // STS.
  if (std::string_view(error.name()) != "Error") return std::nullopt;
  return ErrorDocument{.code = ChildText(error, "Code"),
                       .message = ChildText(error, "Message"),
                       .region = ChildText(error, "Region")};
}

std::string DescribeResponse(const HttpResponse& response) {
  const ErrorDocument error = ParseErrorDocument(response.body).value_or(ErrorDocument());
  std::string text = "HTTP " + std::to_string(response.status);
  if (!error.code.empty()) text += ": " + Printable(error.code);
  if (!error.message.empty()) text += ": " + Printable(error.message, 500);
  return text;
}

std::optional<Fields> ParseStsCredentials(std::string_view xml, const std::string& action) {
  pugi::xml_document document;
  const pugi::xml_node credentials =
      LoadXml(xml, &document).child((action + "Result").c_str()).child("Credentials");
  if (credentials.empty()) return std::nullopt;
  Fields fields;
  for (const pugi::xml_node field : credentials.children()) {
    fields[field.name()] = Trim(field.child_value());
  }
  return fields;
}

}  // namespace rutile::external
