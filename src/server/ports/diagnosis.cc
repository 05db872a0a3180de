#include "server/ports/diagnosis.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/version.h"
#include "env/posix/posix_clock.h"
#include "env/posix/read_file.h"
#include "server/diagnostics/host_facts.h"
#include "server/ports/profiles.h"
#include "status_port/node_metrics.h"
#include "transport/h2/certificate.h"

namespace rutile::server {
namespace {

std::string ValueOrError(const Result<std::string>& result) {
  return result.ok() ? result.value() : std::string(result.status().message()) + "\n";
}

// Omits the environment and the command line, because they may contain secrets.
std::string DescribeProcess() {
  std::string text = std::string("rutile ") + kVersion + "\n";
  for (const char* path : {"/proc/version", "/proc/loadavg", "/proc/pressure/cpu",
                           "/proc/pressure/io", "/proc/meminfo", "/proc/self/status",
                           "/proc/self/limits", "/proc/self/io", "/proc/self/cgroup"}) {
    text.append("\n== ").append(path).append("\n").append(ValueOrError(posix::ReadFile(path)));
  }
  return text;
}

void Diagnose(const DiagnosisDeps& deps, Duration profile_time, DiagnoseResponse* response,
              rpc::Done done) {
  auto& files = *response->mutable_files();
  files["metrics.txt"] = deps.metrics();
  files["log.txt"] = deps.recent_log();
  files["process.txt"] = DescribeProcess();
  if (profile_time == Duration()) return done();
  Result<std::unique_ptr<Profile>> started = Profile::Start(Profile::Kind::kCpu);
  if (!started.ok()) {
    files["cpu.error"] = ValueOrError(started.status());
    return done();
  }
  deps.executor.PostAfter(profile_time, [&files, profile = std::move(started).value(),
                                         done = std::move(done)]() mutable {
    const Result<std::string> taken = profile->Finish();
    files[taken.ok() ? "cpu.prof" : "cpu.error"] = ValueOrError(taken);
    done();
  });
}

// Adds the series of a gauge whose only label is the location of a backup.
void AddBackupTimes(const MetricSnapshot& metrics, std::string_view name,
                    google::protobuf::RepeatedPtrField<BackupTime>* times) {
  const auto family = metrics.families().find(name);
  if (family == metrics.families().end()) return;
  for (const auto& [labels, series] : family->second.series) {
    BackupTime& time = *times->Add();
    time.set_location(labels.front().second);
    // Any etcd client can write the value, and a double near 2^63 does not convert.
    time.set_time(static_cast<std::int64_t>(std::clamp(series.value, 0.0, 1e18)));
  }
}

}  // namespace

NodeFacts CollectNodeFacts(const PortDeps& deps, const ServerOptions& options) {
  NodeFacts facts;
  *facts.mutable_host() = MeasureHost(options.data);
  facts.set_disk_reserve_bytes(options.replica.disk_reserve_bytes);
  facts.set_certificate_expiry(deps.security.certificate_expiry());
  if (!options.tls.ca.empty()) facts.set_ca_expiry(transport::GetCertificateExpiry(options.tls.ca));

  MetricSnapshot metrics;
  deps.telemetry.raft_log().registry().Collect(&metrics);
  rpc::CollectNodeMetrics(deps.node, &metrics);
  const Distribution syncs = metrics.Merged("rutile_log_sync_seconds");
  facts.set_log_syncs(syncs.count);
  facts.set_log_sync_p99_seconds(syncs.Quantile(0.99));
  AddBackupTimes(metrics, "rutile_backup_last_success_timestamp_seconds", facts.mutable_backups());
  AddBackupTimes(metrics, "rutile_log_backup_checkpoint_timestamp_seconds",
                 facts.mutable_log_backups());
  return facts;
}

void RegisterDiagnosis(const DiagnosisDeps& deps, rpc::Methods* methods) {
  methods->Handle<DiagnoseRequest, DiagnoseResponse>(
      "/rutile.Operator/Diagnose",
      [deps](const DiagnoseRequest& request, DiagnoseResponse* response, rpc::Done done) {
        if (request.scope() == DiagnoseRequest::CLOCK) {
          response->set_wall_ms(static_cast<std::int64_t>(posix::PosixClock().WallMillis()));
          return done();
        }
        if (request.scope() == DiagnoseRequest::FACTS) {
          return deps.executor.Post([deps, response, done = std::move(done)]() mutable {
            *response->mutable_facts() = deps.facts();
            done();
          });
        }
        const Duration time = Seconds(std::min(request.profile_seconds(), 300u));
        deps.executor.Post([deps, time, response, done = std::move(done)]() mutable {
          Diagnose(deps, time, response, std::move(done));
        });
      });
}

}  // namespace rutile::server
