#pragma once

#include <cstdint>
#include <vector>

#include "api/br/format/sst_reader.h"
#include "api/br/restore/file_converter.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "external_storage/storage.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::br {

// Returns what the file of a Download request may contain, in a cluster of API version `api`.
//
// The request does not always say. `br restore txn` calls its files raw, so such a file of the
// default CF counts as transactional if `storage` has the write CF's file of the same name. And
// `br restore raw` reveals the API version only when it ingests, so the result may be kRawV1 and
// then kRawV1Ttl. In all other cases it has one element.
//
// It blocks, moves `file`, and adds what it reads from `storage` to `*fetched_bytes`.
Result<std::vector<FileContent>> PossibleContents(const import_sstpb::DownloadRequest& request,
                                                  codec::ApiVersion api, SstReader& file,
                                                  external::Storage& storage,
                                                  std::uint64_t* fetched_bytes);

}  // namespace rutile::br
