#include "server/ports/diagnosis.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/version.h"
#include "env/posix/read_file.h"
#include "proto/rutile/operator.pb.h"
#include "server/ports/profiles.h"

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

}  // namespace

void RegisterDiagnosis(const DiagnosisDeps& deps, rpc::Methods* methods) {
  methods->Handle<DiagnoseRequest, DiagnoseResponse>(
      "/rutile.Operator/Diagnose",
      [deps](const DiagnoseRequest& request, DiagnoseResponse* response, rpc::Done done) {
        const Duration time = Seconds(std::min(request.profile_seconds(), 300u));
        deps.executor.Post([deps, time, response, done = std::move(done)]() mutable {
          Diagnose(deps, time, response, std::move(done));
        });
      });
}

}  // namespace rutile::server
