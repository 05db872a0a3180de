#include "transfer/repository/cipher.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/hex.h"
#include "crypto/digest.h"
#include "env/testing/temporary_directory.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {
namespace {

using ::testing::HasSubstr;

// Returns a cipher with one key for each letter.
Cipher CipherOf(std::string_view letters) {
  crypto::MasterKeys keys;
  for (const char letter : letters) keys.emplace_back(32, letter);
  return Cipher(std::move(keys));
}

TEST(BackupCipher, DecryptsGoldenBytes) {
  const std::string salt = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
  const std::string tag_and_text = "a8137b76df044bfdaf50cdd27bee63e433c156eac1";
  const std::string file = "63d6f14be5d2e323" + *FromHex(salt + tag_and_text);
  EXPECT_EQ("hello", CipherOf("k").Decrypt("object", file).value());
}

TEST(BackupCipher, DetectsEveryChangedOrMissingByteAndAnotherContext) {
  const Cipher cipher = CipherOf("k");
  const std::string file = cipher.Encrypt("name", "secret");
  EXPECT_NE(file, cipher.Encrypt("name", "secret"));
  EXPECT_EQ("secret", cipher.Decrypt("name", file).value());
  EXPECT_EQ("", cipher.Decrypt("name", cipher.Encrypt("name", "")).value());
  EXPECT_EQ(Code::kCorruption, cipher.Decrypt("other", file).status().code());
  for (std::size_t i = 0; i < file.size(); ++i) {
    std::string changed = file;
    changed[i] = static_cast<char>(changed[i] ^ 1);
    EXPECT_FALSE(cipher.Decrypt("name", changed).ok()) << i;
    EXPECT_FALSE(cipher.Decrypt("name", file.substr(0, i)).ok()) << i;
  }
}

TEST(BackupCipher, TheFirstKeyEncryptsAndAnyKeyDecrypts) {
  const std::string file = CipherOf("ab").Encrypt("name", "secret");
  EXPECT_EQ("secret", CipherOf("ca").Decrypt("name", file).value());
  const Status refused = CipherOf("b").Decrypt("name", file).status();
  EXPECT_EQ(Code::kFailedPrecondition, refused.code());
  EXPECT_THAT(refused.ToString(), HasSubstr(CipherOf("a").key_id()));
}

TEST(BackupCipher, ARepositoryRefusesRenamedAndUnencryptedManifests) {
  const rutile::testing::TemporaryDirectory directory;
  Repository plain(external::NewLocalStorage(directory.path()));
  Repository encrypted(external::NewLocalStorage(directory.path()), CipherOf("k"));
  BackupManifest manifest;
  manifest.set_format(Repository::kFormat);
  manifest.set_timestamp(7);
  ASSERT_TRUE(encrypted.Save(manifest).ok());
  EXPECT_EQ(encrypted.key_id(), encrypted.LoadBackup(7).value().key_id());
  EXPECT_THAT(plain.LoadBackup(7).status().ToString(), HasSubstr("is encrypted"));

  const std::string file = plain.storage().Get("backups/00000000000000000007").value();
  EXPECT_THAT(file, HasSubstr(R"({"format":2,"encrypted":")"));
  ASSERT_TRUE(plain.storage().Put("checkpoint/manifest", file).ok());
  EXPECT_EQ(Code::kCorruption, encrypted.LoadCheckpoint().status().code());

  ASSERT_TRUE(plain.Save(manifest).ok());
  EXPECT_THAT(encrypted.LoadBackup(7).status().ToString(), HasSubstr("is not encrypted"));
}

}  // namespace
}  // namespace rutile::backup
