#include "server/jobs/node_jobs.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/admin/job_status.h"
#include "base/diagnostics/event.h"
#include "base/printable.h"
#include "env/posix/read_file.h"
#include "server/security/secrets.h"
#include "server/storage/data_encryption.h"
#include "transfer/cluster_jobs/supervisor.h"
#include "transfer/repository/catalog.h"

namespace rutile::server {
namespace {

Result<std::string> FirstSecretIn(const std::string& path) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> secrets, ReadSecrets(path));
  return secrets.empty() ? std::string() : secrets.front();
}

Result<std::optional<backup::Cipher>> CipherOfSchedule(const BackupSchedule& schedule) {
  const std::string& path = schedule.key_file();
  if (path.empty()) return std::optional<backup::Cipher>();
  // Reading a pipe or a device could block the node's thread for good.
  if (!path.starts_with('/') || !posix::IsRegularFile(path)) {
    return Status(Code::kFailedPrecondition, "the key file " + Printable(path) +
                                                 " does not exist here; copy it to every node");
  }
  RUTILE_ASSIGN_OR_RETURN(crypto::MasterKeys keys, ReadMasterKeys(path));
  return std::optional(backup::Cipher(std::move(keys)));
}

Status ProbeSharedDirectory(const CheckLocationRequest& request, external::Storage& storage) {
  const std::string name = fmt::format("locks/probe-{}", request.probe_id());
  if (request.probe() == CheckLocationRequest::WRITE) return storage.Put(name, "");
  if (request.probe() == CheckLocationRequest::REMOVE) return storage.Remove(name);
  Status found = storage.Get(name).status();
  if (found.code() != Code::kNotFound) return found;
  return {Code::kFailedPrecondition,
          storage.location() +
              " lacks a file that another node has just written there; mount one shared volume on "
              "all nodes, or use a bucket"};
}

}  // namespace

class NodeJobs::NodeHost final : public cluster_job::Host {
 public:
  explicit NodeHost(Deps deps) : deps_(std::move(deps)) {}

  job::Process& process() override { return job::ThisProcess(); }
  std::string node() const override { return deps_.node.identity().name; }

  client::ClientOptions client() const override {
    const std::string& secrets = deps_.options.secret_file;
    const Result<std::string> token = FirstSecretIn(secrets);
    return {.endpoints = deps_.membership.Addresses(),
            .tls = deps_.options.tls,
            .txn = {.timeout = Seconds(20)},
            .token = token.ok() ? token.value() : "",
            .reload_token = [secrets] { return FirstSecretIn(secrets); }};
  }

  // A job has two feeds, and shares the budget for backups with BR.
  std::size_t buffer_bytes() const override {
    return std::max<std::size_t>(deps_.options.memory.br_files / 4, std::size_t{16} << 20);
  }

  Result<std::string> Check(const ClusterJob& job) const override {
    if (!job.has_backup()) return std::string();
    const BackupSchedule& schedule = job.backup();
    RUTILE_RETURN_IF_ERROR(deps_.storage.CheckLocation(schedule.location(), OptionsOf(schedule)));
    RUTILE_ASSIGN_OR_RETURN(const auto cipher, CipherOfSchedule(schedule));
    return cipher ? cipher->key_id() : std::string();
  }

  // The job has its own retries, and a prune must not delete long after it checked its lock.
  Result<Location> Open(const BackupSchedule& schedule) override {
    Location location;
    RUTILE_ASSIGN_OR_RETURN(location.storage, deps_.storage.Impatient().OpenLocation(
                                                  schedule.location(), OptionsOf(schedule)));
    RUTILE_ASSIGN_OR_RETURN(location.cipher, CipherOfSchedule(schedule));
    return location;
  }

  void Note(const std::string& job, const std::string& text) override {
    constexpr std::string_view kWarning = "warning: ";
    if (text.starts_with(kWarning)) {
      RUTILE_LOG(deps_.logger, kWarn, text.substr(kWarning.size()), {"job", job});
    } else {
      RUTILE_LOG(deps_.logger, kInfo, text, {"job", job});
    }
  }

  void Announce(const std::string& job, const char* what, const std::string& result) override {
    RUTILE_EVENT(deps_.logger, kInfo, kBackup, what, "scheduled", {"job", job}, {"result", result});
  }

  Status CheckLocation(const CheckLocationRequest& request, CheckLocationResponse* response) {
    RUTILE_ASSIGN_OR_RETURN(Location location, Open(request.schedule()));
    backup::Repository repository(std::move(location.storage), std::move(location.cipher));
    response->set_key_id(repository.key_id());
    if (request.probe() != CheckLocationRequest::NONE) {
      return ProbeSharedDirectory(request, repository.storage());
    }
    RUTILE_ASSIGN_OR_RETURN(const backup::Catalog catalog, backup::Catalog::Load(repository));
    return backup::CheckOwner(repository, catalog, deps_.node.identity().cluster.value());
  }

 private:
  static external::Options OptionsOf(const BackupSchedule& schedule) {
    return {.endpoint = schedule.endpoint(), .region = schedule.region()};
  }

  const Deps deps_;
};

NodeJobs::NodeJobs(Deps deps)
    : node_(deps.node),
      host_(std::make_unique<NodeHost>(std::move(deps))),
      supervisor_(std::make_unique<cluster_job::Supervisor>(*host_)) {
  // All nodes know the same about jobs, so one reports it.
  node_.problems().AddSource([&node = node_] {
    std::vector<Problem> problems;
    if (!node.placement().IsLeader()) return problems;
    for (const ClusterJob& job : rpc::ReadClusterJobs(node.placement().View()->etcd)) {
      for (Problem& one : rpc::FindJobProblems(job, node.cluster_clock().WallMillis())) {
        problems.push_back(std::move(one));
      }
    }
    return problems;
  });
}

NodeJobs::~NodeJobs() = default;

void NodeJobs::Register(Executor& executor, rpc::Methods* methods) {
  methods->Handle<CheckLocationRequest, CheckLocationResponse>(
      "/rutile.Jobs/CheckLocation",
      [this, &executor](const auto& request, auto* response, rpc::Done done) {
        executor.Post([this, &request, response, done = std::move(done)]() mutable {
          done(host_->CheckLocation(request, response));
        });
      });
}

void NodeJobs::Tick() {
  constexpr char kKind[] = "job_unrunnable";
  const std::vector<std::string> obstacles =
      supervisor_->Tick(rpc::ReadClusterJobs(node_.placement().View()->etcd));
  if (obstacles.empty()) return node_.problems().Clear(kKind);
  node_.problems().Set(kKind, {.kind = kKind,
                               .severity = Problem::Severity::kWarning,
                               .what = Printable(obstacles.front(), /*max_bytes=*/1024),
                               .action = "until then, only the other nodes can run it"});
}

void NodeJobs::Stop() { supervisor_ = nullptr; }

}  // namespace rutile::server
