// Reads any bytes as a stored row or an index entry, with columns of any types. A client with write
// access can store such bytes. The pair is either reported as corrupt, or yields one datum for each
// column.
//
// The input is a byte of flags, the number of columns, two bytes for each column, the size of the
// key's suffix, that suffix, and the value.

#include <array>
#include <string>
#include <string_view>

#include "base/check.h"
#include "cop/testing/plans.h"
#include "fuzz/input.h"

namespace rutile::fuzz {
namespace {

namespace plans = cop::testing;

tipb::ColumnInfo ChooseColumn(std::int64_t id, Input& input) {
  using enum cop::SqlType;
  constexpr std::array kTypes = {kBigInt, kVarString, kDouble, kDecimal, kDateTime, kDuration,
                                 kFloat,  kTimestamp, kDate,   kYear,    kBit,      kEnum,
                                 kSet,    kChar,      kJson,   kVector};
  constexpr std::array kCollations = {plans::kBinCollation, plans::kGeneralCollation, -63, -255};
  constexpr std::array kScales = {-1, 0, 3, 30};
  constexpr std::uint8_t kUnsignedAndNotNull = 0x21;
  const cop::SqlType type = kTypes[input.Below(kTypes.size())];
  const std::uint8_t details = input.Byte();
  tipb::ColumnInfo column = plans::ColumnOf(id, type, kCollations[details >> 1 & 3]);
  column.set_decimal(kScales[details >> 3 & 3]);
  column.set_columnlen(details >> 6 == 0 ? -1 : 65);
  column.set_flag(details & kUnsignedAndNotNull);
  column.add_elems("one");
  column.add_elems("two");
  return column;
}

// Checks that a response in the default (datum) encoding is one row of `columns` datums.
void CheckRow(const std::string& encoded, int columns) {
  tipb::SelectResponse response;
  RUTILE_CHECK(response.ParseFromString(encoded) && response.chunks_size() == 1,
               "the response does not have exactly one chunk");
  std::string_view rest = response.chunks(0).rows_data();
  for (int i = 0; i < columns; ++i) {
    RUTILE_CHECK(cop::ConsumeDatum(&rest).has_value(), "the response has a malformed datum");
  }
  RUTILE_CHECK(rest.empty(), "the response has too many datums");
}

void ReadPair(Input input) {
  const std::uint8_t flags = input.Byte();
  const bool is_index = (flags & 1) != 0;
  const bool is_clustered = (flags & 2) != 0;
  tipb::DAGRequest plan;
  plan.set_time_zone_offset((flags & 4) != 0 ? -8 * 3600 : 0);
  tipb::Executor* scan =
      plans::AddExecutor(&plan, is_index ? tipb::TypeIndexScan : tipb::TypeTableScan);
  auto* columns = is_index ? scan->mutable_idx_scan()->mutable_columns()
                           : scan->mutable_tbl_scan()->mutable_columns();
  const auto count = static_cast<std::int64_t>(1 + input.Below(6));
  for (std::int64_t id = 1; id <= count; ++id) *columns->Add() = ChooseColumn(id, input);
  if (!is_clustered) {
    *columns->Add() = plans::ColumnOf(-1, cop::SqlType::kBigInt);
  } else if (is_index) {
    scan->mutable_idx_scan()->add_primary_column_ids(count);
  } else {
    scan->mutable_tbl_scan()->add_primary_column_ids(count);
  }
  *columns->Add() = plans::ColumnOf(-3, cop::SqlType::kBigInt);
  for (int i = 0; i < columns->size(); ++i) plan.add_output_offsets(static_cast<std::uint32_t>(i));

  std::string key = std::string("t").append(plans::ComparableInt(7)).append(is_index ? "_i" : "_r");
  if (is_index) key.append(plans::ComparableInt(1));
  key.append(input.Text(input.Byte()));
  std::string value;
  while (!input.empty()) value.push_back(static_cast<char>(input.Byte()));
  const plans::Pairs pairs = {{key, value}};

  const Result<std::string> plain = plans::RunDag(plan, pairs);
  RUTILE_CHECK(plain.ok() || plain.status().code() == Code::kCorruption,
               "a pair fails with an error other than corruption");
  if (plain.ok()) CheckRow(plain.value(), columns->size());
  plan.set_encode_type(tipb::TypeChunk);
  RUTILE_CHECK(plans::RunDag(plan, pairs).ok() == plain.ok(),
               "the encodings disagree about a pair");
}

}  // namespace
}  // namespace rutile::fuzz

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::ReadPair(rutile::fuzz::Input(data, size));
  return 0;
}
