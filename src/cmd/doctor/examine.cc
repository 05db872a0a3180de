#include "cmd/doctor/examine.h"

#include <fmt/core.h>
#include <sys/timex.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include "admin/cluster_health.h"
#include "client/routing/placement_client.h"
#include "env/posix/file_limit.h"
#include "env/posix/posix_clock.h"
#include "placement/cluster/store_tracker.h"
#include "proto/rutile/operator.pb.h"
#include "server/diagnostics/host_facts.h"
#include "store/options.h"
#include "transport/h2/certificate.h"

namespace rutile::cmd::doctor {
namespace {

constexpr char kDiagnoseMethod[] = "/rutile.Operator/Diagnose";
// A node needs this long for its measurements, in addition to the timeout of the call.
constexpr Duration kMeasuringTime = Seconds(2);

std::int64_t WallSeconds() {
  return static_cast<std::int64_t>(posix::PosixClock().WallMillis() / 1000);
}

void Append(Findings more, Findings* findings) {
  for (Finding& finding : more) findings->push_back(std::move(finding));
}

DiagnoseRequest DiagnoseRequestFor(DiagnoseRequest::Scope scope) {
  DiagnoseRequest request;
  request.set_scope(scope);
  return request;
}

Findings HealthFindings(const node::Health& health) {
  constexpr char kThreshold[] = "the conditions of `rutile status`";
  Findings findings;
  if (health.healthy()) {
    findings.push_back(
        {.check = "health", .measured = "the cluster is healthy", .threshold = kThreshold});
  }
  for (const auto& [problem, name] : health.problems) {
    const bool is_warning = problem.severity == Problem::Severity::kWarning;
    findings.push_back({.check = problem.kind,
                        .level = is_warning ? Level::kWarning : Level::kFailure,
                        .node = name,
                        .measured = problem.what,
                        .threshold = kThreshold,
                        .fix = problem.action});
  }
  return findings;
}

// Returns the version and commit that a node reports for itself. REQUIRES: it has responded.
std::string OwnVersion(const admin::Member& member) {
  for (const node::ListedMember& entry : member.status.value().members) {
    if (entry.store != member.store) continue;
    const std::string version = entry.rutile_version.value_or(placement::kOlderRutileVersion);
    return entry.commit.empty() ? version : fmt::format("{} ({})", version, entry.commit);
  }
  return placement::kOlderRutileVersion;
}

Finding NotExamined(const std::string& name, const Status& why) {
  const bool is_old = why.code() == Code::kUnimplemented;
  const bool is_denied = client::IsDenial(why);
  return {.check = "not_examined",
          .level = is_old || is_denied ? Level::kWarning : Level::kFailure,
          .node = name,
          .measured = "the node reported no measurements: " + std::string(why.message()),
          .threshold = "every node reports its measurements",
          .fix = is_old      ? "upgrade it, or run `rutile doctor --data DIR` on its machine"
                 : is_denied ? "use the credentials of a user with admin on all keys"
                             : "its disk may be stalled; read its log"};
}

// Reads a node's clock a few times, and keeps the reading with the shortest round trip. The
// reference is this process's monotonic clock, which cannot jump between two nodes.
std::optional<ClockReading> ReadClock(ClientSession& session, const admin::Member& member) {
  constexpr int kReadings = 3;
  std::optional<ClockReading> best;
  for (int i = 0; i < kReadings; ++i) {
    const Instant sent = session.Now();
    const auto responses = session.CallNodes<DiagnoseResponse>(
        {member.address}, kDiagnoseMethod, DiagnoseRequestFor(DiagnoseRequest::CLOCK),
        session.timeout());
    const Duration one_way = (session.Now() - sent) / 2;
    if (!responses[0].ok()) break;
    if (best && best->uncertainty <= one_way) continue;
    best = {.node = member.name,
            .offset =
                Milliseconds(responses[0].value().wall_ms()) - (sent + one_way).time_since_epoch(),
            .uncertainty = one_way};
  }
  return best;
}

// REQUIRES: all of `members` have responded with their status.
Findings ExamineMembers(ClientSession& session, const std::vector<admin::Member>& members) {
  std::vector<std::string> addresses;
  std::map<std::string, std::string> versions;
  for (const admin::Member& member : members) {
    addresses.push_back(member.address);
    versions[member.name] = OwnVersion(member);
  }
  const auto responses = session.CallNodes<DiagnoseResponse>(
      addresses, kDiagnoseMethod, DiagnoseRequestFor(DiagnoseRequest::FACTS),
      session.timeout() + kMeasuringTime);
  const auto settings = session.CallNodes<GetSettingsResponse>(
      addresses, "/rutile.Operator/GetSettings", GetSettingsRequest(), session.timeout());
  Findings findings = {CheckVersions(versions)};
  std::vector<ClockReading> clocks;
  std::map<std::string, GetSettingsResponse> settings_by_node;
  for (std::size_t i = 0; i < members.size(); ++i) {
    if (settings[i].ok()) {
      Append(CheckSecurity(members[i].name, settings[i].value()), &findings);
      settings_by_node[members[i].name] = settings[i].value();
    }
    if (!responses[i].ok() || !responses[i].value().has_facts()) {
      const Status old(Code::kUnimplemented, "it runs an older version");
      findings.push_back(
          NotExamined(members[i].name, responses[i].ok() ? old : responses[i].status()));
      continue;
    }
    const NodeFacts& facts = responses[i].value().facts();
    Append(CheckNode(members[i].name, facts, WallSeconds()), &findings);
    // Every node knows the backups of the whole cluster.
    if (std::ranges::count(findings, "backup", &Finding::check) == 0) {
      Append(CheckBackups(facts, WallSeconds()), &findings);
    }
    if (auto reading = ReadClock(session, members[i])) clocks.push_back(*std::move(reading));
  }
  findings.push_back(CheckSharedSettings(settings_by_node));
  Append(CheckClocks(std::move(clocks)), &findings);
  return findings;
}

}  // namespace

Result<Findings> ExamineMachine(const std::string& data) {
  namespace fs = std::filesystem;
  // A node would create the directory, on the disk of its nearest ancestor.
  std::error_code error;
  fs::path directory = fs::absolute(data, error);
  while (directory.has_relative_path() && !fs::exists(directory, error) && !error) {
    directory = directory.parent_path();
  }
  if (!error && !fs::is_directory(directory, error)) {
    return Status(Code::kInvalidArgument,
                  "--data " + data + ": " + directory.string() + " is not a directory");
  }
  // A node raises its limit in the same way.
  RUTILE_RETURN_IF_ERROR(posix::RaiseFileLimit().status());
  Findings findings = CheckMachine(server::MeasureHost(directory.string()),
                                   store::ReplicaOptions().disk_reserve_bytes);
  timex time = {};  // With no modes set, the call only reads.
  if (const int state = ::adjtimex(&time); state >= 0) {
    findings.push_back(CheckTimeSync(state != TIME_ERROR));
  }
  return findings;
}

Result<Findings> ExamineCluster(ClientFlags flags) {
  flags.allows_mixed_clusters = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags));
  Result<admin::ClusterHealth> cluster = admin::FetchHealth(session->members(), {.is_brief = true});
  if (!cluster.ok()) {
    const Status& error = cluster.status();
    if (client::IsDenial(error) || job::NeedsRutile(error) ||
        error.code() == Code::kInvalidArgument)
      return error;
    return Findings{{.check = kConnectionCheck,
                     .level = Level::kFailure,
                     .measured = std::string(error.message()),
                     .threshold = "at least one endpoint responds",
                     .fix =
                         "check --endpoint and the TLS flags, and that the nodes are running; to "
                         "check a machine without a node, pass --data DIR"}};
  }
  Findings findings = HealthFindings(cluster.value().health);
  // Health has a finding for each node that did not respond.
  std::vector<admin::Member>& members = cluster.value().members;
  std::erase_if(members, [](const admin::Member& member) { return !member.status.ok(); });
  if (!members.empty()) Append(ExamineMembers(*session, members), &findings);
  return findings;
}

Findings ExamineCertificates(const client::TlsFiles& files) {
  Findings findings;
  if (!files.cert.empty()) {
    findings.push_back(
        CheckCertificate(files.cert, transport::GetCertificateExpiry(files.cert), WallSeconds()));
  }
  if (!files.ca.empty()) {
    findings.push_back(CheckCa(files.ca, transport::GetCertificateExpiry(files.ca), WallSeconds()));
  }
  return findings;
}

}  // namespace rutile::cmd::doctor
