#include "engine/testing/model.h"

#include <fmt/core.h>

namespace rutile::engine::testing {

using Map = std::map<std::string, std::string>;

void Model::Apply(const WriteBatch& batch) {
  for (const WriteBatch::Change& change : batch.changes()) {
    Map& map = of(change.family);
    switch (change.kind) {
      case WriteBatch::Kind::kPut: map[change.key] = change.value; break;
      case WriteBatch::Kind::kDelete: map.erase(change.key); break;
      case WriteBatch::Kind::kDeleteRange:
        std::erase_if(map, [&](const auto& pair) {
          return pair.first >= change.key && (change.value.empty() || pair.first < change.value);
        });
        break;
    }
  }
}

Model Dump(const Snapshot& snapshot) {
  Model model;
  for (const ColumnFamily family : kAllColumnFamilies) {
    const std::unique_ptr<Iterator> iterator = snapshot.NewIterator(family, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      model.of(family).emplace(iterator->key(), iterator->value());
    }
    RUTILE_CHECK(iterator->status().ok(), iterator->status().ToString());
  }
  return model;
}

Model Dump(const KvEngine& engine) { return Dump(*engine.GetSnapshot()); }

std::string RandomKey(Random& random) {
  static constexpr std::string_view kBytes(
      "\x00\x01"
      "abcz\xfe\xff",
      8);
  std::string key;
  for (std::uint64_t left = random.Below(5); left > 0; --left) {
    key.push_back(kBytes[random.Below(kBytes.size())]);
  }
  return key;
}

WriteBatch RandomBatch(Random& random, std::uint64_t changes) {
  WriteBatch batch;
  for (std::uint64_t left = random.Below(changes + 1); left > 0; --left) {
    const ColumnFamily family = kAllColumnFamilies[random.Below(kAllColumnFamilies.size())];
    const std::uint64_t kind = random.Below(20);
    if (kind < 13) {
      batch.Put(family, RandomKey(random), std::to_string(random.Below(1000)));
    } else if (kind < 18) {
      batch.Delete(family, RandomKey(random));
    } else {
      batch.DeleteRange(family, RandomKey(random), RandomKey(random));
    }
  }
  return batch;
}

namespace {

// The reference model of an Iterator. It works on a copy of the entries within the bounds.
class ModelIterator {
 public:
  ModelIterator(const Map& map, const Bounds& bounds) {
    for (const auto& [key, value] : map) {
      if (key >= bounds.lower && (bounds.upper.empty() || key < bounds.upper)) {
        visible_.emplace(key, value);
      }
    }
    position_ = visible_.end();
  }

  bool Valid() const { return position_ != visible_.end(); }
  void Seek(const std::string& key) { position_ = visible_.lower_bound(key); }
  void SeekBefore(const std::string& key) {
    position_ = key.empty() ? visible_.end() : visible_.lower_bound(key);
    Prev();
  }
  void Next() { ++position_; }
  void Prev() { position_ = position_ == visible_.begin() ? visible_.end() : std::prev(position_); }

  std::string DescribePosition() const {
    return Valid() ? fmt::format("'{}'='{}'", position_->first, position_->second) : "nothing";
  }

 private:
  Map visible_;
  Map::const_iterator position_;
};

std::string DescribePosition(const Iterator& iterator) {
  if (!iterator.status().ok()) return iterator.status().ToString();
  if (!iterator.Valid()) return "nothing";
  return fmt::format("'{}'='{}'", iterator.key(), iterator.value());
}

}  // namespace

std::string CompareIteration(Random& random, const Snapshot& snapshot, const Model& model) {
  const ColumnFamily family = kAllColumnFamilies[random.Below(kAllColumnFamilies.size())];
  const Bounds bounds = {.lower = RandomKey(random), .upper = RandomKey(random)};
  ModelIterator reference(model.of(family), bounds);
  const std::unique_ptr<Iterator> iterator = snapshot.NewIterator(family, bounds);
  std::string path = fmt::format("{} ['{}', '{}')", ToString(family), bounds.lower, bounds.upper);
  for (std::uint64_t left = 1 + random.Below(12); left > 0; --left) {
    const std::uint64_t move = reference.Valid() ? random.Below(10) : random.Below(2);
    const std::string key = RandomKey(random);
    if (move == 0) {
      path += fmt::format(" Seek('{}')", key);
      reference.Seek(key);
      iterator->Seek(key);
    } else if (move == 1) {
      path += fmt::format(" SeekBefore('{}')", key);
      reference.SeekBefore(key);
      iterator->SeekBefore(key);
    } else if (move < 6) {
      path += " Next";
      reference.Next();
      iterator->Next();
    } else {
      path += " Prev";
      reference.Prev();
      iterator->Prev();
    }
    if (DescribePosition(*iterator) != reference.DescribePosition()) {
      return fmt::format("{}: engine at {}, model at {}", path, DescribePosition(*iterator),
                         reference.DescribePosition());
    }
  }
  return "";
}

}  // namespace rutile::engine::testing
