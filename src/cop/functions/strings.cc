// LIKE, and the functions with which ADMIN CHECK TABLE takes the fingerprint of a row.
#include <zlib.h>

#include <algorithm>
#include <functional>
#include <string>

#include "cop/expr/signatures.h"
#include "crypto/digest.h"

namespace rutile::cop {
namespace {

// Of a text, a pattern, and the character that escapes.
class Like final : public Function {
 public:
  using Value = Int;
  static constexpr bool kCollates = true;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t place, std::size_t count) {
    if (count != 3) return std::nullopt;
    return place == 2 ? Kind::kInt : Kind::kString;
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
      result.Set(row, Truth(type().collation.Matches(
                          text.values<Text>()[row], pattern.values<Text>()[row],
                          static_cast<char>(escape.values<Int>()[row]), may_continue)));
    }
  }
};

// Of a separator and texts, of which those are left out that are NULL.
class Join final : public Function {
 public:
  using Value = Text;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count >= 2 ? std::optional(Kind::kString) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& separator = arguments()[0]->Evaluate(batch, rows);
    std::vector<const Column*> parts;
    for (std::size_t place = 1; place < arguments().size(); ++place) {
      parts.push_back(&arguments()[place]->Evaluate(batch, rows));
    }
    for (const std::uint32_t row : rows) {
      result.Set(row, separator.is_null(row) ? std::nullopt
                                             : JoinRow(separator.values<Text>()[row], parts, row));
    }
  }

  std::optional<Text> JoinRow(Text separator, const std::vector<const Column*>& parts,
                              std::uint32_t row) const {
    const auto for_each_piece = [&](const auto& visit) {
      Text between;
      for (const Column* part : parts) {
        if (part->is_null(row)) continue;
        visit(std::exchange(between, separator));
        visit(part->values<Text>()[row]);
      }
    };
    std::size_t size = 0;
    for_each_piece([&](Text piece) { size += piece.size(); });
    const std::span<char> joined = context().texts().Allocate(size);
    if (joined.size() < size) return std::nullopt;
    char* end = joined.data();
    for_each_piece([&](Text piece) { end = std::copy(piece.begin(), piece.end(), end); });
    return Text(joined.data(), size);
  }
};

std::optional<Text> Md5Of(const Function& call, const Text& text) {
  const Result<std::string> digest = crypto::Md5(text);
  if (digest.ok()) return call.context().Keep(digest.value());
  call.context().Abort(digest.status());
  return std::nullopt;
}

std::optional<Int> Crc32Of(const Function& /*call*/, const Text& text) {
  return static_cast<Int>(::crc32_z(0, crypto::Unsigned(text), text.size()));
}

}  // namespace

void AddStrings(Signatures* all) {
  all->Add<Like>(tipb::LikeSig, "like");
  all->Add<Join>(tipb::ConcatWS, "concat_ws");
  all->Add<Unary<Md5Of>>(tipb::MD5, "md5");
  all->Add<Unary<Crc32Of>>(tipb::CRC32, "crc32");
}

}  // namespace rutile::cop
