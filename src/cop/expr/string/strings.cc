// The string functions: LIKE, and those that ADMIN CHECK TABLE uses to compute the checksum of a
// row.
#include <zlib.h>

#include <algorithm>
#include <functional>
#include <string>

#include "cop/expr/signatures.h"
#include "crypto/digest.h"

namespace rutile::cop {
namespace {

// Implements LIKE. The arguments are a string, a pattern and the escape character.
class Like final : public Function {
 public:
  using Value = Int;
  static constexpr bool kUsesCollation = true;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    if (count != 3) return std::nullopt;
    return index == 2 ? EvalType::kInt : EvalType::kString;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& text = arguments()[0]->Evaluate(batch, rows);
    const Column& pattern = arguments()[1]->Evaluate(batch, rows);
    const Column& escape = arguments()[2]->Evaluate(batch, rows);
    const std::function<bool()> may_continue = [this] { return context().CheckTime(); };
    for (const std::uint32_t row : rows) {
      if (text.is_null(row) || pattern.is_null(row) || escape.is_null(row)) {
        result.SetNull(row);
        continue;
      }
      result.Set(row, BoolToInt(type().collation.Matches(
                          text.values<StringRef>()[row], pattern.values<StringRef>()[row],
                          static_cast<char>(escape.values<Int>()[row]), may_continue)));
    }
  }
};

// Implements CONCAT_WS. The arguments are a separator and strings; NULL strings are skipped.
class ConcatWs final : public Function {
 public:
  using Value = StringRef;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count >= 2 ? std::optional(EvalType::kString) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& separator = arguments()[0]->Evaluate(batch, rows);
    std::vector<const Column*> parts;
    for (std::size_t index = 1; index < arguments().size(); ++index) {
      parts.push_back(&arguments()[index]->Evaluate(batch, rows));
    }
    for (const std::uint32_t row : rows) {
      result.Set(row, separator.is_null(row)
                          ? std::nullopt
                          : ConcatRow(separator.values<StringRef>()[row], parts, row));
    }
  }

  std::optional<StringRef> ConcatRow(StringRef separator, const std::vector<const Column*>& parts,
                                     std::uint32_t row) const {
    const auto for_each_piece = [&](const auto& visit) {
      StringRef between;
      for (const Column* part : parts) {
        if (part->is_null(row)) continue;
        visit(std::exchange(between, separator));
        visit(part->values<StringRef>()[row]);
      }
    };
    std::size_t size = 0;
    for_each_piece([&](StringRef piece) { size += piece.size(); });
    const std::span<char> joined = context().arena().Allocate(size);
    if (joined.size() < size) return std::nullopt;
    char* end = joined.data();
    for_each_piece([&](StringRef piece) { end = std::copy(piece.begin(), piece.end(), end); });
    return StringRef(joined.data(), size);
  }
};

std::optional<StringRef> Md5Of(const Function& call, const StringRef& text) {
  const Result<std::string> digest = crypto::Md5(text);
  if (digest.ok()) return call.context().CopyString(digest.value());
  call.context().Abort(digest.status());
  return std::nullopt;
}

std::optional<Int> Crc32Of(const Function& /*call*/, const StringRef& text) {
  return static_cast<Int>(::crc32_z(0, crypto::AsUnsigned(text), text.size()));
}

}  // namespace

void AddStrings(Signatures* all) {
  all->Add<Like>(tipb::LikeSig, "like");
  all->Add<ConcatWs>(tipb::ConcatWS, "concat_ws");
  all->Add<Strict<Md5Of>>(tipb::MD5, "md5");
  all->Add<Strict<Crc32Of>>(tipb::CRC32, "crc32");
}

}  // namespace rutile::cop
