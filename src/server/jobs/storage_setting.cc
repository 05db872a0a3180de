#include "server/jobs/storage_setting.h"

#include <fmt/core.h>

#include <utility>

#include "base/printable.h"

namespace rutile::server {

StorageSetting::StorageSetting(const ServerOptions& options,
                               std::function<Result<std::string>()> read)
    : options_(options),
      read_(std::move(read)),
      policy_(br::StoragePolicy::Parse(options.external_storage, options.external_storage_role)
                  .value()) {}

void StorageSetting::Reload(NodeSettings& settings, ProblemRegistry& problems) {
  constexpr char kKind[] = "external_storage_invalid";
  const Status status = read_ ? TryReload(settings) : Status();
  if (status.ok()) return problems.Clear(kKind);
  problems.Set(kKind, {.kind = kKind,
                       .severity = Problem::Severity::kWarning,
                       .what = fmt::format("node {} keeps its earlier external-storage: {}",
                                           options_.name, Printable(status.message())),
                       .action = "correct its configuration file"});
}

Status StorageSetting::TryReload(NodeSettings& settings) {
  RUTILE_ASSIGN_OR_RETURN(const std::string value, read_());
  if (value == value_) return {};
  RUTILE_ASSIGN_OR_RETURN(const br::StoragePolicy next,
                          br::StoragePolicy::Parse(value, options_.external_storage_role));
  RUTILE_RETURN_IF_ERROR(next.CheckOnNode(options_.data));
  policy_.Replace(next);
  value_ = value;
  settings.OnFileChanged("external-storage", value);
  return {};
}

}  // namespace rutile::server
