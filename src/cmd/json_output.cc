#include "cmd/json_output.h"

#include "base/json.h"
#include "cmd/commands.h"
#include "cop/collation/utf8.h"

namespace rutile::cmd {
namespace {

constexpr char kHexFieldSuffix[] = "_hex";

}  // namespace

void PrintJson(const OrderedJson& json) { PrintLine(DumpJson(json, 2)); }

void SetBytesField(OrderedJson& object, const std::string& name, TextFormat format,
                   std::string_view bytes) {
  if (format == TextFormat::kText && !cop::IsValidUtf8(bytes)) {
    object[name + kHexFieldSuffix] = FormatBytes(TextFormat::kHex, bytes);
  } else {
    object[name] = FormatBytes(format, bytes);
  }
}

Result<std::string> TakeBytesField(OrderedJson& object, const std::string& name,
                                   TextFormat format) {
  const bool is_hex = !object.contains(name);
  const auto field = object.find(is_hex ? name + kHexFieldSuffix : name);
  if (field == object.end() || !field->is_string()) {
    return Status(Code::kInvalidArgument, "expected a string in the field \"" + name + "\"");
  }
  Result<std::string> bytes =
      ParseBytes(is_hex ? TextFormat::kHex : format, field->get_ref<const std::string&>());
  object.erase(field);
  return bytes;
}

}  // namespace rutile::cmd
