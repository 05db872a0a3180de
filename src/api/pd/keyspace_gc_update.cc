#include "api/pd/keyspace_gc_update.h"

#include <fmt/core.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/txn/txn_safe_point.h"

namespace rutile::rpc {
namespace {

// One run of UpdateKeyspaceGc(), as a loop of linearizable reads and compare-and-put commands. Its
// callbacks keep it alive and run one at a time.
class KeyspaceGcUpdate : public std::enable_shared_from_this<KeyspaceGcUpdate> {
 public:
  KeyspaceGcUpdate(placement::Placement& placement, std::uint32_t keyspace, KeyspaceGcChange change,
                   UniqueFunction<void(Status)> done)
      : placement_(placement),
        keyspace_(keyspace),
        change_(std::move(change)),
        done_(std::move(done)) {}

  // Takes the next step on a current view of placement's state.
  void Run() {
    if (steps_left_-- == 0) {
      return done_(
          Status(Code::kUnavailable,
                 fmt::format("the GC state of keyspace {} keeps changing concurrently; try again",
                             keyspace_)));
    }
    placement_.CurrentView(
        [self = shared_from_this()](const Result<std::shared_ptr<const placement::State>>& view) {
          if (!view.ok()) return self->done_(view.status());
          self->Step(*view.value());
        });
  }

 private:
  void Step(const placement::State& state) {
    Result<placement::KeyspaceGc> gc = placement::LoadKeyspaceGc(state, keyspace_);
    if (!gc.ok()) return done_(gc.status());
    if (!is_applied_) {
      const std::string before = placement::EncodeKeyspaceGc(gc.value());
      if (Status status = change_(state, gc.value()); !status.ok()) return done_(std::move(status));
      std::string after = placement::EncodeKeyspaceGc(gc.value());
      if (after != before) {
        return Replace(state, placement::KeyspaceGcKey(keyspace_), std::move(after));
      }
      is_applied_ = true;
    }
    const std::string key = fmt::format("/keyspaces/tidb/{}{}", keyspace_, kTxnSafePointKey);
    const std::uint64_t safe_point = gc.value().txn_safe_point;
    if (ParseUintOrZero(state.etcd.Get(key).value_or("")) >= safe_point) return done_(Status());
    Replace(state, key, std::to_string(safe_point));
  }

  // Writes the value if the key has not changed since `state`, and continues either way.
  void Replace(const placement::State& state, const std::string& key, std::string value) {
    placement_.Execute(
        placement::CompareAndPutValue{
            .key = key, .expected = state.etcd.Get(key), .value = std::move(value)},
        [self = shared_from_this()](const Result<std::string>& result) {
          if (!result.ok()) return self->done_(result.status());
          if (result.value() == "1") self->is_applied_ = true;
          self->Run();
        });
  }

  placement::Placement& placement_;
  const std::uint32_t keyspace_;
  const KeyspaceGcChange change_;
  UniqueFunction<void(Status)> done_;
  int steps_left_ = 12;
  bool is_applied_ = false;  // The change is stored, or it modified nothing.
};

}  // namespace

void UpdateKeyspaceGc(placement::Placement& placement, std::uint32_t keyspace,
                      KeyspaceGcChange change, UniqueFunction<void(Status)> done) {
  std::make_shared<KeyspaceGcUpdate>(placement, keyspace, std::move(change), std::move(done))
      ->Run();
}

}  // namespace rutile::rpc
