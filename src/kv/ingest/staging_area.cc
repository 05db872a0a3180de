#include "kv/ingest/staging_area.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::kv {
namespace {

// A download outlasts its TTL by this many more, because BR lets a fast store run far ahead of the
// slowest replica.
constexpr int kExtraTtlsOfDownload = 11;

// Abandoned downloads must not keep new ones out, so they get no extra time if space is short.
bool HasExtraTime(const StagedSsts& ssts) {
  return ssts.is_download && ssts.quota->used_bytes() < ssts.quota->limit_bytes() / 4 * 3;
}

}  // namespace

Status StagingArea::Recover() {
  if (!files_.Exists(kIngestDirectory)) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, files_.List(kIngestDirectory));
  for (const std::string& name : names) {
    std::string path = std::string(kIngestDirectory) + "/" + name;
    const std::optional<IngestionId> holder = HolderOf(name);
    RUTILE_SOMETIMES(holder.has_value(), "kv: a store restarts while it holds SSTs");
    if (!holder) {
      RemoveFiles({path});
      continue;
    }
    Held& held = holds_[*holder];
    held.paths.push_back(std::move(path));
    held.expires = clock_.Now() + ttl_;
  }
  return {};
}

void StagingArea::Add(const std::string& id, StagedSsts ssts) {
  Remove(id);
  staged_.emplace(id, Staged{.ssts = std::move(ssts), .expires = clock_.Now() + ttl_});
}

void StagingArea::Remove(const std::string& id) {
  if (const auto old = staged_.extract(id); !old.empty()) {
    RemoveImport(old.mapped().ssts.contents, old.mapped().ssts.stem);
  }
}

const StagedSsts* StagingArea::Find(const std::string& id) const {
  const auto found = staged_.find(id);
  return found == staged_.end() ? nullptr : &found->second.ssts;
}

Status StagingArea::Hold(const IngestionId& ingestion, const std::vector<ImportRef>& imports) {
  if (const auto found = holds_.find(ingestion); found != holds_.end()) {
    found->second.expires = clock_.Now() + ttl_;
    if (!found->second.imports.empty()) return {};
    return Status(Code::kNotFound, "it has restarted");
  }
  std::set<std::string> ids;
  for (const ImportRef& import : imports) {
    const StagedSsts* ssts = ids.insert(import.id).second ? Find(import.id) : nullptr;
    if (ssts == nullptr) return Status(Code::kNotFound, "it does not have the import");
    if (ssts->contents.digest != import.digest) {
      return Status(Code::kNotFound, "it has received other pairs than the leader");
    }
  }
  Held held{.expires = clock_.Now() + ttl_};
  Status status;
  for (std::size_t i = 0; i < imports.size() && status.ok(); ++i) {
    StagedSsts ssts = std::move(staged_.extract(imports[i].id).mapped().ssts);
    const std::string stem = HeldStem(ingestion, i, ssts.contents.digest);
    status = Rename(ssts.contents, ssts.stem, stem);
    for (engine::SstFile& sst : SstsOf(stem, ssts.contents)) {
      held.paths.push_back(std::move(sst.path));
    }
    held.imports.push_back({.id = imports[i].id, .ssts = std::move(ssts)});
  }
  if (status.ok()) status = files_.SyncDirectory(kIngestDirectory);
  if (status.ok()) {
    holds_.emplace(ingestion, std::move(held));
  } else {
    RemoveFiles(held.paths);
  }
  return status;
}

void StagingArea::Release(const IngestionId& ingestion) {
  auto node = holds_.extract(ingestion);
  if (node.empty()) return;
  Held& held = node.mapped();
  if (held.imports.empty()) return RemoveFiles(held.paths);
  for (std::size_t i = 0; i < held.imports.size(); ++i) {
    auto& [id, ssts] = held.imports[i];
    const std::string stem = HeldStem(ingestion, i, ssts.contents.digest);
    if (staged_.contains(id)) {
      RemoveImport(ssts.contents, stem);  // The client has sent a newer one.
    } else if (Rename(ssts.contents, stem, ssts.stem).ok()) {
      Add(id, std::move(ssts));
    }
  }
}

std::vector<IngestionId> StagingArea::Sweep() {
  const Instant now = clock_.Now();
  std::erase_if(staged_, [&](const auto& entry) {
    const Staged& staged = entry.second;
    const int extra_ttls = HasExtraTime(staged.ssts) ? kExtraTtlsOfDownload : 0;
    if (now < staged.expires + extra_ttls * ttl_) return false;
    RemoveImport(staged.ssts.contents, staged.ssts.stem);
    return true;
  });
  std::erase_if(holds_, [this](const auto& entry) {
    return std::ranges::none_of(entry.second.paths,
                                [this](const std::string& path) { return files_.Exists(path); });
  });
  std::vector<IngestionId> expired;
  for (const auto& [ingestion, held] : holds_) {
    if (now >= held.expires) expired.push_back(ingestion);
  }
  return expired;
}

void StagingArea::RemoveIfExpired(const IngestionId& ingestion, Instant as_of) {
  const auto found = holds_.find(ingestion);
  if (found == holds_.end() || as_of < found->second.expires) return;
  RUTILE_SOMETIMES(true, "kv: held SSTs expire");
  RemoveFiles(found->second.paths);
  holds_.erase(found);
}

Status StagingArea::Rename(const ImportContents& contents, const std::string& from,
                           const std::string& to) {
  for (const engine::SstFile& sst : SstsOf(from, contents)) {
    Status status = files_.Rename(sst.path, SstOf(to, sst.family).path);
    if (status.ok()) continue;
    RemoveImport(contents, from);
    RemoveImport(contents, to);
    return status;
  }
  return {};
}

void StagingArea::RemoveImport(const ImportContents& contents, const std::string& stem) {
  for (const engine::SstFile& sst : SstsOf(stem, contents)) RemoveFiles({sst.path});
}

// A file that cannot be removed is found again at the next start.
void StagingArea::RemoveFiles(const std::vector<std::string>& paths) {
  for (const std::string& path : paths) static_cast<void>(files_.Remove(path));
}

}  // namespace rutile::kv
