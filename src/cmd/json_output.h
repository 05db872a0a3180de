#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "cmd/text.h"

// What commands print with --json. docs/operations/output.md describes the conventions.
namespace rutile::cmd {

using OrderedJson = nlohmann::ordered_json;

// Prints the only result of a command, indented.
void PrintJson(const OrderedJson& json);

// Stores a key or value in the field `name` of `object`, in `format`. A JSON string must be
// Unicode, so kText bytes that are not UTF-8 are stored as hexadecimal digits in `name`_hex.
void SetBytesField(OrderedJson& object, const std::string& name, TextFormat format,
                   std::string_view bytes);
// Reverses SetBytesField() and removes the field. Returns kInvalidArgument if it is missing or
// malformed.
Result<std::string> TakeBytesField(OrderedJson& object, const std::string& name, TextFormat format);

}  // namespace rutile::cmd
