#include "kv/bulk/imports.h"

#include <fmt/core.h>

#include <utility>
#include <variant>

#include "codec/integers.h"
#include "codec/keys.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

// What a pair takes in a command beside its own bytes, roughly.
constexpr std::size_t kPairOverhead = 32;

void PutRecord(engine::Family family, std::string_view key, mvcc::Timestamp at, std::string value,
               store::Command* command) {
  command->mutations.push_back({.family = family,
                                .key = std::string(codec::UserKey(mvcc::VersionKey(key, at))),
                                .value = std::move(value)});
}

store::Command CommandOfPart(std::string_view part) {
  store::Command command;
  for (codec::Reader reader(part); !reader.Done();) {
    const std::string_view key = reader.Bytes();
    const std::string_view value = reader.Bytes();
    const mvcc::Timestamp commit(reader.Fixed64());
    mvcc::Write write{.kind = static_cast<mvcc::Write::Kind>(reader.Fixed8()), .start = commit};
    if (value.size() > mvcc::kShortValueMaxBytes) {
      PutRecord(engine::Family::kDefault, key, commit, std::string(value), &command);
    } else if (write.kind == mvcc::Write::Kind::kPut) {
      write.short_value = value;
    }
    PutRecord(engine::Family::kWrite, key, commit, mvcc::EncodeWrite(write), &command);
  }
  return command;
}

}  // namespace

struct Imports::Ingestion {
  store::RequestHeader header = {};
  std::vector<std::string> ids = {};  // Still to do; the last one is under way.
  std::unique_ptr<Load> load = {};
  TxnDone<Ingested> done = {};
};

Status Imports::Load::Add(std::string_view key, std::optional<std::string_view> value,
                          mvcc::Timestamp commit) {
  if (key.empty() || commit.IsZero()) {
    return Status(Code::kInvalidArgument, "a pair to import needs a key and a commit timestamp");
  }
  const std::size_t bytes = key.size() + value.value_or("").size() + kPairOverhead;
  if (!charge_.TryGrow(*quota_, bytes)) {
    return Status(
        Code::kResourceExhausted,
        fmt::format(
            "ServerIsBusy: the loads that wait to be ingested take {} bytes; send fewer at once",
            quota_->limit_bytes()));
  }
  if (parts_.empty() || parts_.back().size() + bytes > part_bytes_) parts_.emplace_back();
  std::string* part = &parts_.back();
  codec::PutBytes(part, key);
  codec::PutBytes(part, value.value_or(""));
  codec::PutFixed64(part, commit.value());
  part->push_back(static_cast<char>(value ? mvcc::Write::Kind::kPut : mvcc::Write::Kind::kDelete));
  return {};
}

std::unique_ptr<Imports::Load> Imports::Begin(RegionId region) {
  const std::optional<store::GateState> gate = store_.Gate(region);
  if (!gate || !gate->is_leader) return nullptr;
  return std::unique_ptr<Load>(new Load(quota_, options_.part_bytes));
}

void Imports::Keep(const std::string& id, std::unique_ptr<Load> load) {
  std::uint64_t timer = 0;
  {
    MutexLock lock(mutex_);
    timer = load->timer_ = ++last_timer_;
    loads_[id].swap(load);
  }
  executor_.PostAfter(options_.life, [weak = weak_from_this(), id, timer] {
    if (const auto self = weak.lock()) self->Expire(id, timer);
  });
}

void Imports::Expire(const std::string& id, std::uint64_t timer) {
  std::unique_ptr<Load> expired;  // It is freed after the lock is released.
  MutexLock lock(mutex_);
  const auto found = loads_.find(id);
  if (found == loads_.end() || found->second->timer_ != timer) return;
  expired = std::move(found->second);
  loads_.erase(found);
}

std::unique_ptr<Imports::Load> Imports::Take(const std::string& id) {
  MutexLock lock(mutex_);
  auto found = loads_.extract(id);
  return found.empty() ? nullptr : std::move(found.mapped());
}

void Imports::Ingest(const store::RequestHeader& header, std::vector<std::string> ids,
                     TxnDone<Ingested> done) {
  auto ingestion = std::make_unique<Ingestion>(
      Ingestion{.header = header, .ids = {ids.rbegin(), ids.rend()}, .done = std::move(done)});
  executor_.Post([self = shared_from_this(), ingestion = std::move(ingestion)]() mutable {
    self->WriteNextPart(std::move(ingestion));
  });
}

void Imports::WriteNextPart(std::unique_ptr<Ingestion> ingestion) {
  while (ingestion->load == nullptr || ingestion->load->parts_.empty()) {
    if (ingestion->load != nullptr) ingestion->ids.pop_back();
    if (ingestion->ids.empty()) return ingestion->done(Ingested{});
    ingestion->load = Take(ingestion->ids.back());
    if (ingestion->load != nullptr) continue;
    // Whoever knows the region wrong is told that first, or he would send it here again.
    return store_.Read(ingestion->header, [done = std::move(ingestion->done)](
                                              const store::ReadView* data,
                                              const store::RegionError* error) mutable {
      if (data == nullptr) return done(*error);
      done(Status(Code::kNotFound,
                  "the load is not here: this node did not lead when it came, has restarted, or "
                  "has waited for too long; write it again"));
    });
  }
  const store::RequestHeader header = ingestion->header;
  store::Command command = CommandOfPart(ingestion->load->parts_.front());
  store_.Write(header, std::move(command),
               [self = shared_from_this(),
                ingestion = std::move(ingestion)](store::WriteOutcome outcome) mutable {
                 self->OnWritten(std::move(ingestion), std::move(outcome));
               });
}

void Imports::OnWritten(std::unique_ptr<Ingestion> ingestion, store::WriteOutcome outcome) {
  if (auto* error = std::get_if<store::RegionError>(&outcome)) {
    if (std::holds_alternative<store::ServerIsBusy>(*error)) {
      Keep(ingestion->ids.back(), std::move(ingestion->load));
    }
    return ingestion->done(std::move(*error));
  }
  ingestion->load->parts_.pop_front();
  executor_.Post([self = shared_from_this(), ingestion = std::move(ingestion)]() mutable {
    self->WriteNextPart(std::move(ingestion));
  });
}

}  // namespace rutile::kv
