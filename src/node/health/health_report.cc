#include "node/health/health_report.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/printable.h"
#include "codec/fields.h"
#include "codec/integers.h"

namespace rutile::node {
namespace {

constexpr std::uint8_t kHealthReportFormat = 1;

Duration ReadMillis(codec::Reader& reader) {
  // This is about 35 years, so sums of such durations do not overflow.
  constexpr std::uint64_t kMaxMillis = std::uint64_t{1} << 40;
  return Milliseconds(static_cast<std::int64_t>(std::min(reader.Varint(), kMaxMillis)));
}

HealthReport::Stamp ReadStamp(codec::Reader& reader) {
  return {.process = reader.Varint(), .uptime = ReadMillis(reader)};
}

std::string ReadPrintable(codec::Reader& reader) {
  return Printable(reader.Bytes(), HealthReport::kMaxTextBytes);
}

// Reads an enumerator. A value that this version does not know counts as `last`.
template <class Enum>
Enum ReadEnum(codec::Reader& reader, Enum last) {
  return static_cast<Enum>(std::min(reader.Fixed8(), static_cast<std::uint8_t>(last)));
}

// Reads a count, and calls `read_item` that many times or until the input ends.
template <class ReadItem>
void ReadList(codec::Reader& reader, ReadItem read_item) {
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) read_item();
}

}  // namespace

void RegionSample::Add(const RegionSample& other) {
  const std::uint64_t sum = count + other.count;
  Merge(other);
  count = sum;
}

void RegionSample::Merge(const RegionSample& other) {
  for (const RegionId id : other.ids) {
    const auto place = std::ranges::lower_bound(ids, id);
    if (place == ids.end() || *place != id) ids.insert(place, id);
  }
  count = std::max<std::uint64_t>({count, other.count, ids.size()});
  if (ids.size() > kMaxIds) ids.resize(kMaxIds);
}

std::string Encode(const HealthReport& report) {
  std::string out = codec::EncodeTagged(kHealthReportFormat);
  codec::FieldWriter writer(&out);
  for (const auto& stamp : {report.sent, report.echo}) {
    writer(stamp.process, ToMilliseconds(stamp.uptime));
  }
  writer(report.surveyed_process, ToMilliseconds(report.survey_idle),
         codec::Fixed(report.readiness), report.not_ready_reason, report.unheard,
         report.findings.size());
  for (const Finding& finding : report.findings) {
    writer(codec::Fixed(finding.kind), finding.store, finding.overdue.count, finding.overdue.ids);
  }
  std::vector<Problem> problems = report.problems;
  std::ranges::stable_sort(problems, std::greater<>(), &Problem::severity);
  problems.resize(std::min(problems.size(), HealthReport::kMaxProblems));
  writer(problems.size());
  for (const Problem& problem : problems) {
    writer(problem.kind, codec::Fixed(problem.severity), problem.what, problem.action);
  }
  for (const Problem& problem : problems) writer(problem.store);
  return out;
}

std::optional<HealthReport> DecodeHealthReport(std::string_view bytes) {
  codec::Reader reader(bytes);
  if (reader.Fixed8() != kHealthReportFormat) return std::nullopt;
  HealthReport report{.sent = ReadStamp(reader),
                      .echo = ReadStamp(reader),
                      .surveyed_process = reader.Varint(),
                      .survey_idle = ReadMillis(reader),
                      .readiness = ReadEnum(reader, Readiness::kNotReady),
                      .not_ready_reason = ReadPrintable(reader)};
  ReadList(reader, [&] { report.unheard.emplace_back(reader.Varint()); });
  ReadList(reader, [&] {
    Finding finding{.kind = ReadEnum(reader, Finding::Kind::kBehind),
                    .store = StoreId(reader.Varint()),
                    .overdue = {.count = reader.Varint()}};
    ReadList(reader, [&] { finding.overdue.Merge({.ids = {RegionId(reader.Varint())}}); });
    report.findings.push_back(std::move(finding));
  });
  ReadList(reader, [&] {
    Problem problem{.kind = Printable(reader.Bytes()),
                    .severity = ReadEnum(reader, Problem::Severity::kNotReady),
                    .what = ReadPrintable(reader),
                    .action = ReadPrintable(reader)};
    if (report.problems.size() < HealthReport::kMaxProblems)
      report.problems.push_back(std::move(problem));
  });
  if (!reader.Done()) {  // The report of an earlier release ends here.
    for (Problem& problem : report.problems) problem.store = StoreId(reader.Varint());
  }
  // Later versions may append fields.
  if (!reader.ok() || report.sent.process == 0) return std::nullopt;
  return report;
}

}  // namespace rutile::node
