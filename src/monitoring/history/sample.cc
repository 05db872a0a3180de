#include "monitoring/history/sample.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <vector>

#include "codec/integers.h"

namespace rutile::monitoring {
namespace {

constexpr std::uint32_t kAbsentValue = 0x7FC0'0000;  // This is a quiet NaN.

std::optional<float> ReadFinite(codec::Reader& reader) {
  const auto value = std::bit_cast<float>(reader.Fixed32());
  return std::isfinite(value) ? std::optional(value) : std::nullopt;
}

void PutKeyRates(std::string* out, const KeyRates& rates) {
  codec::PutVarint(out, rates.size());
  for (const auto& [key, rate] : rates) {
    codec::PutBytes(out, key);
    codec::PutFixed32(out, std::bit_cast<std::uint32_t>(static_cast<float>(rate)));
  }
}

KeyRates ReadKeyRates(codec::Reader& reader) {
  KeyRates rates;
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    const std::string_view key = reader.Bytes();
    const float rate = ReadFinite(reader).value_or(0);
    if (rate > 0) rates.emplace_hint(rates.end(), key, rate);
  }
  return rates;
}

std::optional<float> CombineValues(std::span<const Sample> samples, const SeriesInfo& series) {
  double sum = 0, count = 0;
  float peak = 0;
  for (const Sample& sample : samples) {
    const std::optional<float>& value = sample[series.id];
    if (!value) continue;
    sum += static_cast<double>(*value);
    peak = std::max(peak, *value);
    ++count;
  }
  if (count == 0) return std::nullopt;
  return series.keeps_peaks() ? peak : static_cast<float>(sum / count);
}

}  // namespace

Sample CombineSamples(std::span<const Sample> samples, std::uint64_t time_ms) {
  std::vector<KeyLoad> reads, writes;
  for (const Sample& sample : samples) {
    reads.push_back(sample.reads);
    writes.push_back(sample.writes);
  }
  Sample combined{
      .time_ms = time_ms, .reads = KeyLoad::Mean(reads), .writes = KeyLoad::Mean(writes)};
  for (const SeriesInfo& series : kAllSeries) combined[series.id] = CombineValues(samples, series);
  return combined;
}

std::string EncodeSample(const Sample& sample) {
  std::string out;
  codec::PutVarint(&out, sample.time_ms);
  std::size_t count = sample.values.size();
  while (count > 0 && !sample.values[count - 1]) --count;
  codec::PutVarint(&out, count);
  for (const std::optional<float>& value : std::span(sample.values).first(count)) {
    codec::PutFixed32(&out, value ? std::bit_cast<std::uint32_t>(*value) : kAbsentValue);
  }
  for (const KeyLoad* load : {&sample.reads, &sample.writes}) {
    PutKeyRates(&out, load->hot);
    PutKeyRates(&out, load->points);
  }
  return out;
}

std::optional<Sample> DecodeSample(std::string_view bytes) {
  codec::Reader reader(bytes);
  Sample sample{.time_ms = reader.Varint()};
  const std::uint64_t count = reader.Varint();
  for (std::uint64_t i = 0; i < count && reader.ok(); ++i) {
    const std::optional<float> value = ReadFinite(reader);
    if (i < sample.values.size()) sample.values[i] = value;
  }
  for (KeyLoad* load : {&sample.reads, &sample.writes}) {
    load->hot = ReadKeyRates(reader);
    load->points = ReadKeyRates(reader);
  }
  if (!reader.ok()) return std::nullopt;
  return sample;
}

}  // namespace rutile::monitoring
