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

std::string TextOf(const Result<std::string>& result) {
  return result.ok() ? result.value() : std::string(result.status().message()) + "\n";
}

// Nothing of the environment or the command line, where people put secrets.
std::string DescribeProcess() {
  std::string text = std::string("rutile ") + kVersion + "\n";
  for (const char* path : {"/proc/version", "/proc/loadavg", "/proc/pressure/cpu",
                           "/proc/pressure/io", "/proc/meminfo", "/proc/self/status",
                           "/proc/self/limits", "/proc/self/io", "/proc/self/cgroup"}) {
    text.append("\n== ").append(path).append("\n").append(TextOf(posix::ReadFile(path)));
  }
  return text;
}

void Diagnose(const DiagnosisParts& parts, Duration profile_time, DiagnoseResponse* response,
              rpc::Done done) {
  auto& files = *response->mutable_files();
  files["metrics.txt"] = parts.metrics();
  files["log.txt"] = parts.recent_log();
  files["process.txt"] = DescribeProcess();
  if (profile_time == Duration()) return done();
  Result<std::unique_ptr<Profile>> started = Profile::Start(Profile::Of::kProcessor);
  if (!started.ok()) {
    files["cpu.error"] = TextOf(started.status());
    return done();
  }
  parts.executor.PostAfter(profile_time, [&files, profile = std::move(started).value(),
                                          done = std::move(done)]() mutable {
    const Result<std::string> taken = profile->Finish();
    files[taken.ok() ? "cpu.prof" : "cpu.error"] = TextOf(taken);
    done();
  });
}

}  // namespace

void RegisterDiagnosis(const DiagnosisParts& parts, rpc::Methods* methods) {
  methods->Handle<DiagnoseRequest, DiagnoseResponse>(
      "/rutile.Operator/Diagnose",
      [parts](const DiagnoseRequest& request, DiagnoseResponse* response, rpc::Done done) {
        const Duration time = Seconds(std::min(request.profile_seconds(), 300u));
        parts.executor.Post([parts, time, response, done = std::move(done)]() mutable {
          Diagnose(parts, time, response, std::move(done));
        });
      });
}

}  // namespace rutile::server
