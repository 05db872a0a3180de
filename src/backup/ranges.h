#pragma once

#include <string>
#include <vector>

#include "base/key_range.h"
#include "proto/rutile/backup.pb.h"

// Sums and differences of the ranges of a backup. Raw and transactional ones never overlap.
namespace rutile::backup {

using Spans = google::protobuf::RepeatedPtrField<BackupSpan>;

KeyRange KeysOf(const BackupRange& range);
BackupRange RangeOf(bool is_raw, const KeyRange& keys);

// Raw ones first, then by key.
void Sort(Spans* spans);
// What no span has of `range`, in order. Requires sorted spans, as the next.
std::vector<BackupRange> Gaps(const BackupRange& range, const Spans& spans);
// `newer`, and those of `older` that overlap none of them; sorted, and without the empty ones.
Spans Overlay(const Spans& newer, const Spans& older);
// Cut at those of `keys`, which are in order, that lie in it.
std::vector<BackupRange> CutAt(const BackupRange& range, const std::vector<std::string>& keys);

}  // namespace rutile::backup
