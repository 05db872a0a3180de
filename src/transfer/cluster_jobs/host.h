#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>

#include "external_storage/storage.h"
#include "job/process.h"
#include "proto/rutile/jobs.pb.h"
#include "transfer/repository/cipher.h"

namespace rutile::cluster_job {

// What a node provides to the jobs that it runs. Implementations are thread-safe.
class Host {
 public:
  struct Location {
    std::unique_ptr<external::Storage> storage = {};
    std::optional<backup::Cipher> cipher = {};
  };

  virtual ~Host() = default;
  virtual job::Process& process() = 0;
  virtual std::string node() const = 0;
  // Returns the endpoints of the node's cluster, and the node's credentials.
  virtual client::ClientOptions client() const = 0;
  // Returns the memory for the changes that one change feed of a job holds.
  virtual std::size_t buffer_bytes() const = 0;

  // Fails if the node must not or cannot run `job`. A change of the result restarts the job. It is
  // called every second, and reads no more than small local files.
  virtual Result<std::string> Check(const ClusterJob& job) const = 0;
  virtual Result<Location> Open(const BackupSchedule& schedule) = 0;

  // These add a line to the node's log, and an event to the cluster's.
  virtual void Note(const std::string& job, const std::string& text) = 0;
  virtual void Announce(const std::string& job, const char* what, const std::string& result) = 0;
};

}  // namespace rutile::cluster_job
