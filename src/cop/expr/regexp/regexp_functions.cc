// REGEXP_LIKE, which also implements the REGEXP operator, REGEXP_SUBSTR, REGEXP_INSTR and
// REGEXP_REPLACE. TiDB pushes them down only for UTF-8 strings.
#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <variant>

#include "cop/expr/regexp/regexp.h"
#include "cop/expr/scratch.h"
#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"
#include "cop/expr/string/variadic.h"
#include "cop/types/ascii.h"

namespace rutile::cop {
namespace {

// The arguments of all four functions, with the defaults of the optional ones.
struct RegexpArguments {
  StringRef text = {};
  StringRef pattern = {};
  StringRef replacement = {};
  Int position = 1;    // The character where the search starts.
  Int occurrence = 0;  // The number of the wanted match. REGEXP_REPLACE takes 0 for all of them.
  Int return_option = 0;
  StringRef match_type = {};
};

// Names the field that receives an argument.
using RegexpParameter = std::variant<StringRef RegexpArguments::*, Int RegexpArguments::*>;

std::nullopt_t FailRegexp(Context& context, std::string message) {
  return context.Fail({.code = regexp::kErrorCode, .message = std::move(message)});
}

// Applies the letters of a `match_type` argument to the flags that the collation implies.
std::optional<regexp::Flags> ParseMatchType(const Function& call, StringRef match_type) {
  regexp::Flags flags{.ignores_case = call.type().collation.is_case_insensitive()};
  for (; !match_type.empty(); match_type.remove_prefix(1)) {
    switch (match_type.front()) {
      case 'c': flags.ignores_case = false; break;
      case 'i': flags.ignores_case = true; break;
      case 'm': flags.is_multiline = true; break;
      case 's': flags.dot_matches_newline = true; break;
      default:
        return FailRegexp(call.context(), fmt::format("Invalid match type: {} in regexp",
                                                      FirstCharacters(match_type, 1)));
    }
  }
  return flags;
}

// Returns the text from `position` on. Anchors and word boundaries see nothing before it.
std::optional<StringRef> TextToSearch(Context& context, const RegexpArguments& call) {
  if (call.position == 1) return call.text;
  if (call.position > 1) {
    const auto skipped = static_cast<std::size_t>(call.position - 1);
    const StringRef rest = call.text.substr(FirstCharacters(call.text, skipped).size());
    if (!rest.empty()) return rest;
  }
  return FailRegexp(context, fmt::format("Invalid pos: {} in regexp, count: {}", call.position,
                                         CountCharacters(call.text)));
}

// Implements one of the functions, all of which are NULL if an argument is. The pattern is compiled
// again only when it differs from that of the previous row. `Kernel` provides:
//
//   kParameters, kRequired   its parameters in order, and how many of them are not optional
//   Value                    the C++ type of the result
//   static std::optional<Value> Apply(Context&, Regexp&, const RegexpArguments&);
template <class Kernel>
class RegexpFunction final : public Variadic<typename Kernel::Value> {
 public:
  static constexpr bool kUsesCollation = true;
  using Variadic<typename Kernel::Value>::Variadic;
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    if (count < Kernel::kRequired || count > Kernel::kParameters.size()) return std::nullopt;
    const bool is_int = std::holds_alternative<Int RegexpArguments::*>(Kernel::kParameters[index]);
    return is_int ? EvalType::kInt : EvalType::kString;
  }

 private:
  std::optional<typename Kernel::Value> ComputeRow(ArgumentRow row) override {
    RegexpArguments call;
    for (std::size_t index = 0; index < row.size(); ++index) {
      const auto assign = [&]<class T>(T RegexpArguments::*field) {
        const std::optional<T> value = row.Get<T>(index);
        if (value) call.*field = *value;
        return value.has_value();
      };
      if (!std::visit(assign, Kernel::kParameters[index])) return std::nullopt;
    }
    if (!RequireUtf8(this->context(), call.text)) return std::nullopt;
    const std::optional<regexp::Flags> flags = ParseMatchType(*this, call.match_type);
    if (!flags || !regexp_.Compile(call.pattern, *flags)) return std::nullopt;
    return Kernel::Apply(this->context(), regexp_, call);
  }

  Regexp regexp_{this->context()};
};

struct RegexpLike {
  using Value = Int;
  static constexpr std::size_t kRequired = 2;
  static constexpr std::array<RegexpParameter, 3> kParameters = {
      &RegexpArguments::text, &RegexpArguments::pattern, &RegexpArguments::match_type};

  static std::optional<Int> Apply(Context& /*context*/, Regexp& regexp,
                                  const RegexpArguments& call) {
    return BoolToInt(regexp.Matches(call.text));
  }
};

struct RegexpSubstr {
  using Value = StringRef;
  static constexpr std::size_t kRequired = 2;
  static constexpr std::array<RegexpParameter, 5> kParameters = {
      &RegexpArguments::text, &RegexpArguments::pattern, &RegexpArguments::position,
      &RegexpArguments::occurrence, &RegexpArguments::match_type};

  static std::optional<StringRef> Apply(Context& context, Regexp& regexp,
                                        const RegexpArguments& call) {
    const std::optional<StringRef> text = TextToSearch(context, call);
    if (!text) return std::nullopt;
    Regexp::Search search(regexp, *text, /*groups=*/1);
    if (!search.Advance(std::max<Int>(call.occurrence, 1))) return std::nullopt;
    return search.group(0);
  }
};

// Returns the position of a match, or with `return_option` the position after it.
struct RegexpInstr {
  using Value = Int;
  static constexpr std::size_t kRequired = 2;
  static constexpr std::array<RegexpParameter, 6> kParameters = {
      &RegexpArguments::text,       &RegexpArguments::pattern,       &RegexpArguments::position,
      &RegexpArguments::occurrence, &RegexpArguments::return_option, &RegexpArguments::match_type};

  static std::optional<Int> Apply(Context& context, Regexp& regexp, const RegexpArguments& call) {
    const std::optional<StringRef> text = TextToSearch(context, call);
    if (!text) return std::nullopt;
    if (call.return_option != 0 && call.return_option != 1) {
      return FailRegexp(context,
                        fmt::format("Invalid regexp return option: {}", call.return_option));
    }
    Regexp::Search search(regexp, *text, /*groups=*/1);
    if (!search.Advance(std::max<Int>(call.occurrence, 1))) return 0;
    const std::size_t end = call.return_option == 1 ? search.end() : search.begin();
    return call.position + static_cast<Int>(CountCharacters(text->substr(0, end)));
  }
};

// Calls `on_literal` and `on_group` for the parts of a replacement, in order. A backslash before a
// digit refers to a group. Before anything else it is dropped, and makes the next byte a literal.
template <class OnLiteral, class OnGroup>
void ForEachReplacementPart(StringRef rest, const OnLiteral& on_literal, const OnGroup& on_group) {
  while (true) {
    const std::size_t backslash = rest.find('\\');
    on_literal(rest.substr(0, backslash));
    if (backslash == StringRef::npos || backslash + 1 == rest.size()) return;
    const char escaped = rest[backslash + 1];
    if (ascii::IsDigit(escaped)) {
      on_group(static_cast<std::size_t>(escaped - '0'));
    } else {
      on_literal(rest.substr(backslash + 1, 1));
    }
    rest.remove_prefix(backslash + 2);
  }
}

struct RegexpReplace {
  using Value = StringRef;
  static constexpr std::size_t kRequired = 3;
  static constexpr std::array<RegexpParameter, 6> kParameters = {
      &RegexpArguments::text,     &RegexpArguments::pattern,    &RegexpArguments::replacement,
      &RegexpArguments::position, &RegexpArguments::occurrence, &RegexpArguments::match_type};

  static std::optional<StringRef> Apply(Context& context, Regexp& regexp,
                                        const RegexpArguments& call) {
    const std::optional<StringRef> text = TextToSearch(context, call);
    if (!text) return std::nullopt;
    std::size_t groups = 1;
    ForEachReplacementPart(
        call.replacement, [](StringRef /*literal*/) {},
        [&](std::size_t index) { groups = std::max(groups, index + 1); });
    Regexp::Search search(regexp, *text, groups);
    if (!search.Advance(std::max<Int>(call.occurrence, 1))) return call.text;

    Scratch<char> result(context.memory());
    result.Append(call.text.substr(0, call.text.size() - text->size()));
    // A group that took no part in the match is an error too.
    const auto append_group = [&](std::size_t index) {
      if (const std::optional<StringRef> group = search.group(index)) {
        result.Append(*group);
      } else if (!context.has_failed()) {
        FailRegexp(context, fmt::format("Substitution number is out of range: {}", index));
      }
    };
    std::size_t done = 0;  // The bytes of `text` that were copied or replaced.
    do {
      result.Append(text->substr(done, search.begin() - done));
      ForEachReplacementPart(
          call.replacement, [&](StringRef literal) { result.Append(literal); }, append_group);
      done = search.end();
    } while (call.occurrence == 0 && context.CheckTimeAfter(call.replacement.size()) &&
             search.Advance());
    result.Append(text->substr(done));
    return context.CopyString(result.view());
  }
};

}  // namespace

void AddRegexps(Signatures* all) {
  all->Add<RegexpFunction<RegexpLike>>(tipb::RegexpLikeSig, "regexp_like");
  all->Add<RegexpFunction<RegexpSubstr>>(tipb::RegexpSubstrSig, "regexp_substr");
  all->Add<RegexpFunction<RegexpInstr>>(tipb::RegexpInStrSig, "regexp_instr");
  all->Add<RegexpFunction<RegexpReplace>>(tipb::RegexpReplaceSig, "regexp_replace");
}

}  // namespace rutile::cop
