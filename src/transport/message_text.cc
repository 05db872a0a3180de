#include "transport/message_text.h"

#include <google/protobuf/text_format.h>

namespace rutile::transport {
namespace {

std::string PrintMessage(const google::protobuf::Message& message, bool is_single_line) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(is_single_line);
  std::string text;
  if (!printer.PrintToString(message, &text)) return "(unprintable)";
  if (text.ends_with(' ')) text.pop_back();
  return text;
}

}  // namespace

std::string MessageText(const google::protobuf::Message& message) {
  return PrintMessage(message, /*is_single_line=*/false);
}

std::string MessageLine(const google::protobuf::Message& message) {
  return PrintMessage(message, /*is_single_line=*/true);
}

}  // namespace rutile::transport
