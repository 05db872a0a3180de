#pragma once

#include <string>
#include <vector>

#include "base/key_range.h"
#include "proto/rutile/backup.pb.h"

// Set operations on the key ranges of a backup. A span is a key range together with the files that
// hold its pairs. Raw and transactional ranges never overlap each other.
namespace rutile::backup {

using Spans = google::protobuf::RepeatedPtrField<BackupSpan>;

KeyRange KeysOf(const BackupRange& range);
BackupRange RangeOf(bool is_raw, const KeyRange& keys);

bool HasPairs(const Spans& spans);

// Sorts raw spans before transactional ones, and each group by key.
void Sort(Spans* spans);
// Returns the subranges of `range` that no span covers, in order. REQUIRES: `spans` is sorted.
std::vector<BackupRange> Gaps(const BackupRange& range, const Spans& spans);
// Returns the spans of `newer`, plus those of `older` that overlap none of them. The result is
// sorted and omits spans without pairs. REQUIRES: `newer` is sorted.
Spans Overlay(const Spans& newer, const Spans& older);
}  // namespace rutile::backup
