#include "node/bootstrap/run_registry.h"

#include <utility>

#include "codec/fields.h"
#include "node/bootstrap/checked_file.h"
#include "node/bootstrap/founding_record.h"

namespace rutile::node {
namespace {

constexpr CheckedFile kRunsFile{.name = "RUNS", .magic = "rutile-runs\n"};
// A store has several streams to each other store, so its introductions can overtake each other.
constexpr std::uint64_t kMaxReordering = 5;
// This exceeds the number of nodes that can ever have joined a cluster.
constexpr std::size_t kMaxRememberedStores = 10'000;

}  // namespace

void Fields(auto& io, codec::Is<RunRecord> auto& record) {
  io(codec::Fixed(record.cluster), record.store, record.name, codec::Fixed(record.has_random_id),
     record.history, record.peers);
}

Result<RunRecord> LoadRunRecord(FileSystem& files) {
  RUTILE_ASSIGN_OR_RETURN(const std::string body, kRunsFile.Load(files));
  RunRecord record;
  if (!codec::DecodeFields(body, record)) return kRunsFile.Damaged();
  return record;
}

Status SaveRunRecord(FileSystem& files, const RunRecord& record) {
  return kRunsFile.Save(files, codec::EncodeFields(record));
}

bool HasRunRecord(FileSystem& files) { return files.Exists(kRunsFile.name); }

Status RemoveRunRecord(FileSystem& files) {
  RUTILE_RETURN_IF_ERROR(files.Remove(kRunsFile.name));
  return files.SyncDirectory(".");
}

Result<RunRecord> LoadOrBeginRunRecord(FileSystem& files, const Identity& identity,
                                       std::uint64_t now_ms) {
  Result<RunRecord> saved = LoadRunRecord(files);
  const Code code = saved.status().code();
  if (code == Code::kFailedPrecondition) return saved;
  if (saved.ok() && saved.value().cluster == identity.cluster &&
      saved.value().store == identity.store) {
    return saved;
  }
  RunRecord record{.cluster = identity.cluster, .store = identity.store, .name = identity.name};
  if (code != Code::kNotFound) record.history = RunHistory::CoveringAllBefore(now_ms);
  const Result<FoundingRecord> origin = LoadFoundingRecord(files);
  if (!origin.ok() || origin.value().cluster != identity.cluster || !origin.value().founding) {
    return record;
  }
  record.has_random_id = true;
  for (const auto& [store, directory] : origin.value().founding->directories) {
    if (store != identity.store) record.peers[store] = {.run = directory};
  }
  return record;
}

RunRegistry::RunRegistry(FileSystem& files, RunRecord record, std::uint64_t run)
    : files_(files), run_(run), record_(std::move(record)) {
  MutexLock lock(mutex_);
  UpdateIntroduction();
}

Status RunRegistry::Save(bool advance) {
  RunRecord next;
  {
    MutexLock lock(mutex_);
    const bool has_begun = !record_.history.empty() && record_.history.latest().run == run_;
    if (has_begun && !advance && !is_dirty_) return {};
    is_dirty_ = false;
    next = record_;
    if (!has_begun) {
      next.history.BeginRun(run_);
    } else if (advance) {
      next.history.Advance();
    }
  }
  Status saved = SaveRunRecord(files_, next);
  MutexLock lock(mutex_);
  if (!saved.ok()) {
    is_dirty_ = true;
  } else if (next.history != record_.history) {
    record_.history = std::move(next.history);
    UpdateIntroduction();
  }
  return saved;
}

void RunRegistry::UpdateIntroduction() {
  if (record_.history.empty()) return;
  std::string bytes = codec::EncodeFields(codec::Fixed(record_.has_random_id), record_.history);
  introduction_ = std::make_shared<const std::string>(std::move(bytes));
}

std::shared_ptr<const std::string> RunRegistry::introduction() const {
  MutexLock lock(mutex_);
  return introduction_;
}

Status RunRegistry::Admit(StoreId store, std::string_view introduction) {
  // Later releases may append fields.
  codec::FieldReader reader(introduction);
  const bool has_random_id = reader.Fixed8() != 0;
  const RunHistory history = reader.Read<RunHistory>();
  if (!reader.ok() || history.empty()) {
    return Status(Code::kInvalidArgument,
                  "the run history of store " + ToString(store) + " cannot be decoded");
  }
  MutexLock lock(mutex_);
  const auto known = record_.peers.find(store);
  if (known != record_.peers.end() && !history.Covers(known->second)) {
    const RunMark& seen = known->second;
    if (history.latest().run == seen.run) {
      if (history.latest().sequence + kMaxReordering >= seen.sequence) return {};
      return Status(Code::kFailedPrecondition,
                    "a message of store " + ToString(store) +
                        " is several seconds late: a node or the network is overloaded, or that "
                        "store's machine was rolled back, in which case it exits");
    }
    return Status(Code::kFailedPrecondition,
                  "store " + ToString(store) +
                      " runs on a stale copy of its data directory: store " +
                      ToString(record_.store) + " has seen a later state of it");
  }
  if (known == record_.peers.end() && record_.peers.size() >= kMaxRememberedStores) return {};
  if (known == record_.peers.end() || known->second != history.latest()) is_dirty_ = true;
  record_.peers[store] = history.latest();
  if (has_random_id && !record_.has_random_id) {
    record_.has_random_id = true;
    is_dirty_ = true;
    UpdateIntroduction();
  }
  return {};
}

void RunRegistry::Reserve(StoreId store, std::uint64_t directory) {
  MutexLock lock(mutex_);
  if (record_.peers.try_emplace(store, RunMark{.run = directory}).second) is_dirty_ = true;
}

std::optional<RunMark> RunRegistry::LastSeen(StoreId store) const {
  MutexLock lock(mutex_);
  const auto known = record_.peers.find(store);
  if (known == record_.peers.end()) return std::nullopt;
  return known->second;
}

bool RunRegistry::Covers(const RunMark& mark) const {
  MutexLock lock(mutex_);
  return record_.history.Covers(mark);
}

bool RunRegistry::has_random_id() const {
  MutexLock lock(mutex_);
  return record_.has_random_id;
}

}  // namespace rutile::node
