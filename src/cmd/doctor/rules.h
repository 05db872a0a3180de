#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "proto/rutile/operator.pb.h"

// The rules of `rutile doctor`, as pure functions from measurements to findings. Thresholds agree
// with the alert rules where both exist, and are listed in docs/operate/troubleshooting.md. A
// parameter called `now` or `expiry` is in seconds since the Unix epoch.
namespace rutile::cmd::doctor {

enum class Level : std::uint8_t { kOk, kWarning, kFailure };
std::string_view ToString(Level level);

// The outcome of one check.
struct Finding {
  std::string check = {};  // A stable snake_case identifier.
  Level level = Level::kOk;
  std::string node = {};  // It is empty for the whole cluster, and for the machine of the command.
  std::string measured = {};
  std::string threshold = {};
  std::string fix = {};  // It is empty if the level is kOk.
};
using Findings = std::vector<Finding>;

// Checks a machine on which a node is to run. `facts` describe the command's own process.
Findings CheckMachine(const HostFacts& facts, std::uint64_t disk_reserve_bytes);
// Checks a running node, its machine and its certificates.
Findings CheckNode(const std::string& name, const NodeFacts& facts, std::int64_t now);

// `what` names the file. An expiry of zero means that it has no certificate.
Finding CheckCertificate(const std::string& what, std::int64_t expiry, std::int64_t now);
// Only the first certificate of a CA file is known. Another may have replaced it, so its expiry is
// never more than a warning.
Finding CheckCa(const std::string& what, std::int64_t expiry, std::int64_t now);

// Checks whether a node has TLS, access control and encryption at rest.
Findings CheckSecurity(const std::string& name, const GetSettingsResponse& settings);
// Compares the settings of the nodes, which are given by name.
Finding CheckSharedSettings(const std::map<std::string, GetSettingsResponse>& nodes);

Finding CheckTimeSync(bool is_synchronized);

// A node's wall clock minus a reference clock that is common to all nodes.
struct ClockReading {
  std::string node = {};
  Duration offset = {};
  Duration uncertainty = {};  // Half of the round trip.
};
// Compares each clock with the median. An offset counts only as far as it exceeds the uncertainty.
Findings CheckClocks(std::vector<ClockReading> readings);

// `versions` maps the name of each node to its version.
Finding CheckVersions(const std::map<std::string, std::string>& versions);

// Checks the age of the newest backup and the lag of each log backup.
Findings CheckBackups(const NodeFacts& facts, std::int64_t now);

}  // namespace rutile::cmd::doctor
