// CONCAT, CONCAT_WS and SPACE. As in TiKV, max_allowed_packet does not limit their results.
#include <algorithm>
#include <utility>

#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"
#include "cop/expr/string/variadic.h"

namespace rutile::cop {
namespace {

// Implements CONCAT, which is NULL if any argument is.
class Concat final : public Variadic<StringRef> {
 public:
  using Variadic::Variadic;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count >= 1 ? std::optional(EvalType::kString) : std::nullopt;
  }

 private:
  std::optional<StringRef> ComputeRow(ArgumentRow row) override {
    std::size_t size = 0;
    for (std::size_t index = 0; index < row.size(); ++index) {
      const std::optional<StringRef> part = row.Get<StringRef>(index);
      if (!part) return std::nullopt;
      size += part->size();
    }
    return BuildString(context(), size, [&](char* out) {
      for (std::size_t index = 0; index < row.size(); ++index) {
        out = std::ranges::copy(*row.Get<StringRef>(index), out).out;
      }
    });
  }
};

// Implements CONCAT_WS. The arguments are a separator and strings; NULL strings are skipped.
class ConcatWs final : public Variadic<StringRef> {
 public:
  using Variadic::Variadic;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count >= 2 ? std::optional(EvalType::kString) : std::nullopt;
  }

 private:
  std::optional<StringRef> ComputeRow(ArgumentRow row) override {
    const std::optional<StringRef> separator = row.Get<StringRef>(0);
    if (!separator) return std::nullopt;
    const auto for_each_piece = [&](const auto& visit) {
      StringRef between;
      for (std::size_t index = 1; index < row.size(); ++index) {
        if (const std::optional<StringRef> part = row.Get<StringRef>(index)) {
          visit(std::exchange(between, *separator));
          visit(*part);
        }
      }
    };
    return JoinPieces(context(), for_each_piece);
  }
};

std::optional<StringRef> RepeatSpace(const Function& call, const Int& count) {
  // Above the size of a MEDIUMBLOB, the result is NULL without a warning.
  constexpr std::size_t kMaxSpaces = std::size_t{16} << 20;
  const auto size = static_cast<std::size_t>(std::max<Int>(count, 0));
  if (size > kMaxSpaces) return std::nullopt;
  return BuildString(call.context(), size, [size](char* out) { std::fill_n(out, size, ' '); });
}

}  // namespace

void AddConcatenation(Signatures* all) {
  all->Add<Concat>(tipb::Concat, "concat");
  all->Add<ConcatWs>(tipb::ConcatWS, "concat_ws");
  all->Add<Strict<RepeatSpace>>(tipb::Space, "space");
}

}  // namespace rutile::cop
