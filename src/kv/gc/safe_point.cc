#include "kv/gc/safe_point.h"

#include <memory>
#include <optional>
#include <string>

#include "codec/keys.h"

namespace rutile::kv {

namespace {

Result<RegionMarks> LoadMarks(const store::ReadView& view) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::optional<std::string> bytes,
      view.snapshot.Get(engine::Family::kMeta, codec::SafePointKey(view.region.id)));
  if (!bytes) return RegionMarks();
  return DecodeMarks(*bytes);
}

}  // namespace

Result<RegionMarks> MarksOf(const store::ReadView& view) {
  if (view.marks == nullptr) return LoadMarks(view);
  if (const auto known = view.marks->Find(view.marks_version)) {
    return *static_cast<const RegionMarks*>(known.get());
  }
  RUTILE_ASSIGN_OR_RETURN(const RegionMarks marks, LoadMarks(view));
  view.marks->Remember(view.marks_version, std::make_shared<const RegionMarks>(marks));
  return marks;
}

Result<mvcc::Timestamp> SafePointOf(const store::ReadView& view) {
  RUTILE_ASSIGN_OR_RETURN(const RegionMarks marks, MarksOf(view));
  return marks.safe_point;
}

}  // namespace rutile::kv
