// Runs arbitrary bytes as a coprocessor request over a few rows. The first byte selects a DAG,
// ANALYZE or checksum request, and the rest is its body. The request may be rejected, but a
// response must be well formed, and all reserved memory must be released.

#include <string>
#include <string_view>

#include "base/check.h"
#include "codec/memcomparable.h"
#include "cop/testing/plans.h"
#include "fuzz/input.h"

namespace rutile::fuzz {
namespace {

namespace plans = cop::testing;

// Advances whenever it is read, so that the time limit of a step ends a slow plan reproducibly.
class CountingClock final : public Clock {
 public:
  Instant Now() const override { return now_ += Milliseconds(20); }
  std::uint64_t WallMillis() const override { return 0; }

 private:
  mutable Instant now_ = {};
};

std::string IntDatum(std::int64_t value) {
  return std::string("\3").append(plans::ComparableInt(value));
}

std::string StringDatum(std::string_view text) {
  return std::string("\1").append(codec::EncodeMemcomparable(text));
}

// Returns rows with the columns 1 to 6: an integer, a string, a double, a decimal, a date and a
// duration. The last row has only NULLs.
plans::Pairs TableRows() {
  plans::Pairs pairs;
  const auto add = [&](std::int64_t number, std::string_view text, std::string_view decimal,
                       const cop::Civil& date) {
    std::string row;
    row.append(IntDatum(1)).append(IntDatum(number));
    row.append(IntDatum(2)).append(StringDatum(text));
    row.append(IntDatum(3)).append("\5").append(plans::ComparableInt(number / 2));
    row.append(IntDatum(4)).append("\6");
    cop::PutDecimal(cop::Decimal::Parse(decimal).value, 0, &row);
    row.append(IntDatum(5)).append("\4");
    codec::PutBigEndian64(&row, cop::DateTime(date, cop::SqlType::kDateTime, 6).Pack());
    row.append(IntDatum(6)).append("\7").append(plans::ComparableInt(number));
    pairs.emplace_back(plans::RowKey(std::ssize(pairs)), row);
  };
  add(0, "", "0", {});
  add(1, "2026-03-08 02:30:00.5", "0.000033", {2026, 3, 8, 2, 30, 0, 500'000});
  add(1, "Straße %_ ", "-12345.678", {1970, 1, 1, 0, 0, 0, 0});
  add(INT64_MAX, "1e308", std::string(65, '9'), {9999, 12, 31, 23, 59, 59, 999'999});
  add(INT64_MIN, "-18446744073709551616", std::string("-0.").append(30, '9'),
      {2026, 0, 0, 0, 0, 0, 0});
  pairs.emplace_back(plans::RowKey(std::ssize(pairs)), std::string(1, '\0'));
  return pairs;
}

// Returns the entries of an index over an integer and a string.
plans::Pairs IndexEntries() {
  plans::Pairs pairs;
  for (std::int64_t handle = 0; handle < 6; ++handle) {
    std::string key = "t";
    key.append(plans::ComparableInt(7)).append("_i").append(plans::ComparableInt(1));
    key.append(IntDatum(handle / 2)).append(StringDatum("key")).append(IntDatum(handle));
    pairs.emplace_back(key, "0");
  }
  return pairs;
}

void RunRequest(std::uint8_t choice, std::string_view request, const cop::Resources& resources) {
  static const plans::Pairs rows = TableRows();
  static const plans::Pairs entries = IndexEntries();
  const plans::Pairs& pairs = choice % 2 == 0 ? rows : entries;
  if (choice / 2 % 3 == 0) {
    const Result<std::string> response =
        plans::RunHandler(cop::MakeDagHandler(request, resources), pairs);
    RUTILE_CHECK(!response.ok() || tipb::SelectResponse().ParseFromString(response.value()),
                 "the response is malformed");
    RUTILE_CHECK(!response.ok() || !resources.memory.has_failed(),
                 "the request succeeded although a memory reservation failed");
    return;
  }
  const Result<std::string> response =
      plans::RunHandler(choice / 2 % 3 == 1 ? cop::MakeAnalyzeHandler(request, 1, resources)
                                            : cop::MakeChecksumHandler(request, resources),
                        pairs);
  RUTILE_CHECK(!response.ok() || !resources.memory.has_failed(),
               "the request succeeded although a memory reservation failed");
}

}  // namespace
}  // namespace rutile::fuzz

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  rutile::cop::MemoryBudget budget(std::size_t{2} << 20);
  const rutile::fuzz::CountingClock clock;
  rutile::fuzz::RunRequest(data[0], rutile::fuzz::AsStringView(data + 1, size - 1),
                           {.memory = budget, .clock = clock});
  RUTILE_CHECK(budget.used_bytes() == 0, "reserved memory was not released");
  return 0;
}
