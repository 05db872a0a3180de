#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "codec/keys.h"
#include "engine/kv_engine.h"
#include "placement/etcd/apply.h"
#include "placement/etcd/commands.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// An EtcdStore for tests, together with the records that the engine would hold for it.
class EtcdReplica {
 public:
  EtcdStore& etcd() { return etcd_; }

  EtcdOutcome Apply(const EtcdCommand& command,
                    const EtcdBudget::Limits& result_limits = EtcdBudget::kApply) {
    // The command and its outcome pass through their encodings, as they do in production.
    std::string bytes;
    AppendEtcdCommand(command, &bytes);
    engine::WriteBatch changes;
    EtcdBudget results(result_limits);
    const EtcdOutcome outcome = ApplyEtcdCommand(etcd_, DecodeEtcdCommand(bytes).value(),
                                                 Index(++index_), changes, results);
    Persist(changes);
    return DecodeEtcdOutcome(EncodeEtcdOutcome(outcome)).value();
  }
  EtcdOpResult Run(EtcdOp operation) {
    EtcdTxn txn;
    txn.success.push_back(std::move(operation));
    const EtcdOutcome outcome = Apply(txn);
    EXPECT_EQ(outcome.error, EtcdError::kNone);
    return outcome.result.results.empty() ? EtcdOpResult() : outcome.result.results.front();
  }
  void Put(const std::string& key, const std::string& value, std::int64_t lease = 0) {
    Run(EtcdPutOp{.key = key, .value = value, .lease = lease});
  }
  void Delete(const std::string& key) { Run(EtcdDeleteOp{.keys = {.key = key}}); }

  // Applies `changes` to the records. Tests call it after they have mutated etcd() directly.
  void Persist(const engine::WriteBatch& changes) {
    for (const engine::WriteBatch::Change& change : changes.changes()) {
      if (change.kind == engine::WriteBatch::Kind::kPut) {
        stored_[change.key] = change.value;
      } else {
        stored_.erase(change.key);
      }
    }
  }
  const std::map<std::string, std::string>& stored() const { return stored_; }
  // Returns the store that a restart would load from the records.
  EtcdStore Reload() const {
    EtcdStore loaded;
    for (const auto& [key, value] : stored_) {
      const std::string_view name = std::string_view(key).substr(codec::PlacementKey("").size());
      EXPECT_EQ(loaded.Load(name, value), true) << name;
    }
    return loaded;
  }

 private:
  EtcdStore etcd_ = {};
  std::uint64_t index_ = 0;
  std::map<std::string, std::string> stored_ = {};
};

// Describes the whole store, with one line for its revisions and one for each version and lease.
inline std::vector<std::string> Describe(const EtcdStore& etcd) {
  std::vector<std::string> lines;
  lines.push_back(std::to_string(etcd.compacted()) + " to " + std::to_string(etcd.revision()) +
                  ", " + std::to_string(etcd.bytes()) + " bytes");
  etcd.VisitHistory(0, [&](const EtcdKeyValuePtr& pair) {
    lines.push_back(std::to_string(pair->mod_revision) + "." + std::to_string(pair->order) + " " +
                    pair->key + (pair->deleted ? " deleted" : "=" + pair->value) + " since " +
                    std::to_string(pair->create_revision) + " version " +
                    std::to_string(pair->version) + " lease " + std::to_string(pair->lease));
    return true;
  });
  etcd.VisitLeases([&](const std::shared_ptr<const Lease>& lease) {
    lines.push_back("lease " + std::to_string(lease->id) + " for " +
                    std::to_string(lease->ttl_seconds) + " from " +
                    std::to_string(lease->granted_at));
    etcd.VisitLeaseKeys(lease->id, [&](const std::string& key) {
      lines.back() += " " + key;
      return true;
    });
    return true;
  });
  return lines;
}

// Returns "key=value" for each key in a range.
inline std::vector<std::string> Pairs(const EtcdStore& etcd, const EtcdKeyRange& keys,
                                      Revision at = EtcdStore::kNewest) {
  std::vector<std::string> pairs;
  etcd.Visit(keys, at, [&](const EtcdKeyValuePtr& pair) {
    pairs.push_back(pair->key + "=" + pair->value);
    return true;
  });
  return pairs;
}

}  // namespace rutile::placement
