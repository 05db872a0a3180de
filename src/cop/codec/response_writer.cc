#include "cop/codec/response_writer.h"

#include <algorithm>
#include <cstring>

#include "codec/integers.h"
#include "cop/codec/datum.h"
#include "cop/codec/decimal_formats.h"

namespace rutile::cop {
namespace {

void PutNulls(const Column& column, Rows rows, std::string* out) {
  const auto nulls =
      std::ranges::count_if(rows, [&](std::uint32_t row) { return column.is_null(row); });
  codec::PutFixed32(out, static_cast<std::uint32_t>(rows.size()));
  codec::PutFixed32(out, static_cast<std::uint32_t>(nulls));
  if (nulls == 0) return;
  const std::size_t begin = out->size();
  out->append((rows.size() + 7) / 8, '\0');
  for (std::size_t i = 0; i < rows.size(); ++i) {
    char& byte = (*out)[begin + i / 8];
    if (!column.is_null(rows[i])) byte = static_cast<char>(byte | 1 << (i % 8));
  }
}

// Writes the values of one column of a chunk. A NULL is all zeros if the type has a fixed length,
// and empty otherwise.
struct ChunkWriter {
  const Column& column;
  Rows rows;
  const FieldType& type;
  std::string* out;

  template <class WordOf>
  void PutFixedLength(const WordOf& word_of) const {
    using Word = decltype(word_of(0));
    const std::size_t begin = out->size();
    out->append(rows.size() * sizeof(Word), '\0');
    for (std::size_t i = 0; i < rows.size(); ++i) {
      if (column.is_null(rows[i])) continue;
      const Word word = word_of(rows[i]);
      std::memcpy(&(*out)[begin + i * sizeof word], &word, sizeof word);
    }
  }

  template <class PutValue>
  void PutVariableLength(const PutValue& put_value) const {
    const std::size_t ends = out->size();
    out->append((rows.size() + 1) * sizeof(std::uint64_t), '\0');
    const std::size_t begin = out->size();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      if (!column.is_null(rows[i])) put_value(rows[i]);
      codec::EncodeFixed64(&(*out)[ends + (i + 1) * sizeof(std::uint64_t)], out->size() - begin);
    }
  }

  void operator()(const std::vector<std::int64_t>& values) const {
    if (!type.is_hybrid()) return PutFixedLength([&](std::size_t row) { return values[row]; });
    PutVariableLength([&](std::size_t row) {
      const auto number = static_cast<std::uint64_t>(values[row]);
      if (type.sql != SqlType::kBit) codec::PutFixed64(out, number);
      out->append(type.HybridToString(number));
    });
  }
  void operator()(const std::vector<double>& values) const {
    if (type.sql != SqlType::kFloat)
      return PutFixedLength([&](std::size_t row) { return values[row]; });
    PutFixedLength([&](std::size_t row) { return static_cast<float>(values[row]); });
  }
  void operator()(const std::vector<Decimal>& values) const {
    for (const std::uint32_t row : rows) {
      PutChunkDecimal(column.is_null(row) ? Decimal() : values[row], out);
    }
  }
  void operator()(const std::vector<StringRef>& values) const {
    PutVariableLength([&](std::size_t row) { out->append(values[row]); });
  }
  void operator()(const std::vector<DateTime>& values) const {
    PutFixedLength([&](std::size_t row) { return values[row].bits(); });
  }
  void operator()(const std::vector<Duration>& values) const {
    PutFixedLength([&](std::size_t row) { return values[row].count(); });
  }
  // This handles JSON values and vectors.
  template <ByteView T>
  void operator()(const std::vector<T>& values) const {
    PutVariableLength([&](std::size_t row) { values[row].Encode(out); });
  }
};

}  // namespace

std::size_t MaxEncodedBytes(const Batch& batch, std::span<const OutputColumn> output) {
  // A column of a chunk starts with two counts and an offset, and rounds its bitmap up.
  constexpr std::size_t kColumnHeaderBytes = 17;
  // This holds a flag and a varint, or a word, a bit and a vector's length.
  constexpr std::size_t kValueBytes = 13;
  std::size_t bytes = 0;
  for (const OutputColumn& output_column : output) {
    std::size_t row_bytes = kValueBytes;
    if (output_column.type.eval_type == EvalType::kDecimal) row_bytes = kChunkDecimalBytes + 1;
    if (output_column.type.is_hybrid())
      row_bytes += sizeof(std::uint64_t) + output_column.type.max_string_bytes();
    bytes += kColumnHeaderBytes + batch.rows.size() * row_bytes;
    if (!IsByteView(output_column.type.eval_type)) continue;
    const Column& column = *batch.columns[output_column.index];
    column.WithValues([&](const auto& values) {
      for (const std::uint32_t row : batch.rows)
        bytes += column.is_null(row) ? 0 : BytesOf(values[row]).size();
    });
  }
  return bytes;
}

void PutDatumRows(const Batch& batch, std::span<const OutputColumn> output, const TimeZone& zone,
                  std::string* out) {
  for (const std::uint32_t row : batch.rows) {
    for (const OutputColumn& output_column : output) {
      PutDatum(*batch.columns[output_column.index], row, output_column.type, zone, out);
    }
  }
}

void PutChunk(const Batch& batch, std::span<const OutputColumn> output, std::string* out) {
  for (const OutputColumn& output_column : output) {
    const Column& column = *batch.columns[output_column.index];
    PutNulls(column, batch.rows, out);
    column.WithValues(
        ChunkWriter{.column = column, .rows = batch.rows, .type = output_column.type, .out = out});
  }
}

}  // namespace rutile::cop
