#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <thread>

#include "base/hex.h"
#include "base/random.h"
#include "crypto/digest.h"
#include "crypto/encrypted_files.h"
#include "crypto/stray_headers.h"
#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"

namespace rutile::crypto {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string Master(char filling) { return std::string(32, filling); }

FileUse UseByName(const std::string& path) {
  if (path == "once") return FileUse::kWrittenOnce;
  if (path == "log") return FileUse::kOverwritten;
  return path == "spare" ? FileUse::kRecycled : FileUse::kPlain;
}

class Encryption : public ::testing::Test {
 protected:
  void Write(const std::string& path, const std::string& bytes) {
    ASSERT_TRUE(files_->Create(path).value()->WriteAt(0, bytes).ok());
  }
  std::string HeaderOf(const std::string& path) {
    return base_.ReadAll(path).value().substr(0, Keyring::kHeaderBytes);
  }

  testing::TemporaryDirectory directory_;
  posix::PosixFileSystem base_{directory_.path()};
  std::unique_ptr<Keyring> keyring_ = Keyring::Create(base_, {Master('a')}).value();
  std::unique_ptr<FileSystem> files_ = NewEncryptedFiles(base_, *keyring_, UseByName);
};

TEST(Digest, IsSha256) {
  EXPECT_EQ("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad", Sha256("abc"));
}

// Computed with Python's `cryptography` from docs/internals/formats/encryption.md.
TEST(FileCipher, HasGoldenBytes) {
  const FileCipher cipher(Master('k'), Master('s'));
  std::string stream = "at an odd place";
  cipher.ApplyStream(4099, stream);
  EXPECT_EQ("81c930d36920c00d0a6413c775264b", ToHex(stream));
  std::string sector(FileCipher::kSectorBytes, 'x');
  cipher.EncryptSectors(1024, sector);
  EXPECT_EQ("fe1f8cea5752322ee7ef6f68414e133518cdd7cad643deaa456cb596da8f9e49", Sha256(sector));
}

// The bytes are KEYS and kv/CURRENT as the first version with encryption wrote them.
TEST_F(Encryption, FilesOfTheFirstFormatOpen) {
  const auto put = [&](const std::string& path, const std::string& bytes) {
    ASSERT_TRUE(WriteFileAtomically(base_, ".", path, bytes).ok());
  };
  const auto bytes = [](std::string_view hex) { return FromHex(hex).value_or(""); };
  put(Keyring::kFileName,
      bytes("727574696c652d6b65797320310acaf5a5a0a8dab5baf0c10c4a3c545dd45665514c0a5bb59cbe9a"
            "3ff921918b208370c36bf684e4bb28dc773cd0d39a961d15078880826b9b5606f096500ddf97"));
  std::string file = bytes(
      "527574696c65453100000000c218626e6278307b824bf70dfbda2946fa17a455acaf99bbe5d5745bcab04d4e"
      "9759a671");
  file.resize(Keyring::kHeaderBytes);
  put("once", file + bytes("e1257f52a962d4c38eca3e8b6fa1744a"));
  const std::unique_ptr<Keyring> keyring = Keyring::Open(base_, {Master('Z')}).value();
  EXPECT_EQ("MANIFEST-000005\n",
            NewEncryptedFiles(base_, *keyring, UseByName)->ReadAll("once").value());
}

TEST_F(Encryption, OverwrittenFilesBehaveLikePlainFiles) {
  constexpr std::uint64_t kSeed = 7, kSize = 8192;
  SeededRandom random(kSeed);
  const std::unique_ptr<File> file = files_->Create("log").value();
  ASSERT_TRUE(file->Truncate(kSize).ok());
  std::string model(kSize, '\0');
  for (int step = 0; step < 500; ++step) {
    std::uint64_t at = random.Below(kSize);
    const std::string bytes(random.Below(std::min<std::uint64_t>(kSize - at, 1500)),
                            static_cast<char>(step));
    ASSERT_TRUE(file->WriteAt(at, bytes).ok());
    model.replace(at, bytes.size(), bytes);
    at = random.Below(kSize);
    const std::size_t size = random.Below(3000);
    ASSERT_EQ(model.substr(at, size), file->ReadAt(at, size).value()) << "step " << step;
  }
  EXPECT_EQ(model, files_->ReadAll("log").value());
}

TEST_F(Encryption, AnAppendDoesNotReadWhatTheLastOneWrote) {
  const std::unique_ptr<File> file = files_->Create("log").value();
  std::string page = "first";
  page.resize(4096);
  ASSERT_TRUE(file->WriteAt(0, page).ok());
  // A read would now return garbage.
  ASSERT_TRUE(base_.Open("log").value()->WriteAt(Keyring::kHeaderBytes, page).ok());
  ASSERT_TRUE(file->WriteAt(5, std::string(4091, '+')).ok());
  EXPECT_EQ(file->ReadAt(0, 6).value(), "first+");

  ASSERT_TRUE(file->Truncate(0).ok());
  ASSERT_TRUE(file->WriteAt(1, "x").ok());
  EXPECT_EQ(file->ReadAt(0, 2).value(), std::string("\0x", 2));
}

TEST_F(Encryption, OnlyAStrayHeaderIsTruncated) {
  const std::string header = keyring_->NewHeader();
  const std::string sst = header + std::string(5000, 't');
  ASSERT_TRUE(base_.CreateDirectories("kv/subdirectory").ok());
  const std::map<std::string, std::string> intact = {
      {"kv/empty", ""}, {"kv/header", header}, {"kv/table", sst}};
  for (const auto& [path, bytes] : intact) {
    ASSERT_TRUE(base_.Create(path).value()->WriteAt(0, bytes).ok());
  }
  ASSERT_TRUE(base_.Create("kv/ingested").value()->WriteAt(0, sst + keyring_->NewHeader()).ok());

  EXPECT_EQ(TruncateStrayHeaders(base_, "kv").value(), 1u);
  EXPECT_EQ(base_.ReadAll("kv/ingested").value(), sst);
  for (const auto& [path, bytes] : intact) EXPECT_EQ(base_.ReadAll(path).value(), bytes) << path;
  EXPECT_EQ(TruncateStrayHeaders(base_, "kv").value(), 0u);
  EXPECT_EQ(TruncateStrayHeaders(base_, "missing").value(), 0u);
}

TEST_F(Encryption, NoPlaintextReachesTheDisk) {
  std::string text(1000, 'x');
  text.append("a secret").append(16, 'y');
  for (const char* path : {"once", "log"}) {
    Write(path, text);
    EXPECT_EQ(text, files_->ReadAll(path).value());
    EXPECT_THAT(base_.ReadAll(path).value(), Not(HasSubstr("xxxx")));
  }
  Write("other", text);
  EXPECT_EQ(text, base_.ReadAll("other").value());
}

TEST_F(Encryption, OnlyItsOwnerCanReadATemporaryFile) {
  const std::unique_ptr<File> file = EncryptTemporaryFile(base_.Create("temporary").value());
  ASSERT_TRUE(file->WriteAt(0, "a long secret").ok());
  EXPECT_EQ(file->ReadAt(7, 6).value(), "secret");
  EXPECT_THAT(base_.ReadAll("temporary").value(), Not(HasSubstr("secret")));
}

TEST_F(Encryption, AReadConcurrentWithAnAppendSeesEarlierData) {
  const std::unique_ptr<File> file = files_->Create("log").value();
  ASSERT_TRUE(file->WriteAt(0, "12345678").ok());
  std::atomic<bool> is_done = false;
  std::thread writer([&] {
    for (int i = 0; i < 5000; ++i) EXPECT_TRUE(file->WriteAt(8, std::to_string(i)).ok());
    is_done = true;
  });
  while (!is_done) EXPECT_EQ("12345678", file->ReadAt(0, 8).value());
  writer.join();
}

TEST_F(Encryption, AfterRotationOnlyTheNewMasterKeyWorks) {
  Write("once", "old");
  EXPECT_FALSE(keyring_->Rotate(base_, {Master('a'), Master('b')}).value());
  EXPECT_TRUE(keyring_->Rotate(base_, {Master('b'), Master('a')}).value());
  EXPECT_EQ(Code::kFailedPrecondition, Keyring::Open(base_, {Master('a')}).status().code());
  const auto again = Keyring::Open(base_, {Master('c'), Master('b')}).value();
  EXPECT_EQ("old", NewEncryptedFiles(base_, *again, UseByName)->ReadAll("once").value());
  EXPECT_FALSE(again->IsCurrent(HeaderOf("once")));
}

TEST_F(Encryption, RotationRequiresTheCurrentMasterKey) {
  EXPECT_FALSE(keyring_->ContainsCurrentMasterKey({Master('b'), Master('c')}));
  EXPECT_EQ(Code::kFailedPrecondition,
            keyring_->Rotate(base_, {Master('b'), Master('c')}).status().code());
  EXPECT_TRUE(Keyring::Open(base_, {Master('a')}).ok());
}

TEST_F(Encryption, ARecycledFileTakesTheNewestKey) {
  Write("spare", "first life");
  ASSERT_TRUE(keyring_->Rotate(base_, {Master('b'), Master('a')}).value());
  ASSERT_TRUE(files_->Open("spare").value()->WriteAt(0, "second").ok());
  ASSERT_TRUE(files_->Rename("spare", "log").ok());
  EXPECT_TRUE(keyring_->IsCurrent(HeaderOf("log")));
  EXPECT_EQ("second", files_->Open("log").value()->ReadAt(0, 6).value());
}

TEST_F(Encryption, AFileThatACrashLeftWithoutAHeaderOpens) {
  ASSERT_TRUE(base_.Create("log").value()->WriteAt(0, "Rut").ok());
  EXPECT_EQ("", files_->ReadAll("log").value());
}

TEST_F(Encryption, ACorruptOrOutdatedKeyringIsReported) {
  const std::string first = base_.ReadAll("KEYS").value();
  ASSERT_TRUE(keyring_->Rotate(base_, {Master('b'), Master('a')}).value());
  Write("once", "new");
  Write("KEYS", first);
  const auto outdated = Keyring::Open(base_, {Master('a')}).value();
  EXPECT_THAT(NewEncryptedFiles(base_, *outdated, UseByName)->Open("once").status().ToString(),
              HasSubstr("older copy"));
  Write("KEYS", first.substr(0, first.size() - 1));
  EXPECT_EQ(Code::kCorruption, Keyring::Open(base_, {Master('a')}).status().code());
}

TEST(MasterKeys, AreLinesOfHexadecimalDigits) {
  const std::string line = ToHex(Master('z'));
  EXPECT_EQ((MasterKeys{Master('z'), Master('z')}),
            ParseMasterKeys("# new\r\n" + line + "\r\n\n  " + line).value());
  EXPECT_THAT(ParseMasterKeys(line + "\npassword").status().ToString(), HasSubstr("line 2"));
  EXPECT_FALSE(ParseMasterKeys("\n").ok());
}

}  // namespace
}  // namespace rutile::crypto
