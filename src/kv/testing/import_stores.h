#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kv/bulk/imports.h"
#include "kv/testing/txn_stores.h"

namespace rutile::kv::testing {

// Adds an Imports to each of the simulated stores.
class ImportStores : public TxnStores {
 public:
  ~ImportStores() override {
    for (std::size_t i = 0; i < kStores; ++i) Kill(i);
  }

 protected:
  using Reply = std::shared_ptr<std::optional<TxnReply<Ingested>>>;

  // Returns the Imports of the current process of store `i`, which is created on first use.
  Imports& imports(std::size_t i) {
    sim::Machine& machine = *processes_[i].machine;
    if (imports_[i] != nullptr && boots_[i] == machine.boots()) return *imports_[i];
    boots_[i] = machine.boots();
    imports_[i] = std::make_shared<Imports>(
        import_options_,
        Imports::Deps{.store = store(i),
                      .engine = *processes_[i].engine,
                      .files = machine.disk(),
                      .raw_writes = raw_writes_,
                      .executors = {&machine.NewExecutor("import"), &machine.NewExecutor("sst")},
                      .all_nodes_ingest_ssts = [this] { return ingests_ssts_; },
                      .random = machine.random().Next()});
    EXPECT_TRUE(imports_[i]->Open().ok());
    return *imports_[i];
  }

  Status Stage(std::size_t i, const std::string& id, std::unique_ptr<ImportStream> stream) {
    const auto status = std::make_shared<std::optional<Status>>();
    imports(i).Stage(id, std::move(stream), [status](Status done) { *status = std::move(done); });
    world_.RunUntil([&] { return status->has_value(); }, Seconds(10));
    return status->value_or(Status(Code::kDeadlineExceeded, "no answer"));
  }
  Reply BeginIngest(std::size_t i, std::vector<std::string> ids) {
    auto reply = std::make_shared<std::optional<TxnReply<Ingested>>>();
    imports(i).Ingest(Header(), std::move(ids),
                      [reply](TxnReply<Ingested> outcome) { *reply = std::move(outcome); });
    return reply;
  }
  TxnReply<Ingested> Ingest(std::size_t i, std::vector<std::string> ids = {"id"}) {
    const Reply reply = BeginIngest(i, std::move(ids));
    world_.RunUntil([&] { return reply->has_value(); }, Seconds(10));
    return reply->value_or(Status(Code::kDeadlineExceeded, "no answer"));
  }

  Imports::Options import_options_;
  bool ingests_ssts_ = true;
  WriteHold raw_writes_;

 private:
  std::array<std::shared_ptr<Imports>, kStores> imports_;
  std::array<std::uint64_t, kStores> boots_ = {};
};

}  // namespace rutile::kv::testing
