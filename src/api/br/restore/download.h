#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/br/restore/file_converter.h"
#include "api/br/services.h"
#include "base/status.h"
#include "external_storage/storage.h"
#include "kv/bulk/imports.h"
#include "proto/import_sstpb.pb.h"
#include "rpc/dispatch/methods.h"

namespace rutile::br {

// Serves one ImportSST/Download call. It reads a file of a backup, converts the pairs in the
// requested range into SSTs of the engine, and stages these for MultiIngest.
//
// The result depends only on the request and the file, with one exception in IncludesEnd(). So all
// replicas stage the same records, even one that does not exist on this store yet.
//
// Not thread-safe. Create it with std::make_shared. If it is destroyed before it has responded, the
// client gets kUnavailable.
class Download : public std::enable_shared_from_this<Download> {
 public:
  // The messages stay valid until `done` is invoked or destroyed.
  Download(std::shared_ptr<const Deps> deps, const import_sstpb::DownloadRequest& request,
           import_sstpb::DownloadResponse* response, rpc::Done done);
  ~Download();
  Download(const Download&) = delete;
  Download& operator=(const Download&) = delete;

  // Checks the request without blocking. If it is unacceptable, this responds and returns false.
  bool Prepare();
  // Does the work and responds, possibly later. Returns the bytes that it has read. It blocks.
  std::uint64_t Run();
  void Fail(const Status& status);

 private:
  struct Output {
    kv::Imports::Variant variant = 0;
    kv::StagedSsts ssts = {};
  };

  Status CheckRequest() const;
  Result<std::string> Fetch();
  Status ConvertAll();
  Status Convert(SstReader& file, FileContent content, KeyRewriter& keys);
  bool IncludesEnd() const;
  // Stages the outputs one after another, and then responds with `status`.
  void StageOutputs(Status status);

  const std::shared_ptr<const Deps> deps_;
  const import_sstpb::DownloadRequest& request_;
  import_sstpb::DownloadResponse* const response_;
  rpc::Done done_;
  std::unique_ptr<external::Storage> storage_;
  std::optional<RegionId> restoring_;  // The region whose splits this download postpones.
  std::uint64_t fetched_bytes_ = 0;
  std::vector<Output> outputs_;
};

}  // namespace rutile::br
