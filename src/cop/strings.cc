// LIKE, and the functions with which ADMIN CHECK TABLE takes the fingerprint of a row.
#include <zlib.h>

#include <string>

#include "cop/signatures.h"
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
    for (const std::uint32_t row : rows) {
      if (text.is_null(row) || pattern.is_null(row) || escape.is_null(row)) {
        result.SetNull(row);
        continue;
      }
      result.Set(
          row, Truth(type().collation.Matches(text.values<Text>()[row], pattern.values<Text>()[row],
                                              static_cast<char>(escape.values<Int>()[row]))));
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
    std::string joined;
    for (const std::uint32_t row : rows) {
      result.SetNull(row);
      if (separator.is_null(row) || context().has_failed()) continue;
      joined.clear();
      Text between;
      for (const Column* part : parts) {
        if (part->is_null(row) || joined.size() > Context::kMostTextBytes) continue;
        joined.append(std::exchange(between, separator.values<Text>()[row]));
        joined.append(part->values<Text>()[row]);
      }
      result.Set(row, context().Keep(joined));
    }
  }
};

std::optional<Text> Md5Of(const Function& call, const Text& text) {
  return call.context().Keep(crypto::Md5(text));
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
