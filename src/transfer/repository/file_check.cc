#include "transfer/repository/file_check.h"

#include <set>
#include <string>
#include <utility>

namespace rutile::backup {
namespace {

// Lists those object directories that `spans` refer to.
Result<std::set<std::string>> ListObjectPaths(external::Storage& storage, const SpanList& spans) {
  std::set<std::string> directories, paths;
  for (const BackupSpan* span : spans) {
    for (const BackupObject* object : ObjectsOf(*span)) {
      const bool is_data = object->name().starts_with(Repository::kData);
      directories.insert(is_data ? Repository::kData : Repository::kCommits);
    }
  }
  for (const std::string& directory : directories) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage.List(directory));
    for (const std::string& name : names) paths.insert(std::string(directory).append("/") + name);
  }
  return paths;
}

}  // namespace

SpanList ListOf(const Spans& spans) {
  SpanList list;
  for (const BackupSpan& span : spans) list.push_back(&span);
  return list;
}

std::vector<const BackupObject*> ObjectsOf(const BackupSpan& span) {
  std::vector<const BackupObject*> objects;
  for (const BackupLayer& layer : span.layers()) {
    if (layer.has_pairs()) objects.push_back(&layer.pairs());
    if (layer.has_index()) objects.push_back(&layer.index());
  }
  return objects;
}

Result<std::vector<Status>> CheckFiles(Repository& repository, const SpanList& spans,
                                       CheckDepth depth, const job::WorkOptions& options) {
  // A file that is absent from the listing is read, so a stale listing causes no false alarm.
  std::set<std::string> listed;
  if (depth == CheckDepth::kPresence) {
    RUTILE_ASSIGN_OR_RETURN(listed, ListObjectPaths(repository.storage(), spans));
  }
  std::uint64_t total = 0;
  for (const BackupSpan* span : spans) {
    for (const BackupObject* object : ObjectsOf(*span)) total += object->bytes();
  }
  std::vector<Status> found(spans.size());
  job::WorkRunner work(options, total);
  const auto check_span = [&](std::size_t i) {
    for (const BackupObject* object : ObjectsOf(*spans[i])) {
      if (listed.contains(object->name())) continue;
      Status status = repository.CheckObject(*object);
      if (status.code() == Code::kCorruption) {
        found[i] = std::move(status);
        break;
      }
      RUTILE_RETURN_IF_ERROR(status);
      RUTILE_RETURN_IF_ERROR(work.ReportProgress(object->bytes(), object->bytes()));
    }
    return Status();
  };
  RUTILE_RETURN_IF_ERROR(work.Run(spans.size(), check_span));
  return found;
}

Status RequireFiles(Repository& repository, const SpanList& spans, CheckDepth depth,
                    const job::WorkOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Status> found,
                          CheckFiles(repository, spans, depth, options));
  for (const Status& status : found) RUTILE_RETURN_IF_ERROR(status);
  return {};
}

}  // namespace rutile::backup
