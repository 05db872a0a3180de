#include "cop/expr/json/json_function.h"

#include "cop/expr/json/printer.h"

namespace rutile::cop {

std::optional<EvalType> JsonArguments::TypeAt(std::size_t index, std::size_t count) const {
  if (count < required.size()) return std::nullopt;
  const std::size_t optional = count - required.size();
  if (optional > 0 &&
      (group.empty() || optional % group.size() != 0 || optional / group.size() > max_groups)) {
    return std::nullopt;
  }
  const char letter =
      index < required.size() ? required[index] : group[(index - required.size()) % group.size()];
  return letter == 'j' ? EvalType::kJson : EvalType::kString;
}

JsonRow::JsonRow(const Function& call, std::size_t argument_count)
    : call_(call), writer_(call.context()), text_(call.context().memory()) {
  // If the reservation is rejected, the query has failed and no row is computed.
  if (!context().Reserve(sizeof(JsonRow) + argument_count * sizeof(JsonPath))) return;
  paths_.reserve(argument_count);
  while (paths_.size() < argument_count) paths_.emplace_back(context());
}

bool JsonRow::ParsePath(std::size_t index) {
  const std::optional<StringRef> text = argument<StringRef>(index);
  return text && paths_[index].Parse(*text);
}

std::string_view JsonRow::Print(const Json& json) {
  text_.Clear();
  PrintJson(json, text_);
  return text_.view();
}

}  // namespace rutile::cop
