#pragma once

#include <atomic>
#include <cstddef>
#include <vector>

#include "api/br/storage/storage_policy.h"
#include "api/common/request_validation.h"
#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "env/env.h"
#include "node/node.h"
#include "rpc/dispatch/methods.h"

// The calls with which BR, and TiDB's BACKUP and RESTORE statements, make a node write and read
// backups in TiKV's format.
namespace rutile::br {

// The references and the executors outlive the server.
struct Deps {
  node::Node& node;
  rpc::ServingConfig config;
  StoragePolicy storage;
  // These threads may block on the engine and on external storage.
  std::vector<Executor*> workers;
  // It becomes false when the node starts to stop. The stop waits for running tasks.
  const std::atomic<bool>& is_serving;
  const Clock& clock;
  Logger& logger;
  std::size_t file_bytes;     // The memory for backups' files. Restores get as much again.
  std::size_t request_bytes;  // The memory for the requests of running backups.
  std::size_t log_bytes;      // The memory for the rows and files of the log backup.
};

// Registers Backup/backup, and adds its metrics to `metrics`, which outlives the server.
void RegisterBackupCall(const Deps& deps, MetricRegistry& metrics, rpc::Methods* methods);
// Starts a LogBackup on `executor`, and registers the calls that report its checkpoints.
// `flush_interval` may change at any time, and outlives the executor's tasks.
void StartLogBackup(const Deps& deps, const std::atomic<Duration>& flush_interval,
                    Executor& executor, MetricRegistry& metrics, rpc::Methods* methods);
// Registers Download, SetDownloadSpeedLimit, Apply and ClearFiles of ImportSST.
void RegisterRestoreCalls(const Deps& deps, rpc::Methods* methods);
// Serves a RawBatchPut of keys for which codec::IsSchemaVersion() holds, as an import.
void RestoreSchemaVersions(node::Node& node, const kvrpcpb::RawBatchPutRequest& request,
                           kv::RawDone<kv::Done> done);

}  // namespace rutile::br
