#include "node/bootstrap/engine_reset.h"

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "store/store.h"

namespace rutile::node {
namespace {

constexpr Duration kResetPollInterval = Seconds(5);
constexpr char kResetFile[] = "ENGINE_RESET";
constexpr char kResetMoving[] = "moving\n";
constexpr char kResetRebuilding[] = "rebuilding\n";
constexpr char kResetDone[] = "done\n";

Status RecordReset(FileSystem& files, std::string_view phase) {
  return WriteFileAtomically(files, ".", kResetFile, phase);
}

Status MoveEngineAside(FileSystem& files) {
  RUTILE_RETURN_IF_ERROR(files.CreateDirectories("kv/damaged"));
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List("kv"));
  for (const std::string& name : names) {
    if (name == "damaged" || name == "lost+found") continue;
    std::string target = "kv/damaged/" + name;
    // An earlier reset may be unfinished.
    while (files.Exists(target)) target += ".next";
    RUTILE_RETURN_IF_ERROR(files.Rename("kv/" + name, target));
  }
  RUTILE_RETURN_IF_ERROR(files.SyncDirectory("kv/damaged"));
  RUTILE_RETURN_IF_ERROR(files.SyncDirectory("kv"));
  return RecordReset(files, kResetRebuilding);
}

Status CheckEngineMetadata(engine::KvEngine& engine) {
  const std::unique_ptr<const engine::Snapshot> snapshot = engine.GetSnapshot();
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot->NewIterator(engine::ColumnFamily::kMeta, {});
  iterator->Seek("");
  while (iterator->Valid()) iterator->Next();
  RUTILE_RETURN_IF_ERROR(iterator->status());
  for (const engine::Damage& sst : engine.FindDamage()) {
    if (sst.family == engine::ColumnFamily::kMeta) return Status(Code::kCorruption, sst.what);
  }
  return {};
}

Status FinishEngineReset(FileSystem& files) {
  if (files.Exists("kv/damaged")) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List("kv/damaged"));
    for (const std::string& name : names)
      RUTILE_RETURN_IF_ERROR(files.Remove("kv/damaged/" + name));
  }
  return RecordReset(files, kResetDone);
}

}  // namespace

Result<OpenedEngine> OpenOrResetEngine(
    FileSystem& files, const std::function<Result<std::unique_ptr<engine::KvEngine>>()>& open,
    bool has_peers, Logger& logger) {
  OpenedEngine opened;
  if (files.Exists(kResetFile)) {
    RUTILE_ASSIGN_OR_RETURN(const std::string phase, files.ReadAll(kResetFile));
    if (phase == kResetMoving) RUTILE_RETURN_IF_ERROR(MoveEngineAside(files));
    opened.history =
        phase == kResetDone ? store::EngineHistory::kRebuilt : store::EngineHistory::kRebuilding;
  }
  Result<std::unique_ptr<engine::KvEngine>> engine = open();
  Status status = engine.status();
  if (engine.ok()) opened.engine = std::move(engine).value();
  if (status.ok() && has_peers) status = CheckEngineMetadata(*opened.engine);
  if (status.ok()) return opened;
  if (status.code() != Code::kCorruption || !has_peers) return status;

  RUTILE_SOMETIMES(true, "node: an engine with damaged metadata is reset");
  RUTILE_EVENT(logger, kError, kRepair,
               "the engine's metadata are damaged: its files move to kv/damaged, and all replicas "
               "are rebuilt from other nodes",
               "damaged metadata", {"error", status.ToString()}, {"do", "check the disk"});
  opened.engine = nullptr;
  opened.history = store::EngineHistory::kRebuilding;
  RUTILE_RETURN_IF_ERROR(RecordReset(files, kResetMoving));
  RUTILE_RETURN_IF_ERROR(MoveEngineAside(files));
  RUTILE_ASSIGN_OR_RETURN(opened.engine, open());
  return opened;
}

void FinishEngineResetLater(const store::Store& store, FileSystem& files, Executor& executor,
                            Logger& logger) {
  executor.PostAfter(kResetPollInterval, [&store, &files, &executor, &logger] {
    if (store.IsRebuilding()) return FinishEngineResetLater(store, files, executor, logger);
    if (const Status status = FinishEngineReset(files); !status.ok()) {
      RUTILE_LOG(logger, kWarn, "cannot empty kv/damaged; the next start tries again",
                 {"error", status.ToString()});
      return;
    }
    RUTILE_LOG(logger, kInfo, "all replicas are rebuilt, and kv/damaged is emptied");
  });
}

}  // namespace rutile::node
