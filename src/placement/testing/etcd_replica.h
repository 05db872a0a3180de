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

// Values as a replica has them: in memory, and as the engine keeps them.
class ValueReplica {
 public:
  Values& values() { return values_; }

  ValueOutcome Do(const ValueCommand& command,
                  const ValueBudget::Limits& result_limits = ValueBudget::kApply) {
    // As it comes from the log.
    std::string bytes;
    AppendValueCommand(command, &bytes);
    engine::WriteBatch changes;
    ValueBudget results(result_limits);
    const ValueOutcome outcome =
        ApplyTo(values_, DecodeValueCommand(bytes).value(), Index(++index_), changes, results);
    Take(changes);
    return DecodeValueOutcome(EncodeValueOutcome(outcome)).value();
  }
  ValueResult Run(ValueOperation operation) {
    ValueTxn txn;
    txn.success.push_back(std::move(operation));
    const ValueOutcome outcome = Do(txn);
    EXPECT_EQ(outcome.error, ValueError::kNone);
    return outcome.result.results.empty() ? ValueResult() : outcome.result.results.front();
  }
  void Put(const std::string& key, const std::string& value, std::int64_t lease = 0) {
    Run(WriteValue{.key = key, .value = value, .lease = lease});
  }
  void Delete(const std::string& key) { Run(DeleteValues{.keys = {.key = key}}); }

  // With changes that were made to values() itself.
  void Take(const engine::WriteBatch& changes) {
    for (const engine::WriteBatch::Change& change : changes.changes()) {
      if (change.kind == engine::WriteBatch::Kind::kPut) {
        stored_[change.key] = change.value;
      } else {
        stored_.erase(change.key);
      }
    }
  }
  const std::map<std::string, std::string>& stored() const { return stored_; }
  // What a start makes of what is stored.
  Values Loaded() const {
    Values loaded;
    for (const auto& [key, value] : stored_) {
      const std::string_view name = std::string_view(key).substr(codec::PlacementKey("").size());
      EXPECT_EQ(loaded.Load(name, value), true) << name;
    }
    return loaded;
  }

 private:
  Values values_ = {};
  std::uint64_t index_ = 0;
  std::map<std::string, std::string> stored_ = {};
};

// All that can be read of `values`, in a line for each write.
inline std::vector<std::string> Describe(const Values& values) {
  std::vector<std::string> lines;
  lines.push_back(std::to_string(values.compacted()) + " to " + std::to_string(values.revision()) +
                  ", " + std::to_string(values.bytes()) + " bytes");
  values.VisitWrites(0, [&](const ValuePtr& pair) {
    lines.push_back(std::to_string(pair->modified) + "." + std::to_string(pair->order) + " " +
                    pair->key + (pair->deleted ? " deleted" : "=" + pair->value) + " since " +
                    std::to_string(pair->created) + " version " + std::to_string(pair->version) +
                    " lease " + std::to_string(pair->lease));
    return true;
  });
  values.VisitLeases([&](const std::shared_ptr<const Lease>& lease) {
    lines.push_back("lease " + std::to_string(lease->id) + " for " +
                    std::to_string(lease->ttl_seconds) + " from " +
                    std::to_string(lease->granted_at));
    values.VisitKeysOf(lease->id, [&](const std::string& key) {
      lines.back() += " " + key;
      return true;
    });
    return true;
  });
  return lines;
}

// "key=value" of the pairs in a range.
inline std::vector<std::string> Pairs(const Values& values, const ValueKeys& keys,
                                      Revision at = Values::kNewest) {
  std::vector<std::string> pairs;
  values.Visit(keys, at, [&](const ValuePtr& pair) {
    pairs.push_back(pair->key + "=" + pair->value);
    return true;
  });
  return pairs;
}

}  // namespace rutile::placement
