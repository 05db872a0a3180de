// The kernels of casts that other casts build on. Each fits its result to the type of `call`, and
// reports what is lost.
#pragma once

#include <optional>
#include <string_view>

#include "cop/expr/function.h"

namespace rutile::cop {

std::optional<Int> CastRealAsInt(const Function& call, const double& real);
std::optional<Int> CastDecimalAsInt(const Function& call, const Decimal& number);
std::optional<Int> CastStringAsInt(const Function& call, const StringRef& given);
std::optional<double> CastStringAsReal(const Function& call, const StringRef& given);
std::optional<Decimal> CastDecimalAsDecimal(const Function& call, const Decimal& number);
std::optional<Decimal> CastStringAsDecimal(const Function& call, const StringRef& given);
// The result may be a view of `text`.
std::optional<StringRef> CastStringAsString(const Function& call, const StringRef& text);
// Like CastStringAsString(), but does not pad to the length of a BINARY.
StringRef TruncateString(const Function& call, StringRef text);
// Like CastStringAsString(), but first copies `text` into the batch's arena.
std::optional<StringRef> ProduceString(const Function& call, std::string_view text);

}  // namespace rutile::cop
