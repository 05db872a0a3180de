// Fuzzes `rutile backup verify` and `prune` with a forged backup.
//
// The input is a manifest in JSON followed by the objects, each after a line "--". An attacker can
// compute checksums, so the harness makes them valid: "@N" in the JSON is replaced with the name
// and checksum of object N. An object that begins with 'z' is stored verbatim without that byte.
// Any other object is compressed.

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"
#include "crypto/digest.h"
#include "fuzz/input.h"
#include "transfer/repository/layers.h"
#include "transfer/repository/prune.h"
#include "transfer/repository/ranges.h"
#include "transfer/repository/repository.h"

namespace rutile::fuzz {
namespace {

// In-memory backup storage. It aborts if a read tries to escape the repository's directory.
class MemoryStorage final : public external::Storage {
 public:
  const std::string& location() const override { return location_; }
  Status Put(const std::string& name, std::string_view bytes) override {
    files_[name] = bytes;
    return {};
  }
  Result<std::string> Get(const std::string& name) override {
    RUTILE_CHECK(name.find("..") == std::string::npos && !name.starts_with('/'), name);
    const auto found = files_.find(name);
    if (found == files_.end()) return Status(Code::kNotFound, name);
    return found->second;
  }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    std::vector<std::string> names;
    for (const auto& [name, bytes] : files_) {
      if (name.starts_with(directory + "/")) names.push_back(name.substr(directory.size() + 1));
    }
    return names;
  }
  Status Remove(const std::string& name) override {
    files_.erase(name);
    return {};
  }

 private:
  const std::string location_ = "memory";
  std::map<std::string, std::string> files_;
};

std::string_view ConsumeSection(std::string_view* input) {
  constexpr std::string_view kSeparator = "\n--\n";
  const std::size_t end = input->find(kSeparator);
  const std::string_view section = input->substr(0, end);
  input->remove_prefix(end == std::string_view::npos ? input->size() : end + kSeparator.size());
  return section;
}

void StoreBackup(std::string_view input, backup::Repository& repository) {
  std::string json(ConsumeSection(&input));
  for (char number = '0'; number <= '9' && !input.empty(); ++number) {
    const std::string_view bytes = ConsumeSection(&input);
    BackupObject object = repository.PutObject(backup::Repository::kData, 1, bytes).value();
    if (bytes.starts_with('z')) {
      RUTILE_CHECK(repository.storage().Put(object.name(), bytes.substr(1)).ok());
      object.set_sha256(crypto::Sha256(bytes.substr(1)));
    }
    const std::string placeholder = {'@', number};
    for (std::size_t at = json.find(placeholder); at != std::string::npos;
         at = json.find(placeholder, at)) {
      json.replace(at, placeholder.size(),
                   R"({"name":")" + object.name() + R"(","sha256":")" + object.sha256() + "\"}");
    }
  }
  const std::string file = "sha256 " + crypto::Sha256(json) + "\n" + json;
  RUTILE_CHECK(repository.storage().Put("backups/00000000000000000001", file).ok());
  // Under this name, a manifest is accepted whatever its timestamps are.
  RUTILE_CHECK(repository.storage().Put("unfinished/manifest", file).ok());
}

void TryBackup(std::string_view input) {
  backup::Repository repository(std::make_unique<MemoryStorage>());
  StoreBackup(input, repository);
  const auto loaded = repository.LoadUnfinished();
  if (!loaded.ok() || !loaded.value()) return;
  const BackupManifest& manifest = *loaded.value();
  backup::FormatTimestamp(manifest.timestamp());
  for (const BackupRange& range : manifest.scope()) backup::Gaps(range, manifest.spans());
  backup::Overlay(manifest.spans(), manifest.earlier());
  for (const BackupSpan& span : manifest.spans()) {
    const auto pairs = manifest.since() != 0 ? LoadCommits(repository, span)
                                             : LoadPairs(repository, span, manifest.seed());
    RUTILE_CHECK(pairs.ok() ? pairs.value().pairs.size() == span.pairs()
                            : pairs.status().code() == Code::kCorruption);
  }
  const Status pruned = backup::Prune(repository, {.keep = 1, .allows_empty = true}).status();
  RUTILE_CHECK(pruned.ok() || pruned.code() == Code::kCorruption);
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::TryBackup(rutile::fuzz::AsStringView(data, size));
  return 0;
}
