#include "cmd/doctor/rules.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <set>
#include <utility>

#include "base/check.h"
#include "env/posix/file_limit.h"

namespace rutile::cmd::doctor {
namespace {

constexpr double kMinute = 60;
constexpr double kHour = 60 * kMinute;
constexpr double kDay = 24 * kHour;

std::string SpanText(double seconds) {
  if (seconds < 1) return fmt::format("{:.3g} ms", seconds * 1000);
  if (seconds < 2 * kMinute) return fmt::format("{:.3g} s", seconds);
  if (seconds < 2 * kHour) return fmt::format("{:.0f} minutes", seconds / kMinute);
  if (seconds < 2 * kDay) return fmt::format("{:.0f} hours", seconds / kHour);
  return fmt::format("{:.0f} days", seconds / kDay);
}

std::string SizeText(std::uint64_t bytes) {
  const double mib = static_cast<double>(bytes) / (1 << 20);
  return mib < 1024 ? fmt::format("{:.4g} MiB", mib) : fmt::format("{:.1f} GiB", mib / 1024);
}

double Percent(std::uint64_t part, std::uint64_t whole) {
  return whole == 0 ? 0 : 100 * static_cast<double>(part) / static_cast<double>(whole);
}

// Any etcd client can write the times of backups, so this must not overflow.
double SecondsBetween(std::int64_t from, std::int64_t to) {
  return static_cast<double>(to) - static_cast<double>(from);
}

// Sets the level of `finding`, and drops its fix if nothing is wrong.
Finding Grade(Finding finding, bool warns, bool fails = false) {
  finding.level = fails ? Level::kFailure : warns ? Level::kWarning : Level::kOk;
  if (finding.level == Level::kOk) finding.fix.clear();
  return finding;
}

// Grades a time for which less is better. All values are in seconds.
Finding GradeSpan(Finding finding, double value, double warning, double failure) {
  finding.threshold =
      fmt::format("warns above {}, fails above {}", SpanText(warning), SpanText(failure));
  return Grade(std::move(finding), value > warning, value > failure);
}

Finding GradeSyncTime(std::string check, std::string measured, double p99) {
  return GradeSpan({.check = std::move(check),
                    .measured = std::move(measured),
                    .fix = "every write waits for a sync; put the data on a local SSD, and move "
                           "other heavy writers off that disk"},
                   p99, /*warning=*/0.01, /*failure=*/0.25);
}

Finding CheckSyncs(const HostFacts& host) {
  const std::string& directory = host.directory();
  if (!host.sync_error().empty()) {
    return {.check = "fsync",
            .level = Level::kFailure,
            .measured = fmt::format("cannot write in {}: {}", directory, host.sync_error()),
            .threshold = "the directory must be writable",
            .fix =
                "run as the user of the node, and check the directory's permissions, its free "
                "space and the kernel log"};
  }
  if (host.is_disk_in_memory()) {
    return {.check = "fsync",
            .level = Level::kWarning,
            .measured = directory + " is in memory (tmpfs), so a reboot loses its data",
            .threshold = "warns unless syncs reach a disk",
            .fix = "put the data directory on a disk"};
  }
  return GradeSyncTime(
      "fsync",
      fmt::format("p99 {}, median {} over {} syncs in {}", SpanText(host.sync_p99_seconds()),
                  SpanText(host.sync_median_seconds()), host.syncs(), directory),
      host.sync_p99_seconds());
}

Finding CheckSpace(const HostFacts& host, std::uint64_t reserve_bytes) {
  constexpr double kMinFreePercent = 15;
  const double free = Percent(host.disk_free_bytes(), host.disk_bytes());
  return Grade(
      {.check = "disk_space",
       .measured = fmt::format("{} of {} free ({:.0f} %)", SizeText(host.disk_free_bytes()),
                               SizeText(host.disk_bytes()), free),
       .threshold = fmt::format("warns below {} %, fails below {} (disk-reserve-bytes)",
                                kMinFreePercent, SizeText(reserve_bytes)),
       .fix = "free or add disk space, or add a node"},
      free < kMinFreePercent, host.disk_free_bytes() < reserve_bytes);
}

Finding CheckFileLimit(const HostFacts& host, bool is_node) {
  constexpr double kMaxOpenPercent = 80;
  const std::uint64_t limit = host.file_limit();
  const std::string open = is_node ? fmt::format(", and {} are open", host.open_files()) : "";
  return Grade(
      {.check = "file_limit",
       .measured = fmt::format("the limit is {} open files{}", limit, open),
       .threshold =
           fmt::format("warns below {} or above {} % in use, fails below {}",
                       posix::kRecommendedFileLimit, kMaxOpenPercent, posix::kMinFileLimit),
       .fix = "raise the hard limit (ulimit -Hn, or LimitNOFILE=1000000 in the systemd unit) "
              "before the node's next start"},
      limit < posix::kRecommendedFileLimit || Percent(host.open_files(), limit) > kMaxOpenPercent,
      limit < posix::kMinFileLimit);
}

Finding CheckMemory(const HostFacts& host, bool is_node) {
  constexpr std::uint64_t kMinBytes = std::uint64_t{2} << 30;
  constexpr double kMaxUsedPercent = 90;
  const std::uint64_t limit = host.memory_limit_bytes();
  const bool is_limited = limit < host.memory_bytes();
  std::string measured =
      fmt::format("the machine has {}, of which {} is available", SizeText(host.memory_bytes()),
                  SizeText(host.memory_available_bytes()));
  if (is_limited) measured += "; a cgroup or ulimit allows " + SizeText(limit);
  if (is_node) measured += "; the node uses " + SizeText(host.resident_bytes());
  const bool is_short =
      Percent(host.resident_bytes(), limit) > kMaxUsedPercent ||
      Percent(host.memory_available_bytes(), host.memory_bytes()) < 100 - kMaxUsedPercent;
  std::string fix = is_limited ? "raise the memory limit" : "add memory";
  if (is_short) fix += ", stop other processes, or lower block-cache-bytes";
  return Grade({.check = "memory",
                .measured = std::move(measured),
                .threshold = fmt::format("warns below {} or above {} % in use", SizeText(kMinBytes),
                                         kMaxUsedPercent),
                .fix = std::move(fix)},
               limit < kMinBytes || is_short);
}

// A node's cgroup may forbid swapping, so a running node is judged by what is swapped out.
Finding CheckSwap(const HostFacts& host, bool is_node) {
  const std::uint64_t bytes = is_node ? host.swapped_bytes() : host.swap_bytes();
  return Grade({.check = "swap",
                .measured = is_node ? SizeText(bytes) + " of the node is swapped out"
                                    : "the machine has " + SizeText(bytes) + " of swap",
                .threshold = "warns above 0",
                .fix = "swapping stalls Raft; run swapoff -a, or set MemorySwapMax=0 in the "
                       "systemd unit"},
               bytes > 0);
}

Findings CheckHost(const HostFacts& host, std::uint64_t reserve_bytes, bool is_node) {
  return {CheckSyncs(host), CheckSpace(host, reserve_bytes), CheckFileLimit(host, is_node),
          CheckMemory(host, is_node), CheckSwap(host, is_node)};
}

}  // namespace

std::string_view ToString(Level level) {
  switch (level) {
    case Level::kOk: return "ok";
    case Level::kWarning: return "warning";
    case Level::kFailure: return "failure";
  }
  RUTILE_UNREACHABLE();
}

Findings CheckMachine(const HostFacts& facts, std::uint64_t disk_reserve_bytes) {
  return CheckHost(facts, disk_reserve_bytes, /*is_node=*/false);
}

Findings CheckNode(const std::string& name, const NodeFacts& facts, std::int64_t now) {
  // With fewer syncs, the p99 is just the slowest one.
  constexpr std::uint64_t kMinLogSyncs = 100;
  Findings findings = CheckHost(facts.host(), facts.disk_reserve_bytes(), /*is_node=*/true);
  if (facts.log_syncs() >= kMinLogSyncs) {
    findings.push_back(
        GradeSyncTime("raft_log_sync",
                      fmt::format("p99 {} over {} syncs since the node started",
                                  SpanText(facts.log_sync_p99_seconds()), facts.log_syncs()),
                      facts.log_sync_p99_seconds()));
  }
  if (facts.certificate_expiry() != 0) {
    findings.push_back(CheckCertificate("the node's certificate", facts.certificate_expiry(), now));
  }
  if (facts.ca_expiry() != 0) findings.push_back(CheckCa("the node's CA", facts.ca_expiry(), now));
  for (Finding& finding : findings) finding.node = name;
  return findings;
}

Finding CheckCertificate(const std::string& what, std::int64_t expiry, std::int64_t now) {
  constexpr double kWarning = 14 * kDay;
  constexpr double kFailure = 3 * kDay;
  const double left = SecondsBetween(now, expiry);
  const std::string state = expiry == 0 ? " is not a readable PEM certificate"
                            : left < 0  ? " expired " + SpanText(-left) + " ago"
                                        : " expires in " + SpanText(left);
  return Grade(
      {.check = "certificate",
       .measured = what + state,
       .threshold =
           fmt::format("warns below {}, fails below {}", SpanText(kWarning), SpanText(kFailure)),
       .fix = "replace the certificate and its key; a node reloads them without a restart"},
      left < kWarning, left < kFailure);
}

Finding CheckCa(const std::string& what, std::int64_t expiry, std::int64_t now) {
  Finding finding = CheckCertificate(what, expiry, now);
  finding.check = "ca";
  finding.threshold.erase(finding.threshold.find(','));
  finding.fix =
      "add a new CA to --tls-ca everywhere, replace the certificates, then remove the old CA";
  const bool warns = finding.level != Level::kOk;
  return Grade(std::move(finding), warns);
}

Finding CheckSharedSettings(const std::map<std::string, GetSettingsResponse>& nodes) {
  // With each of these, the result depends on the node that leads a region or placement.
  static constexpr auto kShared = std::to_array<std::string_view>(
      {"allow-empty-values", "election-timeout-ms", "external-storage", "gc-life-ms",
       "max-entry-bytes", "max-key-bytes", "max-scan-limit", "max-value-bytes",
       "merge-after-seconds", "raw-history", "region-bytes", "replace-after-seconds",
       "split-keyspaces"});
  std::map<std::string, std::set<std::string>> values;
  for (const auto& [node, settings] : nodes) {
    for (const NodeSetting& setting : settings.settings()) {
      if (std::ranges::count(kShared, setting.name()) > 0)
        values[setting.name()].insert(setting.value());
    }
  }
  std::string different;
  for (const auto& [name, found] : values) {
    if (found.size() > 1) different += (different.empty() ? "" : ", ") + name;
  }
  return Grade(
      {.check = "shared_settings",
       .measured =
           different.empty() ? "the nodes that respond agree" : "the nodes differ in " + different,
       .threshold = "warns if they differ in a setting that affects the whole cluster",
       .fix =
           "compare them with `rutile config show`; remove the flags, and use `rutile config set`"},
      !different.empty());
}

Findings CheckSecurity(const std::string& name, const GetSettingsResponse& settings) {
  std::map<std::string, std::string> values;
  for (const NodeSetting& setting : settings.settings()) values[setting.name()] = setting.value();
  const bool has_tls = !values["tls-cert"].empty();
  const bool is_encrypted = !values["encryption-key-file"].empty();
  return {Grade({.check = "tls",
                 .node = name,
                 .measured = has_tls ? "connections use TLS" : "connections are not encrypted",
                 .threshold = "warns without TLS",
                 .fix = "give every node --tls-cert, --tls-key and --tls-ca"},
                !has_tls),
          Grade({.check = "access_control",
                 .node = name,
                 .measured = "access-control is " + values["access-control"],
                 .threshold = "warns unless it is on",
                 .fix = "give every node a --secret-file, add users, and run `rutile config set "
                        "access-control on`"},
                values["access-control"] != "on"),
          Grade({.check = "encryption",
                 .node = name,
                 .measured = is_encrypted ? "the data is encrypted at rest"
                                          : "the data is not encrypted at rest",
                 .threshold = "warns without encryption at rest",
                 .fix = "replace the node with one that has an --encryption-key-file"},
                !is_encrypted)};
}

Finding CheckTimeSync(bool is_synchronized) {
  return Grade({.check = "clock",
                .measured = fmt::format("the kernel reports that the clock is {}synchronized",
                                        is_synchronized ? "" : "not "),
                .threshold = "warns unless a time service disciplines the clock",
                .fix = "run an NTP client, such as chrony or systemd-timesyncd"},
               !is_synchronized);
}

Findings CheckClocks(std::vector<ClockReading> readings) {
  if (readings.size() < 2) return {};
  std::ranges::sort(readings, {}, &ClockReading::offset);
  const ClockReading& median = readings[readings.size() / 2];
  Findings findings;
  for (const ClockReading& reading : readings) {
    const double offset = ToSeconds(reading.offset - median.offset);
    const double uncertainty = ToSeconds(reading.uncertainty + median.uncertainty);
    findings.push_back(GradeSpan(
        {.check = "clock",
         .node = reading.node,
         .measured =
             fmt::format("{} {} the median of the nodes, to within {}", SpanText(std::abs(offset)),
                         offset < 0 ? "behind" : "ahead of", SpanText(uncertainty)),
         .fix = "synchronize the clocks of all nodes with the same NTP servers"},
        std::abs(offset) - uncertainty, /*warning=*/0.25, /*failure=*/1));
  }
  return findings;
}

Finding CheckVersions(const std::map<std::string, std::string>& versions) {
  std::map<std::string, std::string> nodes_by_version;
  for (const auto& [node, version] : versions) {
    std::string& nodes = nodes_by_version[version];
    nodes += (nodes.empty() ? "" : ", ") + node;
  }
  std::string measured;
  for (const auto& [version, nodes] : nodes_by_version) {
    measured += fmt::format("{}{} on {}", measured.empty() ? "" : "; ", version, nodes);
  }
  return Grade({.check = "version",
                .measured = std::move(measured),
                .threshold = "warns if the nodes run different builds",
                .fix = "finish the upgrade by restarting the older nodes with the new binary, one "
                       "at a time"},
               nodes_by_version.size() > 1);
}

Findings CheckBackups(const NodeFacts& facts, std::int64_t now) {
  const auto age_of = [now](std::int64_t time) { return std::max(SecondsBetween(time, now), 0.0); };
  const auto newest = std::ranges::max_element(facts.backups(), {}, &BackupTime::time);
  Finding backup{.check = "backup",
                 .fix = "run `rutile backup schedule`, or see `rutile job list`"};
  Findings findings;
  if (newest == facts.backups().end()) {
    backup.measured = "the cluster has no record of a backup";
    backup.threshold = "warns without a backup";
    findings.push_back(Grade(std::move(backup), /*warns=*/true));
  } else {
    const double age = age_of(newest->time());
    backup.measured =
        fmt::format("the newest backup, in {}, is {} old", newest->location(), SpanText(age));
    findings.push_back(GradeSpan(std::move(backup), age, 26 * kHour, 7 * kDay));
  }
  for (const BackupTime& log : facts.log_backups()) {
    const double lag = age_of(log.time());
    findings.push_back(GradeSpan(
        {.check = "log_backup",
         .measured =
             fmt::format("the log backup in {} is {} behind", log.location(), SpanText(lag)),
         .fix = "see `rutile job list`, or the output of `rutile backup archive`"},
        lag, 10 * kMinute, 3 * kHour));
  }
  return findings;
}

}  // namespace rutile::cmd::doctor
