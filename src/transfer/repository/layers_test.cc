#include "transfer/repository/layers.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

#include "base/random.h"
#include "crypto/digest.h"
#include "env/testing/temporary_directory.h"

namespace rutile::backup {
namespace {

using Model = std::map<std::string, std::string>;

class BackupLayers : public ::testing::Test {
 protected:
  static std::string RecordOf(const Model::value_type& pair) {
    std::string record;
    pairs::Append({.key = pair.first, .value = pair.second}, &record);
    return record;
  }
  // Adds the layer that changes the span's contents from `model_` to `next`.
  void AddLayerFor(const Model& next) {
    const auto lacks = [](const Model& model, const Model::value_type& pair) {
      return !model.contains(pair.first) || model.at(pair.first) != pair.second;
    };
    std::string added;
    pairs::Fingerprints removed;
    for (const auto& pair : next) added += lacks(model_, pair) ? RecordOf(pair) : "";
    for (const auto& pair : model_) {
      if (lacks(next, pair)) removed.push_back(pairs::Fingerprint::Of(RecordOf(pair), 0));
    }
    std::ranges::sort(removed);
    ASSERT_TRUE(AddLayer(repository_, BackupManifest(), added, removed, &span_).ok());
    model_ = next;
  }

  const rutile::testing::TemporaryDirectory directory_;
  Repository repository_{external::NewLocalStorage(directory_.path())};
  BackupSpan span_;
  Model model_;
};

TEST_F(BackupLayers, HoldTheLatestStateEvenIfPairsAreRemovedAndAddedAgain) {
  constexpr std::uint64_t kSeed = 3;
  SeededRandom random(kSeed);
  for (int layer = 0; layer < 12; ++layer) {
    Model next;
    for (int key = 0; key < 30; ++key) {
      if (!random.OneIn(3)) next[std::to_string(key)] = std::to_string(random.Below(2));
    }
    AddLayerFor(next);
    const LoadedPairs loaded = LoadPairs(repository_, span_, 0).value();
    std::vector<Model::value_type> found;
    for (const pairs::Pair& pair : loaded.pairs) found.emplace_back(pair.key, pair.value);
    ASSERT_THAT(found, ::testing::ElementsAreArray(next)) << "layer " << layer;
  }
}

TEST_F(BackupLayers, AChangedMissingOrSwappedFileIsCorruption) {
  AddLayerFor({{"a", "1"}});
  AddLayerFor({{"a", "2"}});
  BackupSpan mixed_up = span_;
  *mixed_up.mutable_layers(1)->mutable_pairs() = span_.layers(0).pairs();
  EXPECT_EQ(Code::kCorruption, LoadPairs(repository_, mixed_up, 0).status().code());
  const std::string name = span_.layers(1).pairs().name();
  ASSERT_TRUE(repository_.storage().Put(name, "other").ok());
  EXPECT_THAT(LoadPairs(repository_, span_, 0).status().ToString(), ::testing::HasSubstr(name));
  ASSERT_TRUE(repository_.storage().Remove(name).ok());
  EXPECT_EQ(Code::kCorruption, LoadPairs(repository_, span_, 0).status().code());
}

TEST_F(BackupLayers, AManifestHasGoldenBytesAndALaterFormatIsRefused) {
  BackupManifest manifest;
  manifest.set_format(Repository::kFormat);
  manifest.set_timestamp(7);
  manifest.add_scope()->set_lower("r");
  ASSERT_TRUE(repository_.Save(manifest).ok());
  const std::string json = R"({"format":1,"timestamp":"7","scope":[{"lower":"cg=="}]})"
                           "\n";
  EXPECT_EQ("sha256 " + crypto::Sha256(json) + "\n" + json,
            repository_.storage().Get("backups/00000000000000000007").value());
  manifest.set_format(Repository::kFeedFormat + 1);
  ASSERT_TRUE(repository_.Save(manifest).ok());
  EXPECT_EQ(Code::kFailedPrecondition, repository_.LoadBackup(7).status().code());
}

TEST_F(BackupLayers, AManifestCannotNameAFileOutsideOfTheRepository) {
  Repository inner(external::NewLocalStorage(directory_.path() + "/inner"));
  ASSERT_TRUE(inner.PutObject(Repository::kData, 1, "inside").ok());
  BackupObject object = repository_.PutObject(Repository::kData, 1, "outside").value();
  const std::string name = object.name();
  for (const char* prefix : {"../", "data/../../"}) {
    object.set_name(prefix + name);
    EXPECT_EQ(Code::kCorruption, inner.GetObject(object, 100).status().code()) << prefix;
  }
}

TEST_F(BackupLayers, AnObjectGetsNoMemoryForTheSizeThatItClaims) {
  // This frame claims 4 GiB and has one empty block.
  const std::string frame("\x28\xb5\x2f\xfd\x80\x00\xff\xff\xff\xff\x01\x00\x00", 13);
  BackupObject object = repository_.PutObject(Repository::kData, 1, "").value();
  EXPECT_EQ("", repository_.GetObject(object, 0).value());
  ASSERT_TRUE(repository_.storage().Put(object.name(), frame).ok());
  object.set_sha256(crypto::Sha256(frame));
  EXPECT_EQ(Code::kCorruption, repository_.GetObject(object, UINT64_MAX).status().code());
}

TEST_F(BackupLayers, ALargeObjectIsReadUpToItsLimit) {
  const std::string large(std::size_t{40} << 20, 'v');
  const BackupObject object = repository_.PutObject(Repository::kData, 1, large).value();
  EXPECT_TRUE(repository_.GetObject(object, large.size()).value() == large);
  EXPECT_EQ(Code::kCorruption, repository_.GetObject(object, large.size() - 1).status().code());
}

}  // namespace
}  // namespace rutile::backup
