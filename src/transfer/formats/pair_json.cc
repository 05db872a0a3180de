#include "transfer/formats/pair_json.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "base/printable.h"
#include "env/posix/text_lines.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

// Reverses SetBytesField() and removes the field.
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

Result<PairWithTtl> ParsePairJson(const std::string& line, const PairLayout& layout) {
  OrderedJson object = ParseJson<OrderedJson>(line);
  if (!object.is_object()) {
    return Status(Code::kInvalidArgument,
                  "expected one JSON object on each line, as `scan --json` prints it");
  }
  PairWithTtl entry;
  RUTILE_ASSIGN_OR_RETURN(entry.pair.first, TakeBytesField(object, "key", layout.format));
  RUTILE_ASSIGN_OR_RETURN(entry.pair.second, TakeBytesField(object, "value", layout.format));
  if (layout.has_ttl || object.contains("ttl")) {
    if (!object["ttl"].is_number_unsigned()) {
      return Status(Code::kInvalidArgument, "expected a whole number of seconds in \"ttl\"");
    }
    entry.ttl_seconds = object["ttl"].get<std::uint64_t>();
    object.erase("ttl");
  }
  if (object.empty()) return entry;
  return Status(Code::kInvalidArgument, "unexpected field \"" + Printable(object.begin().key()) +
                                            "\"; the fields are key, value and ttl");
}

// Parses each line that is not blank as one pair. Not thread-safe.
class PairJsonReader final : public PairReader {
 public:
  PairJsonReader(std::unique_ptr<posix::TextLines> lines, const PairLayout& layout)
      : lines_(std::move(lines)), layout_(layout) {}

  Result<std::optional<PairWithTtl>> Next() override {
    while (true) {
      RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> line, lines_->Next());
      if (!line) return std::optional<PairWithTtl>();
      if (line->find_first_not_of(" \t") == std::string::npos) continue;
      Result<PairWithTtl> entry = ParsePairJson(*line, layout_);
      if (!entry.ok()) return entry.status().WithContext(lines_->Where());
      return std::optional(std::move(entry).value());
    }
  }
  bool Rewind() override { return lines_->Rewind(); }

 private:
  const std::unique_ptr<posix::TextLines> lines_;
  const PairLayout layout_;
};

}  // namespace

std::string FormatPairJson(const PairLayout& layout, const PairWithTtl& entry) {
  OrderedJson object;
  SetBytesField(object, "key", layout.format, entry.pair.first);
  if (layout.has_values) SetBytesField(object, "value", layout.format, entry.pair.second);
  if (layout.has_ttl) object["ttl"] = entry.ttl_seconds;
  return DumpJson(object);
}

std::string FormatSwapJson(TextFormat format, bool swapped,
                           const std::optional<std::string>& previous) {
  OrderedJson object = {{"swapped", swapped}};
  if (previous) SetBytesField(object, "previous", format, *previous);
  return DumpJson(object);
}

Result<std::unique_ptr<PairReader>> OpenPairJson(const std::string& path,
                                                 const PairLayout& layout) {
  // JSON needs up to six characters for a byte.
  const std::size_t max_line_bytes = 6 * MaxLineBytes(TextFormat::kText);
  RUTILE_ASSIGN_OR_RETURN(
      auto lines,
      posix::TextLines::Open(path, posix::TextLines::LoneCr::kEndsLine, max_line_bytes));
  return std::unique_ptr<PairReader>(std::make_unique<PairJsonReader>(std::move(lines), layout));
}

}  // namespace rutile::cmd
