#include "api/br/format/cipher.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/hex.h"
#include "proto/brpb.pb.h"

namespace rutile::br {
namespace {

::backup::CipherInfo CipherOf(encryptionpb::EncryptionMethod method, const std::string& key) {
  ::backup::CipherInfo cipher;
  cipher.set_cipher_type(method);
  cipher.set_cipher_key(key);
  return cipher;
}

// The vectors are those of NIST SP 800-38A, F.5, cut to a length that is not a whole block.
TEST(BackupCipher, MatchesNistVectors) {
  const struct {
    encryptionpb::EncryptionMethod method;
    const char* key;
    const char* encrypted;
  } cases[] = {
      {encryptionpb::AES128_CTR, "2b7e151628aed2a6abf7158809cf4f3c",
       "874d6191b620e3261bef6864990db6ce9806f66b"},
      {encryptionpb::AES192_CTR, "8e73b0f7da0e6452c810f32b809079e562f8ead2522c6b7b",
       "1abc932417521ca24f2b0459fe7e6e0b090339ec"},
      {encryptionpb::AES256_CTR, "603deb1015ca71be2b73aef0857d77811f352c073b6108d72d9810a30914dff4",
       "601ec313775789a5b7a7f504bbf3d228f443e3ca"},
  };
  const std::string iv = *FromHex("f0f1f2f3f4f5f6f7f8f9fafbfcfdfeff");
  const std::string plain = *FromHex("6bc1bee22e409f96e93d7e117393172aae2d8a57");
  for (const auto& [method, key, encrypted] : cases) {
    const ::backup::CipherInfo cipher = CipherOf(method, *FromHex(key));
    std::string file = plain;
    ASSERT_TRUE(ApplyCipher(cipher, iv, file).ok());
    EXPECT_EQ(ToHex(file), encrypted);
    ASSERT_TRUE(ApplyCipher(cipher, iv, file).ok());
    EXPECT_EQ(file, plain);
  }
}

// The first block of the key stream is the encrypted IV, which is the example in GB/T 32907.
TEST(BackupCipher, MatchesSm4Vector) {
  const std::string key = *FromHex("0123456789abcdeffedcba9876543210");
  std::string file(16, '\0');
  const Status status = ApplyCipher(CipherOf(encryptionpb::SM4_CTR, key), key, file);
  if (status.code() == Code::kUnimplemented) GTEST_SKIP() << status.message();
  EXPECT_EQ(ToHex(file), "681edf34d206965e86b3e94f536e4246");
}

TEST(BackupCipher, PlaintextNeedsNoKeyOrIv) {
  for (const auto method : {encryptionpb::UNKNOWN, encryptionpb::PLAINTEXT}) {
    std::string file = "file";
    EXPECT_TRUE(CheckCipher(CipherOf(method, "")).ok());
    EXPECT_TRUE(ApplyCipher(CipherOf(method, ""), "", file).ok());
    EXPECT_EQ(file, "file");
  }
}

TEST(BackupCipher, RejectsBadParametersWithoutShowingTheKey) {
  const std::string key = "secret-secret-16";
  std::string file = "file";
  for (const Status& status :
       {CheckCipher(CipherOf(encryptionpb::AES256_CTR, key)),
        CheckCipher(CipherOf(static_cast<encryptionpb::EncryptionMethod>(99), key)),
        ApplyCipher(CipherOf(encryptionpb::AES192_CTR, key), std::string(16, 'i'), file),
        ApplyCipher(CipherOf(encryptionpb::AES128_CTR, key), "short", file)}) {
    EXPECT_EQ(status.code(), Code::kInvalidArgument);
    EXPECT_THAT(status.ToString(), ::testing::Not(::testing::HasSubstr("secret")));
  }
  EXPECT_EQ(file, "file");
}

}  // namespace
}  // namespace rutile::br
