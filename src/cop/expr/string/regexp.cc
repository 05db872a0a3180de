#include "cop/expr/string/regexp.h"

#include <fmt/core.h>
#include <re2/re2.h>

#include <utility>

#include "cop/expr/string/regexp_syntax.h"
#include "cop/expr/string/results.h"

namespace rutile::cop {
namespace {

// This bounds the time of RE2's parser. It also keeps RE2 from reaching its limit on visits to the
// nodes of a pattern, which it would log whatever its options say.
constexpr std::size_t kMaxRegexpBytes = std::size_t{64} << 10;
// RE2 cannot be interrupted while it compiles, which for a{0,n} takes time quadratic in n, and it
// merges adjacent repetitions. This many tokens take a few seconds at most.
constexpr std::size_t kMaxRegexpTokens = 32'000;
// At worst, a search runs every instruction for every byte. This many steps take about 15 seconds,
// which is within the time limit of a batch.
constexpr std::size_t kMaxRegexpSteps = std::size_t{1} << 30;

// The values of RE2's `max_mem`, which bounds a program and its DFA caches, in the order in which
// they are tried. Most patterns fit the first.
constexpr std::array<std::size_t, 3> kRegexpMemoryLimits = {256 << 10, 1 << 20, 8 << 20};
// `max_mem` covers neither the compiler's temporary memory, which is at most this multiple of it,
// nor the NFA's threads, which take at most so many bytes for each instruction.
constexpr std::size_t kRegexpCompilerFactor = 8;
constexpr std::size_t kRegexpThreadBytes = 256;

// Returns an upper bound of the memory of RE2's syntax trees while it compiles; it keeps less than
// an eighth. A counted repetition expands to as many as 2,000 nodes, a Unicode class to hundreds of
// ranges, and a range to dozens if case is ignored.
std::size_t SyntaxTreeBytes(StringRef pattern) {
  std::size_t bytes = 512 * pattern.size();
  char previous = '\0';
  for (const char c : pattern) {
    if (c == '{') bytes += std::size_t{160} << 10;
    if (previous == '\\' && (c == 'p' || c == 'P')) bytes += std::size_t{64} << 10;
    if (c == '-') bytes += std::size_t{4} << 10;
    previous = c;
  }
  return bytes;
}

Status RegexpLimitError(const std::string& what) {
  return Status(Code::kInvalidArgument, what +
                                            "; simplify the pattern, or add the function to TiDB's "
                                            "mysql.expr_pushdown_blacklist");
}

// Abseil can be built with a string view of its own, which RE2 then uses.
re2::StringPiece ToStringPiece(StringRef text) { return {text.data(), text.size()}; }

}  // namespace

SqlError RegexpError(std::string_view reason) {
  return {.code = 1139,
          .message = fmt::format("Got error '{}' from regexp", FirstCharacters(reason, 64))};
}

Regexp::Regexp(Context& context) : context_(context), memory_(context.memory()) {}

Regexp::~Regexp() = default;

bool Regexp::Compile(StringRef pattern, Flags flags) {
  if (program_ != nullptr && flags == flags_ && pattern == pattern_) return true;
  program_ = nullptr;
  std::string().swap(pattern_);
  memory_.Reset();
  if (pattern.empty()) context_.Fail(RegexpError("Empty pattern is invalid"));
  if (pattern.size() > kMaxRegexpBytes) {
    context_.Abort(RegexpLimitError(
        fmt::format("a regular expression is longer than {} KiB", kMaxRegexpBytes >> 10)));
  } else if (RegexpExpandsBeyond(pattern, kMaxRegexpTokens)) {
    context_.Abort(RegexpLimitError(
        fmt::format("a regular expression expands to more than {} tokens", kMaxRegexpTokens)));
  }
  if (!context_.CheckTime()) return false;
  const std::size_t tree_bytes = SyntaxTreeBytes(pattern);
  Reservation parser(context_.memory());
  if (!parser.Grow(tree_bytes) || !memory_.Grow(tree_bytes / 8)) return false;

  const std::string letters =
      fmt::format("{}{}{}", flags.ignores_case ? "i" : "", flags.is_multiline ? "m" : "",
                  flags.dot_matches_newline ? "s" : "");
  const std::string source =
      letters.empty() ? std::string(pattern) : fmt::format("(?{}){}", letters, pattern);
  const Result<std::string> translated = TranslateGoRegexp(source);
  if (!translated.ok()) {
    context_.Fail(RegexpError(translated.status().message()));
    return false;
  }
  std::unique_ptr<re2::RE2> program = CompileProgram(translated.value());
  if (program == nullptr) return false;
  if (!program->ok()) {
    context_.Fail(RegexpError(DescribeRegexpError(*program, source)));
    return false;
  }
  program_ = std::move(program);
  pattern_ = pattern;
  flags_ = flags;
  return true;
}

std::unique_ptr<re2::RE2> Regexp::CompileProgram(const std::string& source) {
  re2::RE2::Options options(re2::RE2::Quiet);
  for (const std::size_t limit : kRegexpMemoryLimits) {
    Reservation compiler(context_.memory());
    if (!compiler.Grow(kRegexpCompilerFactor * limit)) return nullptr;
    options.set_max_mem(static_cast<std::int64_t>(limit));
    auto program = std::make_unique<re2::RE2>(source, options);
    if (program->error_code() == re2::RE2::ErrorPatternTooLarge) continue;
    if (!program->ok()) return program;
    const std::size_t thread_bytes =
        kRegexpThreadBytes * static_cast<std::size_t>(program->ProgramSize());
    // A program that is large for its limit leaves the DFA too few states, and the NFA is slow.
    if (thread_bytes > limit && limit != kRegexpMemoryLimits.back()) continue;
    // RE2 would compile the reverse program during a search, when that memory is not reserved.
    program->ReverseProgramSize();
    compiler.Reset();
    return memory_.Grow(limit + thread_bytes) ? std::move(program) : nullptr;
  }
  context_.Abort(RegexpLimitError(fmt::format("a regular expression compiles to more than {} MiB",
                                              kRegexpMemoryLimits.back() >> 20)));
  return nullptr;
}

std::size_t Regexp::group_count() const {
  return 1 + static_cast<std::size_t>(program_->NumberOfCapturingGroups());
}

bool Regexp::MaySearch(std::size_t bytes) {
  const std::size_t steps = (1 + bytes) * static_cast<std::size_t>(program_->ProgramSize());
  if (steps > kMaxRegexpSteps) {
    context_.Abort(RegexpLimitError(
        fmt::format("a regular expression is too complex for a string of {} bytes", bytes)));
  }
  return context_.CheckTimeAfter(steps);
}

bool Regexp::Matches(StringRef text) {
  const std::optional<StringRef> valid = RepairUtf8(context_, text);
  return valid && MaySearch(valid->size()) &&
         program_->Match(ToStringPiece(*valid), 0, valid->size(), re2::RE2::UNANCHORED, nullptr, 0);
}

// RE2 reports an unmatched group as a null pointer, so an empty text must not have one.
Regexp::Search::Search(Regexp& regexp, StringRef text, std::size_t groups)
    : regexp_(regexp),
      text_(text.empty() ? "" : text),
      searched_(RepairUtf8(regexp.context_, text_).value_or("")),
      wanted_groups_(groups) {}

bool Regexp::Search::Advance(std::int64_t count) {
  for (; count > 0; --count) {
    if (!FindNext()) return false;
  }
  return true;
}

bool Regexp::Search::FindNext() {
  std::array<re2::StringPiece, kMaxGroups> found;
  while (next_ <= searched_.size() && regexp_.MaySearch(searched_.size() - next_) &&
         regexp_.program_->Match(ToStringPiece(searched_), next_, searched_.size(),
                                 re2::RE2::UNANCHORED, found.data(),
                                 static_cast<int>(wanted_groups_))) {
    const auto end = static_cast<std::size_t>(found[0].data() - searched_.data()) + found[0].size();
    // RE2 works on bytes, so it finds \B inside of a character too.
    const bool splits_character = end < searched_.size() && (searched_[end] & 0xC0) == 0x80;
    next_ = found[0].empty() ? end + 1 : end;
    while (next_ < searched_.size() && (searched_[next_] & 0xC0) == 0x80) ++next_;
    if (splits_character || std::exchange(last_end_, end) == end) continue;
    for (std::size_t i = 0; i < wanted_groups_; ++i) {
      groups_[i] = ToText({found[i].data(), found[i].size()});
    }
    return true;
  }
  return false;
}

StringRef Regexp::Search::ToText(StringRef part) const {
  if (searched_.data() == text_.data() || part.data() == nullptr) return part;
  const StringRef before(searched_.data(), part.data());
  regexp_.context_.CheckTimeAfter(before.size());
  const StringRef rest = text_.substr(FirstCharacters(text_, CountCharacters(before)).size());
  return FirstCharacters(rest, CountCharacters(part));
}

}  // namespace rutile::cop
