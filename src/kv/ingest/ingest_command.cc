#include "kv/ingest/ingest_command.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "base/diagnostics/probe.h"
#include "codec/fields.h"
#include "codec/keys.h"
#include "store/apply/applied_position.h"

namespace rutile::kv {
namespace {

// The wait before another attempt, when disk space or file descriptors have run out.
constexpr Duration kIngestRetryDelay = Milliseconds(500);

Status WritePositionSst(const store::StepContext& context, const engine::SstFile& sst,
                        std::string_view metadata) {
  RUTILE_RETURN_IF_ERROR(context.files.CreateDirectories(kIngestDirectory));
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<engine::SstWriter> writer,
                          context.engine.NewSstWriter(sst));
  RUTILE_RETURN_IF_ERROR(
      writer->Put(codec::AppliedKey(context.region), store::EncodeApplied(context.id)));
  if (!metadata.empty()) {
    RUTILE_RETURN_IF_ERROR(writer->Put(codec::SafePointKey(context.region), metadata));
  }
  return writer->Finish();
}

// Ingests `ssts` together with `position`, which it writes for that purpose.
Status IngestWithPosition(const store::StepContext& context, std::vector<engine::SstFile> ssts,
                          const engine::SstFile& position, std::string_view metadata) {
  // An earlier attempt may have left the file behind, as a link to one that the engine has seen.
  if (context.files.Exists(position.path)) {
    RUTILE_RETURN_IF_ERROR(context.files.Remove(position.path));
  }
  Status status = WritePositionSst(context, position, metadata);
  ssts.push_back(position);
  if (status.ok()) status = context.engine.Ingest(ssts);
  static_cast<void>(context.files.Remove(position.path));
  return status;
}

Status RemoveSstsDurably(FileSystem& files, const std::vector<engine::SstFile>& ssts) {
  for (const engine::SstFile& sst : ssts) {
    if (files.Exists(sst.path)) RUTILE_RETURN_IF_ERROR(files.Remove(sst.path));
  }
  return files.SyncDirectory(kIngestDirectory);
}

Result<store::StepProgress> RunIngestStep(const IngestCommand& command, bool is_sole_replica,
                                          std::string_view metadata, store::StepContext& context) {
  const IngestionId ingestion{.region = context.region, .token = command.token};
  std::vector<engine::SstFile> ssts;
  for (std::size_t i = 0; i < command.imports.size(); ++i) {
    const ImportContents& import = command.imports[i];
    std::ranges::move(SstsOf(HeldStem(ingestion, i, import.digest), import),
                      std::back_inserter(ssts));
  }
  // An ingestion is durable immediately, so the earlier entries must be durable before it.
  RUTILE_RETURN_IF_ERROR(context.engine.Flush());
  const engine::SstFile position =
      SstOf(HeldStem(ingestion, 0, command.imports[0].digest), engine::ColumnFamily::kMeta);
  Status status = IngestWithPosition(context, ssts, position, metadata);
  if (status.code() == Code::kResourceExhausted) {
    return store::StepProgress::Again(kIngestRetryDelay);
  }
  RUTILE_SOMETIMES(status.ok(), "kv: a log entry ingests SSTs");
  if (status.code() == Code::kCorruption && is_sole_replica) {
    RUTILE_RETURN_IF_ERROR(RemoveSstsDurably(context.files, ssts));
  }
  RUTILE_RETURN_IF_ERROR(std::move(status).WithContext("ingestion of staged SSTs"));
  for (const ImportContents& import : command.imports) {
    context.records_changed += import.write_records;
  }
  // A file that cannot be removed now expires later.
  for (const engine::SstFile& sst : ssts) static_cast<void>(context.files.Remove(sst.path));
  return store::StepProgress::Done();
}

}  // namespace

void Fields(auto& io, codec::Is<ImportContents> auto& import) {
  io(codec::Fixed(import.digest), import.default_records, import.write_records);
}
void Fields(auto& io, codec::Is<IngestCommand> auto& command) {
  io(command.epoch.conf_version, command.epoch.version, codec::Fixed(command.token),
     codec::Rest(command.imports));
}

std::string EncodeIngestCommand(const IngestCommand& command) {
  return codec::EncodeFields(command);
}

Result<IngestCommand> DecodeIngestCommand(std::string_view bytes) {
  IngestCommand command;
  if (codec::DecodeFields(bytes, command) && !command.imports.empty()) return command;
  return Status(Code::kCorruption, "ingest command: wrong length");
}

store::BlockingStep IngestStep(IngestCommand command, bool is_sole_replica, std::string metadata) {
  return [command = std::move(command), is_sole_replica,
          metadata = std::move(metadata)](store::StepContext& context) {
    return RunIngestStep(command, is_sole_replica, metadata, context);
  };
}

}  // namespace rutile::kv
